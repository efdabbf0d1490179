/**
 * What the released commit stored opens in this build, whole: every revision that could be read,
 * hashes, leases, members, alarms, users. It goes on from there, and is all there again after the
 * next start. `make/main.ts` says how the samples came about.
 */
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { systemClock } from "../../src/base/system/clock.ts";
import { runTool } from "../../src/cli/cobra/command.ts";
import { utlTool } from "../../src/cli/utl/tool.ts";
import { startInCluster } from "../../src/embed/start-in-cluster.ts";
import { type EtcdConfig, type EtcdServer, startEtcd } from "../../src/index.ts";
import { openStoreDirectory } from "../../src/storage/backend/index.ts";
import { recordingIo } from "../modules/cli/ctl/support.ts";
import { eventually } from "../support/waiting.ts";
import { DOCUMENTS } from "./documents.ts";
import { base64, call, oldestRevisionTime } from "./json-api.ts";
import { backupSource, joiningConfig, memberConfig, restoreFlags } from "./member-config.ts";
import { Members, observed, rootToken, urlOf } from "./members.ts";
import type { Observed } from "./observe.ts";
import { ReleasedLeader } from "./released-leader.ts";
import { RELEASES, releasesFrom } from "./releases.ts";
import { clockAt } from "./replica-config.ts";
import { type DirectoryHolds, sampleOf } from "./samples.ts";

let members: Members;
beforeEach(() => {
  members = new Members();
});
afterEach(() => members.close());

/** `holdfastutl`, which must succeed. */
async function utl(...words: readonly string[]): Promise<unknown> {
  const { io, stdout, stderr } = recordingIo();
  const status = await runTool(utlTool, words, io, io);
  expect({ words, status, stderr: status === 0 ? "" : stderr() }).toEqual({ words, status: 0, stderr: "" });
  const text = stdout().toString("utf8");
  return words.includes("json") ? JSON.parse(text) : text;
}

/** Writes, deletes, and gives what the member must hold from then on. */
async function goOn(server: EtcdServer, before: Observed, password?: string): Promise<Observed> {
  const token = await rootToken(server, password);
  const ask = (path: string, body: object): Promise<{ header: { revision: string } }> => call(urlOf(server), path, body, token);
  for (const alarm of before.alarms) {
    const [name, memberID] = alarm.split(" ");
    await ask("/v3/maintenance/alarm", { action: "DEACTIVATE", alarm: name, memberID });
  }
  const { header } = await ask("/v3/kv/put", { key: base64("by a later build"), value: base64("1") });
  const revision = Number(header.revision);
  expect(revision).toBe(before.revision + 1);
  await ask("/v3/kv/deleterange", { key: base64("by a later build") });
  const made = { value: "1", created: revision, modified: revision, version: 1 };
  return {
    ...before,
    revision: revision + 1,
    alarms: [],
    changes: { ...before.changes, [revision]: { "by a later build": made }, [revision + 1]: { "by a later build": null } },
    hashes: { ...before.hashes, [revision]: expect.any(Number), [revision + 1]: expect.any(Number) },
  };
}

async function untilConverted({ server }: EtcdServer): Promise<void> {
  await expect.poll(() => server.state.backend.formatStatus?.(), { timeout: 30_000 }).toEqual({ format: 3, brotliBytes: 0 });
}

async function expectWhole(name: string, config: EtcdConfig & { dataDir: string }, { data, password }: DirectoryHolds): Promise<void> {
  // A lone member whose store cannot be read makes it anew from the log, and nobody would notice.
  const { hash, hashRevision } = (await utl("hashkv", join(config.dataDir, "member/snap/db"), "-w", "json")) as {
    hash: number;
    hashRevision: number;
  };
  expect(hash).toBe(data.hashes[hashRevision] ?? hash);
  const server = await members.start(name, config.dataDir, config);
  expect(await observed(server, data, password)).toEqual(data);
  const wanted = await goOn(server, data, password);
  await untilConverted(server);
  await members.stop(server);
  const again = await members.start(name, config.dataDir, config);
  expect(await observed(again, data, password)).toEqual(wanted);
  await members.stop(again);
}

