/** The long-running commands, and what each must do after a fault. See faults.test.ts. */
import { expect } from "vitest";
import type { EtcdClient } from "../../../../src/client/index.ts";
import type { Program } from "../../../support/program.ts";
import { eventually } from "../../../support/waiting.ts";

export const TTL_SECONDS = 12;

/** A "brief" fault ends within the TTL. The others last until every session has expired. */
export type Outage = "brief" | "unreachable" | "leaderless";

export interface Setting {
  readonly outage: Outage;
  readonly isEtcdctl: boolean;
  /** A key or prefix that only this command uses. */
  readonly name: string;
  /** A client of a member that the fault does not affect. */
  readonly client: EtcdClient;
  readonly start: (...words: string[]) => Program;
}

export interface Checks {
  /** Runs while the fault lasts, and the fault lasts until it resolves. */
  during?(): Promise<unknown>;
  after?(): Promise<unknown>;
}

/** Starts a command and waits until it is at work. */
type LongCommand = (setting: Setting) => Promise<Checks>;

const TTL = `--ttl=${TTL_SECONDS}`;
/** Longer than the session of `elect`, which is always 60 s. */
const WAIT_MS = 100_000;

async function exits(command: Program, code: number, stderr = ""): Promise<void> {
  let actual: number | null | undefined;
  void command.ended.then((ended) => {
    actual = ended.code;
  });
  await eventually("the command exits", () => actual !== undefined, WAIT_MS);
  expect([actual, command.stderr.replace(/^\{"level".*\n/gm, "")]).toEqual([code, stderr]);
}

function queued({ client, name }: Setting, count: number): Promise<boolean> {
  return eventually(`${count} keys in the queue`, async () => (await client.count(`${name}/`, { prefix: true })) === count, WAIT_MS);
}

/** Queues a key that outlasts the fault. Returns a function that removes it. */
async function rival({ client, name }: Setting, value: string): Promise<() => Promise<void>> {
  const { id } = await client.leases.grant({ ttlSeconds: 600 });
  await client.put(`${name}/${id.toString(16)}`, value, { lease: id });
  return () => client.leases.revoke(id);
}

async function releasesOnSignal(setting: Setting, command: Program): Promise<void> {
  await queued(setting, 1);
  command.signal("SIGINT");
  await exits(command, 0);
  expect(await setting.client.count(`${setting.name}/`, { prefix: true })).toBe(0);
}

async function holder(setting: Setting, command: Program, expired: string): Promise<Checks> {
  await command.says(/\/[0-9a-f]+\n/);
  return setting.outage === "brief" ? { after: () => releasesOnSignal(setting, command) } : { during: () => exits(command, 1, expired) };
}

async function watcher({ client, name, outage }: Setting, command: Program, isInteractive: boolean): Promise<Checks> {
  await client.put(name, "before");
  await command.says(/before\n/);
  const canceled = "watch was canceled (etcdserver: no leader)\n";
  if (outage === "leaderless") {
    if (isInteractive) return { during: () => eventually(() => command.stderr.includes(canceled)) };
    return { during: () => exits(command, 5, `${canceled}Error: watch is canceled by the server\n`) };
  }
  return {
    during: () => client.put(name, "during"),
    async after() {
      await client.put(name, "after");
      await command.says(/after\n/, WAIT_MS);
      expect(command.stdout).toBe(["before", "during", "after"].map((value) => `PUT\n${name}\n${value}\n`).join(""));
    },
  };
}

export const LONG_COMMANDS: Readonly<Record<string, LongCommand>> = {
  lock: (setting) => holder(setting, setting.start("lock", TTL, setting.name), "Error: session expired\n"),

  elect: (setting) => holder(setting, setting.start("elect", setting.name, "me"), "Error: elect: session expired\n"),

  async "lock, running a command"(setting) {
    const { start, name, outage, isEtcdctl } = setting;
    const command = start("lock", TTL, name, "--", "sh", "-c", 'trap "exit 7" USR1; echo $$; while kill -0 $PPID; do sleep 1; done');
    await command.says(/^\d+\n/);
    const keys = outage === "brief" ? 1 : 0;
    if (keys === 0 && !isEtcdctl) return { during: () => exits(command, 1, "Error: the lock was lost, so the command was terminated\n") };
    return {
      during: () => queued(setting, keys),
      async after() {
        await queued(setting, keys);
        process.kill(Number(command.stdout), "SIGUSR1");
        await exits(command, 7, "Error: exit status 7\n");
      },
    };
  },

  async "lock, waiting"(setting) {
    const release = await rival(setting, "");
    const command = setting.start("lock", TTL, setting.name, "echo", "ran");
    await queued(setting, 2);
    const survives = setting.outage === "brief";
    return {
      during: () => queued(setting, survives ? 2 : 1),
      async after() {
        expect(command.stdout).toBe("");
        await release();
        await (survives ? exits(command, 0) : exits(command, 1, "Error: mutex: session is expired\n"));
        expect(command.stdout).toBe(survives ? "ran\n" : "");
      },
    };
  },

  async "elect, waiting"(setting) {
    const release = await rival(setting, "rival");
    const command = setting.start("elect", setting.name, "me");
    await queued(setting, 2);
    const survives = setting.outage === "brief";
    return {
      during: () => queued(setting, survives ? 2 : 1),
      async after() {
        await release();
        if (!survives) return exits(command, 1, "Error: elect: session expired\n");
        await command.says(/\nme\n/);
        await releasesOnSignal(setting, command);
      },
    };
  },

  async "elect -l"(setting) {
    const release = await rival(setting, "first");
    await rival(setting, "second");
    const command = setting.start("elect", "-l", setting.name);
    await command.says(/first\n/);
    return {
      during: release,
      async after() {
        await command.says(/^\S+\nfirst\n\S+\nsecond\n$/, WAIT_MS);
        command.signal("SIGINT");
        await exits(command, 0);
      },
    };
  },

  async "lease keep-alive"({ client, start, outage }) {
    const { id } = await client.leases.grant({ ttlSeconds: TTL_SECONDS });
    const command = start("lease", "keep-alive", id.toString(16));
    await command.says(/keepalived/);
    const reportsExpiry = async (): Promise<void> => {
      await exits(command, 0);
      expect(command.stdout).toMatch(/^(lease \w+ keepalived with TTL\(\d+\)\n)+lease \w+ expired or revoked\.\n$/);
    };
    // The revocation fails if the lease has expired.
    return outage === "brief" ? { after: () => client.leases.revoke(id).then(reportsExpiry) } : { during: reportsExpiry };
  },

  watch: (setting) => watcher(setting, setting.start("watch", setting.name, "--rev=1"), false),

  "watch -i"(setting) {
    const command = setting.start("watch", "-i");
    command.type(`watch ${setting.name} --rev=1\n`);
    return watcher(setting, command, true);
  },

  async "make-mirror"({ client, start, name }) {
    const copied = (key: string) => eventually(`${key} is mirrored`, () => client.get(`copy-${name}/${key}`), WAIT_MS);
    await client.put(`${name}/before`, "");
    start("make-mirror", `--prefix=${name}/`, `--dest-prefix=copy-${name}/`, ...client.endpoints);
    await copied("before");
    return {
      during: () => client.put(`${name}/during`, ""),
      async after() {
        await client.put(`${name}/after`, "");
        await copied("after");
        for (const key of ["before", "during"]) expect((await copied(key)).version).toBe(1);
      },
    };
  },
};
