/** When replicas without data start empty, restore a backup, or wait for a command. */
import { existsSync, readdirSync, renameSync, rmSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { FileBucket } from "../../../src/add-ons/continuous-backup/bucket/file-bucket.ts";
import type { JoinConfig, Replica } from "../../../src/index.ts";
import { eventually } from "../../support/waiting.ts";
import { ConditionalStub } from "../continuous-backup/conditional-stub.ts";
import { S3_ENVIRONMENT } from "../continuous-backup/s3-stub.ts";
import { archived, backup, runPrinted, utl } from "../continuous-backup/support.ts";
import { Deployment, LONG, read } from "../embed/deployment.ts";
import { backupIn, crash, ephemeralIn, FAILOVER, recordIn, SECRET, setBucket, untilFailoverIs, wipe } from "./support.ts";

const BY_DEFAULT = { bootstrap: undefined } as const;
const REMOVED = { backupUrl: "none", failover: false, secret: undefined } as const;
const ALL = [0, 1, 2];
const OTHER_SECRET = "fedcba9876543210".repeat(4);

interface Waiting {
  readonly reason: string;
  readonly started: Promise<Replica>;
}

/** Starts a replica, and resolves once it waits for a reason that contains `text`. */
async function waitingFor(text: string, start: (onStatus: (status: string) => void) => Promise<Replica>): Promise<Waiting> {
  const reasons: string[] = [];
  const started = start((status) => reasons.push(status));
  started.catch((error: unknown) => reasons.push(String(error)));
  const reason = await eventually(
    () => reasons.find((one) => one.includes(text)),
    () => `"${text}" is among ${JSON.stringify(reasons)}`,
  );
  return { reason, started };
}

function machineWaiting(deployment: Deployment, at: number, text: string, config: JoinConfig): Promise<Waiting> {
  return waitingFor(text, (onStatus) => deployment.join({ dataDir: deployment.dataDir(at), ...config }, { onStatus }));
}

async function withSeat(starting: Promise<Replica>): Promise<Replica> {
  const replica = await starting;
  await replica.client.put("seat", "ada");
  await archived(replica);
  return replica;
}

describe("a first deployment", LONG, () => {
  it("without a backup waits for init beside any one replica, and the word is used up", async () => {
    const deployment = await Deployment.create();
    const waiting = await Promise.all(
      ALL.map((at) => waitingFor("holdfastutl init --data-dir", (onStatus) => deployment.start(at, ALL, BY_DEFAULT, { onStatus }))),
    );
    expect(await runPrinted(waiting[2]?.reason as string)).toMatchObject({ status: 0 });
    const replicas = await Promise.all(waiting.map(({ started }) => started));
    expect((await utl("init", "--data-dir", deployment.dataDir(2))).stderr).toContain("nothing was changed");
    expect(existsSync(`${deployment.dataDir(2)}/init`)).toBe(false);
    await crash(...replicas);
    for (const at of ALL) wipe(deployment, at);
    await Promise.all(ALL.map((at) => waitingFor("holdfastutl init", (onStatus) => deployment.start(at, ALL, BY_DEFAULT, { onStatus }))));
  });

  it("takes an init that precedes its start, unless bootstrap is false", async () => {
    const deployment = await Deployment.create();
    await utl("init", "--data-dir", deployment.dataDir(0));
    await expect(deployment.reasonToWait(0, [0], "no member", { bootstrap: false })).resolves.toContain("bootstrap is disabled");
    expect((await deployment.start(0, [0], BY_DEFAULT)).status).toBe("ready");
  });

  it("prints the command before its peers respond", async () => {
    const deployment = await Deployment.create();
    await expect(deployment.reasonToWait(0, ALL, "have not confirmed", BY_DEFAULT)).resolves.toContain("holdfastutl init --data-dir");
  });

  it("with a backup waits for init at its URL, also on one machine", async () => {
    const deployment = await Deployment.create();
    const warning = Promise.withResolvers<string>();
    const started = deployment.join({ ...backupIn(deployment), ...BY_DEFAULT }, { onWarning: (_, text) => warning.resolve(text) });
    await runPrinted(await warning.promise);
    expect((await started).server.store.revision).toBe(1);
  });

  it("does not take its own write of the record for another process's", async () => {
    const deployment = await Deployment.create();
    const statuses: string[] = [];
    const { swap } = FileBucket.prototype;
    // The member reports its status only once a second.
    using _ = vi.spyOn(FileBucket.prototype, "swap").mockImplementation(async function (this: FileBucket, ...args) {
      if (args[0] === "cluster-record") await setTimeout(1000);
      return swap.apply(this, args);
    });
    await deployment.join(backupIn(deployment), { onStatus: (status) => statuses.push(status) });
    expect(statuses.join()).not.toContain("another process");
  });

  it("does not start beside a backup, even with bootstrap: true and without its record", async () => {
    const deployment = await Deployment.create();
    await (await withSeat(deployment.join(backupIn(deployment)))).close();
    rmSync(`${deployment.root}/bucket/cluster-record`, { recursive: true });
    const { reason, started } = await machineWaiting(deployment, 1, "but no cluster record", backupIn(deployment));
    expect(await runPrinted(reason, "--yes")).toMatchObject({ status: 0 });
    expect(await read(await started, "seat")).toBe("ada");
  });

  it("with ephemeral disks needs a backup or a choice of bootstrap", async () => {
    const deployment = await Deployment.create();
    await expect(deployment.start(0, [0], { ephemeral: true, ...BY_DEFAULT })).rejects.toThrow("set backupUrl, or set bootstrap");
  });
});

describe("a replica without data", LONG, () => {
  it("inherits after the clean stop of an ephemeral service, only with its name and one of its secrets", async () => {
    const deployment = await Deployment.create();
    const config = { ...ephemeralIn(deployment), service: "app" };
    await (await withSeat(deployment.start(0, [0], config))).close();
    for (const other of [{ service: "staging" }, { secret: OTHER_SECRET }, { secret: undefined }])
      await expect(deployment.reasonToWait(1, [1], "another service", { ...config, ...other })).resolves.toContain("--take-over");
    const heir = await deployment.start(1, [1], { ...config, secret: [OTHER_SECRET, SECRET] });
    expect([await read(heir, "seat"), heir.server.state.lastRecovery?.loss]).toEqual(["ada", "none"]);
  });

  it.for(["another URL", "none"])("does not inherit a clean stop after which the store has served with %s", async (kind) => {
    const deployment = await Deployment.create();
    const config = { ...ephemeralIn(deployment), ...FAILOVER };
    await (await withSeat(deployment.join(config))).close();
    await deployment.join({ ...config, ...(kind === "none" ? REMOVED : { backupUrl: `${config.backupUrl}-2` }) });
    expect((await recordIn(`${deployment.root}/bucket`)).stop).toBeUndefined();
    await machineWaiting(deployment, 1, "has not given its backup up", config);
  });

  it("inherits although the first writes of the clean stop have failed", async () => {
    const deployment = await Deployment.create();
    const old = await withSeat(deployment.join(ephemeralIn(deployment)));
    const { swap } = FileBucket.prototype;
    const faults = [() => Promise.resolve("conflict" as const), () => Promise.reject(new Error("Slow Down"))];
    using _ = vi.spyOn(FileBucket.prototype, "swap").mockImplementation(function (this: FileBucket, ...args) {
      return (args[1].includes('"stop":"saved"') ? faults.pop()?.() : undefined) ?? swap.apply(this, args);
    });
    await old.close();
    expect([faults, (await recordIn(`${deployment.root}/bucket`)).stop]).toEqual([[], "saved"]);
  });

  it("serves after `recover` on a bucket without conditional writes, although it has failover", async () => {
    const deployment = await Deployment.create();
    const config = { ...backupIn(deployment), ...FAILOVER, secret: SECRET };
    using _ = vi.spyOn(FileBucket.prototype, "swap").mockResolvedValue("unsupported");
    await crash(await withSeat(deployment.join(config)));
    const { reason, started } = await machineWaiting(deployment, 1, "has not given its backup up", config);
    expect(await runPrinted(reason, "--yes")).toMatchObject({ status: 0 });
    expect(await read(await started, "seat")).toBe("ada");
  });

  it("waits after the clean stop of lasting disks, so that a restart is no handover", async () => {
    const deployment = await Deployment.create();
    const config = { ...ephemeralIn(deployment), ephemeral: false };
    await (await withSeat(deployment.join(config))).close();
    const { reason, started } = await machineWaiting(deployment, 1, "has not given its backup up", { ...config, ephemeral: true });
    await (await deployment.join(config)).close();
    expect(await runPrinted(reason, "--yes")).toMatchObject({ status: 0 });
    expect(await read(await started, "seat")).toBe("ada");
  });

  it("waits after a crash, until `recover` with only the URL offers the backup to its service", async () => {
    const deployment = await Deployment.create();
    const config = ephemeralIn(deployment);
    const old = await withSeat(deployment.join(config));
    const url = config.backupUrl as string;
    expect(await utl("recover", url, "--yes")).toMatchObject({ status: 1, stderr: expect.stringContaining("still writes its heartbeat") });
    await crash(old);
    await machineWaiting(deployment, 2, "another secret", { ...config, secret: OTHER_SECRET });
    const { started } = await machineWaiting(deployment, 1, "has not given its backup up", config);
    expect(await utl("recover", url, "--yes")).toMatchObject({ status: 0 });
    const heir = await started;
    expect([await read(heir, "seat"), (await recordIn(`${deployment.root}/bucket`)).offer]).toEqual(["ada", undefined]);
  });

  it("restores by itself after a crash with failover, also on one machine", async () => {
    const deployment = await Deployment.create();
    const config = { ...backupIn(deployment), ...FAILOVER, secret: SECRET };
    const old = await withSeat(deployment.join(config));
    await untilFailoverIs("active", old);
    await crash(old);
    wipe(deployment, 0);
    expect(await read(await deployment.join(config), "seat")).toBe("ada");
  });

  it.for(["--data-dir", "the URL"])("of another service takes over with %s and --take-over", async (form) => {
    const deployment = await Deployment.create();
    const config = { ...ephemeralIn(deployment), secret: undefined };
    await (await withSeat(deployment.join(config))).close();
    const { started } = await machineWaiting(deployment, 1, "without a secret", config);
    const place = form === "the URL" ? [config.backupUrl as string] : [form, deployment.dataDir(1)];
    if (form !== "the URL") expect((await utl("recover", ...place, "--yes")).stderr).toContain("--take-over");
    expect(await utl("recover", ...place, "--yes", "--take-over")).toMatchObject({ status: 0 });
    expect(await read(await started, "seat")).toBe("ada");
  });

  it("waits for the key of an encrypted backup", async () => {
    const deployment = await Deployment.create();
    const [key, elsewhere] = [`${deployment.root}/key`, `${deployment.root}/elsewhere`];
    const backupRecipient = [(await backup("keygen", elsewhere)).stdout.trim()];
    const config = { ...ephemeralIn(deployment), backupRecipient, backupIdentityFile: key };
    const warnings: string[] = [];
    await (await withSeat(deployment.join(config, { onWarning: (_, text) => warnings.push(text) }))).close();
    expect(warnings.join()).toContain("an automatic restore would fail");
    await backup("keygen", key);
    const { started } = await machineWaiting(deployment, 1, "do not decrypt", config);
    renameSync(elsewhere, key);
    expect(await read(await started, "seat")).toBe("ada");
  });

  it("does not join a cluster without its backup, unless an operator removes that", async () => {
    const deployment = await Deployment.create();
    await deployment.start(0, [0], backupIn(deployment));
    await expect(deployment.start(1, [0, 1])).rejects.toThrow("the cluster has a backup");
    expect((await deployment.start(1, [0, 1], { backupUrl: "none" })).status).toBe("ready");
  });
});

describe("while the bucket is down", LONG, () => {
  it("an ephemeral store that has stopped cleanly waits, and one whose last upload failed serves", async () => {
    const deployment = await Deployment.create();
    const config = { ...ephemeralIn(deployment), backupFlushTimeout: "1s" };
    setBucket(deployment, "up");
    await (await withSeat(deployment.join({ ...config, backupFlushTimeout: "1m" }))).close();
    setBucket(deployment, "down");
    const { reason, started } = await machineWaiting(deployment, 0, "remove the backup", config);
    expect(reason).toMatch(/waits to be accepted.* with backupUrl: "none"/);
    setBucket(deployment, "up");
    const replica = await started;
    expect((await recordIn(`${deployment.root}/bucket`)).stop).toBeUndefined();
    setBucket(deployment, "down");
    await replica.client.put("seat", "bob");
    await replica.close();
    expect(await read(await deployment.join(config), "seat")).toBe("bob");
  });

  it("an ephemeral store that has stopped cleanly serves once its backup is removed, and warns of the old record", async () => {
    const deployment = await Deployment.create();
    setBucket(deployment, "up");
    await (await deployment.join(ephemeralIn(deployment))).close();
    setBucket(deployment, "down");
    const warnings: string[] = [];
    await deployment.join(REMOVED, { onWarning: (_, text) => warnings.push(text) });
    expect(warnings.join()).toContain("may restore an outdated state");
  });

  it("ephemeral replicas restart and are replaced one by one", async () => {
    const deployment = await Deployment.create();
    const start = (at: number): Promise<Replica> => deployment.start(at, ALL, { ...backupIn(deployment), ephemeral: true });
    setBucket(deployment, "up");
    const replicas = await Promise.all(ALL.map(start));
    setBucket(deployment, "down");
    for (const at of ALL) {
      await replicas[at]?.close();
      if (at === 1) wipe(deployment, at);
      replicas[at] = await start(at);
    }
    await crash(...replicas);
    expect((await Promise.all(ALL.map(start))).map(({ status }) => status)).toEqual(["ready", "ready", "ready"]);
  });

  it("a crashed replica does not serve with one that was part of a clean stop", async () => {
    const deployment = await Deployment.create();
    const config = { ...backupIn(deployment), ephemeral: true, backupFlushTimeout: "1m" };
    setBucket(deployment, "up");
    const replicas = await Promise.all(ALL.map((at) => deployment.start(at, ALL, config)));
    await deployment.untilVoters(replicas[0] as Replica, ALL);
    await crash(replicas[0] as Replica);
    await Promise.all(replicas.slice(1).map((one) => one.close()));
    setBucket(deployment, "down");
    await Promise.all(ALL.map((at) => waitingFor("waits to be accepted", (onStatus) => deployment.start(at, ALL, config, { onStatus }))));
  });

  it("a store serves after `recover --without-backup`, and takes the record later", async () => {
    const deployment = await Deployment.create();
    setBucket(deployment, "up");
    const [survivor, lost] = await Promise.all([0, 1].map((at) => deployment.start(at, [0, 1], backupIn(deployment))));
    await deployment.untilVoters(survivor as Replica, [0, 1]);
    setBucket(deployment, "down");
    await crash(lost as Replica);
    await eventually("the quorum is lost", () => survivor?.status === "waiting");
    expect(await utl("recover", "--data-dir", deployment.dataDir(0), "--without-backup", "--yes")).toMatchObject({ status: 0 });
    setBucket(deployment, "up");
    await archived(survivor as Replica);
    expect((await recordIn(`${deployment.root}/bucket`)).generation?.number).toBe(2);
  });
});

it("two replicas with lasting disks keep their votes, so the one that stays writes nothing alone", LONG, async () => {
  const deployment = await Deployment.create();
  const [first, second] = (await Promise.all([0, 1].map((at) => deployment.start(at, [0, 1])))) as [Replica, Replica];
  await deployment.untilVoters(first, [0, 1]);
  await first.close();
  await eventually("the other one waits", () => second.status === "waiting");
  expect(second.server.state.confState.voters).toHaveLength(2);
});

it("a script creates no store in the directory of a replica that has waited for its peers", LONG, async () => {
  const deployment = await Deployment.create();
  await deployment.reasonToWait(0, ALL, "have not confirmed", BY_DEFAULT);
  await expect(deployment.join(BY_DEFAULT)).rejects.toThrow("a replica with peers or dns has waited there");
  await (await deployment.start(0, [0])).close();
  expect(existsSync(`${deployment.dataDir(0)}/has-peers`)).toBe(false);
});

it("a script does not host a store without its backup", LONG, async () => {
  const deployment = await Deployment.create();
  const application = await deployment.join(backupIn(deployment));
  const script = await deployment.join({});
  await application.close();
  expect(String(await script.failed)).toContain("Set backupUrl to that URL");
  await script.close();
  expect((await deployment.join(backupIn(deployment))).isHost).toBe(true);
  expect(readdirSync(`${deployment.dataDir(0)}/member`)).toContain("backup");
});

it("without failover, an idle replica adds no versions to a versioned bucket", LONG, async () => {
  for (const [name, value] of Object.entries(S3_ENVIRONMENT)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  using s3 = await ConditionalStub.start({ versionIds: { GET: "3" } });
  const deployment = await Deployment.create();
  const replica = await deployment.join({ ...backupIn(deployment), backupRecordUrl: s3.url });
  await archived(replica);
  const count = (method: string): number =>
    s3.requests.filter((one) => one.method === method && one.key === "prefix/cluster-record").length;
  const [reads, writes] = [count("GET"), count("PUT")];
  await eventually("three heartbeats are due", () => count("GET") >= reads + 3);
  expect(count("PUT")).toBe(writes);
  await replica.close();
});