describe.each(RELEASES)("a released member's data of %s", (release) => {
  it("open whole: everything that a store can hold, and the tools for files", async () => {
    const { sample, holds } = sampleOf("lone", release);
    const dataDir = members.unpack("lone", sample);
    const store = join(dataDir, "member/snap/db");
    const { revision, compacted } = holds.data;
    expect(await utl("wal", "inspect", dataDir, "--entries", "-w", "json")).toMatchObject(holds.logs[""] as object);
    expect(await utl("hashkv", store, "-w", "json")).toMatchObject({
      hashRevision: revision,
      compactRevision: compacted,
    });
    // The sample ran `downgrade enable 3.6`. Only the first release left the cluster version alone.
    const version = release === "0bc424f" ? "3.7.0" : "3.6.0";
    expect(await utl("snapshot", "status", store, "-w", "json")).toMatchObject({ revision, version });
    await utl("migrate", "--data-dir", dataDir, "--target-version", "3.7");
    await utl("defrag", "--data-dir", dataDir);
    await expectWhole("lone", { dataDir }, holds);
  });

  it("are there again from the log alone", async () => {
    const { sample, holds } = sampleOf("lone", release);
    const dataDir = members.unpack("lone", sample);
    rmSync(join(dataDir, "member/snap"), { recursive: true });
    const server = await members.start("lone", dataDir);
    expect(await observed(server, holds.data, holds.password)).toEqual(holds.data);
  });

  it("open after a kill in the middle of a write", async () => {
    const { sample, holds } = sampleOf("torn", release);
    const dataDir = members.unpack("torn", sample);
    const log = (await utl("wal", "inspect", dataDir, "--entries", "-w", "json")) as { tornTailBytes: number };
    expect(log).toMatchObject(holds.logs[""] as object);
    expect(log.tornTailBytes).toBeGreaterThan(0);
    await expectWhole("torn", { dataDir }, holds);
  });

  it("open with a log in a separate directory that has several segments", async () => {
    const { sample, holds } = sampleOf("apart", release);
    const place = members.unpack("apart", sample);
    expect(await utl("wal", "inspect", join(place, "wal"), "--entries", "-w", "json")).toMatchObject(holds.logs.wal as object);
    await expectWhole("apart", { dataDir: join(place, "data"), walDir: join(place, "wal") }, holds);
  });

  it("open where the released tool restored a backup, with revisions that were skipped", async () => {
    const { sample, holds } = sampleOf("restored", release);
    await expectWhole("restored", { dataDir: members.unpack("restored", sample) }, holds);
  });

  it("make three members one cluster again after a full stop, and convert", async () => {
    const { sample, holds } = sampleOf("three", release);
    const place = members.unpack("three", sample);
    const names = Object.keys(holds.logs);
    const startAll = (): Promise<EtcdServer[]> =>
      Promise.all(
        names.map((name) => {
          const dataDir = join(place, name);
          return members.start(
            name,
            dataDir,
            memberConfig(
              name,
              dataDir,
              names.filter((other) => other !== name),
            ),
          );
        }),
      );
    for (const name of names) {
      expect(await utl("wal", "inspect", join(place, name), "--entries", "-w", "json")).toMatchObject(holds.logs[name] as object);
    }
    let servers = await startAll();
    // The first founded the cluster, the last got its state from the leader.
    for (const server of [servers[0], servers.at(-1)]) expect(await observed(server as EtcdServer, holds.data)).toEqual(holds.data);
    const wanted = await goOn(servers[0] as EtcdServer, holds.data);
    for (const server of servers) await untilConverted(server);
    await members.stop(...servers);
    servers = await startAll();
    expect(await observed(servers.at(-1) as EtcdServer, holds.data)).toEqual(wanted);
  });
});

describe.each(RELEASES)("a released backup of %s", (release) => {
  it("is read and restored by holdfastutl", async () => {
    const { sample, holds } = sampleOf("backup", release);
    const file = join(members.unpack("backup", sample), "lone.db");
    expect(await utl("snapshot", "status", file, "-w", "json")).toMatchObject(holds.status);
    expect(await utl("hashkv", file, "-w", "json")).toMatchObject(holds.hashKv);
    const dataDir = join(members.directory, "again");
    await utl("snapshot", "restore", file, ...restoreFlags("again", dataDir));
    await expectWhole("again", { dataDir }, { ...holds, logs: {} });
  });
});

describe.each(releasesFrom("8cbfb4d1"))("a continuous backup of %s", (release) => {
  it.each(["continuous", "encrypted"] as const)("is verified and restored: %s", async (name) => {
    const { sample, holds } = sampleOf(name, release);
    const source = backupSource(members.unpack(name, sample));
    await utl("backup", "verify", ...source);
    const dataDir = join(members.directory, "again");
    await utl("backup", "restore", ...source, "--bump-revision", "0", ...restoreFlags("again", dataDir));
    await expectWhole("again", { dataDir }, { ...holds, logs: {} });
  });
});

describe.each(releasesFrom("e1b1365a"))("a continuous backup of %s after a point-in-time restore", (release) => {
  it.each(["newer", "older"])("restores the %s timeline", async (which) => {
    const { sample, holds } = sampleOf("timelines", release);
    const source = backupSource(members.unpack("timelines", sample));
    await utl("backup", "verify", ...source);
    expect(JSON.stringify(await utl("backup", "list", ...source, "-w", "json"))).toMatch(/"state":"kept".*"state":"current"/);
    const [flags, { data }] = which === "older" ? [["--timeline", holds.older.name], holds.older] : [[], holds];
    const dataDir = join(members.directory, "again");
    await utl("backup", "restore", ...source, ...flags, "--bump-revision", "0", ...restoreFlags("again", dataDir));
    await expectWhole("again", { dataDir }, { data, logs: {} });
  });
});

describe.each(releasesFrom("e1b1365a"))("a member of %s", (release) => {
  it.each(["store", "log"])("keeps the deadlines of its leases, from the %s", async (source) => {
    const { sample, holds } = sampleOf("deadlines", release);
    const dataDir = members.unpack("deadlines", sample);
    if (source === "log") rmSync(join(dataDir, "member/snap"), { recursive: true });
    const early = await members.start("deadlines", dataDir, { clock: clockAt(() => 0.5) });
    expect(await observed(early, holds.data)).toEqual(holds.data);
    await members.stop(early);
    const { client } = await members.start("deadlines", dataDir, { clock: clockAt(() => 3.5) });
    expect((await client.range("", { prefix: true })).kvs.map(({ key }) => key)).toEqual(["day", "ordinary"]);
  });
});

describe.each([["format-2", "c3d26bd7"], ...releasesFrom("886ff241").map((release) => ["format-3", release] as const)] as const)(
  "a store of %s of %s",
  (name, release) => {
    it("returns its compressed values, and ends in format 3", async () => {
      const { sample, holds } = sampleOf(name, release);
      const dataDir = members.unpack(name, sample);
      const directory = join(dataDir, "member/snap/db");
      // Without this, a member could rebuild an unreadable store from its log.
      expect(await utl("hashkv", directory, "-w", "json")).toMatchObject(holds.hashKv);
      const store = await openStoreDirectory(directory);
      const status = store.formatStatus?.();
      await store.close();
      expect([`format-${status?.format}`, status?.brotliBytes === 0]).toEqual([name, name === "format-3"]);
      const server = await members.start(name, dataDir);
      await untilConverted(server);
      const { kvs } = await server.client.range("", { prefix: true });
      expect(kvs.map(({ key, value }) => [key, value])).toEqual(DOCUMENTS);
      await members.stop(server);
      expect(await utl("hashkv", directory, "-w", "json")).toMatchObject(holds.hashKv);
    });
  },
);

describe("an exemption of e1b1365a from the memory reserve", () => {
  it("is ignored", async () => {
    const { sample, holds } = sampleOf("exempt", "e1b1365a");
    const dataDir = members.unpack("exempt", sample);
    const identity = (): string => readFileSync(join(dataDir, "member/identity"), "latin1");
    expect(identity()).toContain(JSON.stringify(holds.exemptReserve));
    expect(await (await members.start("exempt", dataDir)).client.count("", { prefix: true })).toBe(holds.keys);
  });
});

describe.each(RELEASES)("a snapshot streamed by a released leader of %s", (release) => {
  it("brings a lagging member up to date", async () => {
    const { sample, holds } = sampleOf("state", release);
    const { data } = holds;
    const dataDir = join(members.directory, "c");
    const leader = new ReleasedLeader(sample, data);
    const others = ["a", "b"];
    const config = { ...memberConfig("c", dataDir, others), initialClusterState: "existing", transport: leader } as const;
    const learner = await startEtcd(config);
    await leader.stream();
    await eventually("it is installed", () => learner.server.state.appliedIndex >= sample.index, 20_000);
    await learner.close();
    // The others are not there to lead it.
    const own = data.members.filter(({ name }) => name === "c" || name === "");
    const alone = { ...data, members: own.map((member) => ({ ...member, name: "c", isLearner: false })) };
    const server = await members.start("c", dataDir, { forceNewCluster: true });
    expect(await observed(server, data)).toEqual(alone);
    const wanted = await goOn(server, alone);
    await members.stop(server);
    expect(await observed(await members.start("c", dataDir), data)).toEqual(wanted);
  });
});

describe.each(releasesFrom("5de6f9a"))("a data directory of %s", (release) => {
  it("opens with a saved index that is older than its rows", async () => {
    const { sample, holds } = sampleOf("indexed", release);
    const dataDir = members.unpack("indexed", sample);
    expect(readdirSync(join(dataDir, "member/snap/db"))).toContain("saved-index");
    await expectWhole("indexed", { dataDir }, holds);
  });

  it("keeps its revision times", async () => {
    const { sample, holds } = sampleOf("indexed", release);
    // A member discards times from the future, and this machine's date may be before the recording.
    const clock = { ...systemClock(), wallMs: () => holds.oldestTime.time + 60_000 };
    const server = await members.start("indexed", members.unpack("indexed", sample), { clock, console: "on" });
    expect(await eventually("the times are loaded", () => oldestRevisionTime(urlOf(server)), 20_000)).toEqual(holds.oldestTime);
  });

  it("opens after a takeover from etcd", async () => {
    const { sample, holds } = sampleOf("takeover", release);
    await expectWhole("taken", { dataDir: join(members.unpack("takeover", sample), "done") }, holds);
  });

  it.each(["undecided", "decided"])("finishes a takeover that a crash left %s", async (point) => {
    const { sample, holds } = sampleOf("takeover", release);
    const dataDir = join(members.unpack("takeover", sample), point);
    expect(existsSync(join(dataDir, "member/taking-over/note"))).toBe(point === "undecided");
    expect(await observed(await members.start("taken", dataDir), holds.data, holds.password)).toEqual(holds.data);
    expect(existsSync(join(dataDir, "member/taking-over"))).toBe(false);
  });

  it.each(["store", "log"])(
    "keeps etcd's apply rules of a former mixed cluster until its migration is finished, from the %s",
    async (source) => {
      const { sample, holds } = sampleOf("mixed", release);
      const dataDir = members.unpack("mixed", sample);
      if (source === "log") rmSync(join(dataDir, "member/snap"), { recursive: true });
      const server = await members.start("mixed", dataDir);
      expect(await observed(server, holds.data, holds.password)).toEqual(holds.data);
      expect(server.server.state.etcdRules).toBe(true);
      const finish = { action: "ENABLE", version: "3.7" };
      await call(urlOf(server), "/v3/maintenance/downgrade", finish, await rootToken(server, holds.password));
      expect(server.server.state.etcdRules).toBe(false);
    },
  );

  it("resumes the cluster that `holdfast join` was founding at a crash", async () => {
    const { sample, holds } = sampleOf("founder", release);
    const dataDir = members.unpack("founder", sample);
    // The marker was a file of its own before it moved into the replica's record.
    const record = join(dataDir, "replica");
    expect(existsSync(record) ? readFileSync(record, "latin1") : readdirSync(dataDir)).toContain("founding");
    const { config, cluster } = joiningConfig("founder", dataDir);
    const server = await startInCluster({ ...config, transport: () => members.network.transport() }, {}, cluster);
    try {
      await server.ready;
      expect(await observed(server, holds.data)).toEqual(holds.data);
    } finally {
      await server.close();
    }
  });
});
