/** The cluster record in a real directory, and on an S3 server that ignores conditions. */
import { readdirSync, rmSync } from "node:fs";
import { setImmediate as nextIteration } from "node:timers/promises";
import { expect, it, onTestFinished, vi } from "vitest";
import { FileBucket } from "../../../src/add-ons/continuous-backup/bucket/file-bucket.ts";
import { startEtcd } from "../../../src/embed/start-etcd.ts";
import type { Replica } from "../../../src/index.ts";
import { eventually } from "../../support/waiting.ts";
import { runCtl } from "../cli/ctl/support.ts";
import { S3_ENVIRONMENT, startS3Stub } from "../continuous-backup/s3-stub.ts";
import { archived, runPrinted } from "../continuous-backup/support.ts";
import { Deployment, LONG, read } from "../embed/deployment.ts";
import { H2Client } from "../transports/grpc/h2-client.ts";
import {
  backupIn,
  crash,
  ephemeralIn,
  FAILOVER,
  findingsOf,
  recordIn,
  setBucket,
  untilFailoverIs,
  untilRecovered,
  untilWaiting,
  wipe,
} from "./support.ts";

it("lets one of several concurrent swaps in a directory win", async () => {
  const bucket = new FileBucket((await Deployment.create()).root, "tool");
  const { signal } = new AbortController();
  for (let round = 0; round < 12; round++) {
    const before = await bucket.read("record", signal);
    const results = await Promise.all(["a", "b", "c"].map((text) => bucket.swap("record", text, before?.version, signal)));
    expect(results.filter((result) => result !== "conflict")).toEqual([{ version: (await bucket.read("record", signal))?.version }]);
  }
  expect(await bucket.swap("record", "late", undefined, signal)).toBe("conflict");
});

it("fails over only once all members enforce the lease", LONG, async () => {
  const deployment = await Deployment.create();
  const start = (at: number, failover: boolean): Promise<Replica> =>
    deployment.start(at, [0, 1], { ...backupIn(deployment), ...FAILOVER, failover });
  const [survivor, without] = await Promise.all([start(0, true), start(1, false)]);
  const old = survivor.clusterId;
  await survivor.client.put("k", "v");
  await untilFailoverIs("inactive", survivor);
  expect(await findingsOf(survivor)).toContain("failover-inactive");
  await deployment.untilVoters(survivor, [0, 1]);
  await crash(without);
  await untilWaiting(survivor, "failover is not active");
  const other = await start(1, true);
  await untilFailoverIs("active", survivor);
  await crash(other);
  await untilRecovered(old, survivor);
  expect(await read(survivor, "k")).toBe("v");
});

it("keeps serving on a follower whose lease setting is longer than the leader's", LONG, async () => {
  const deployment = await Deployment.create();
  const start = (at: number, failoverLease: string): Promise<Replica> =>
    deployment.start(at, [0, 1], { ...backupIn(deployment), ...FAILOVER, failoverLease });
  const [, follower] = await Promise.all([start(0, "5s"), start(1, "1h")]);
  await untilFailoverIs("active", follower);
  const heartbeats = (): number => Math.max(...readdirSync(`${deployment.root}/bucket/cluster-record`).map((name) => Number(name) || 0));
  const before = heartbeats();
  await eventually("the follower's first lease is over", () => heartbeats() > before + 10);
  await follower.client.put("k", "v", { timeoutMs: 30_000 });
});

it("turns failover off while the members use different records", LONG, async () => {
  const deployment = await Deployment.create();
  const start = (at: number, record: string): Promise<Replica> =>
    deployment.start(at, [0, 1], { ...backupIn(deployment), ...FAILOVER, backupRecordUrl: `file://${deployment.root}/${record}` });
  const [staying, moving] = await Promise.all([start(0, "old"), start(1, "old")]);
  await untilFailoverIs("active", staying);
  await deployment.untilVoters(staying, [0, 1]);
  await crash(moving);
  const moved = await start(1, "new");
  await Promise.all([untilFailoverIs("inactive", staying), untilFailoverIs("inactive", moved)]);
  await moved.client.put("k", "v", { timeoutMs: 30_000 });
  await crash(staying);
  await untilFailoverIs("active", await start(0, "new"));
});

it("pauses without its bucket, stays alive, and resumes in the same cluster", LONG, async () => {
  const deployment = await Deployment.create();
  setBucket(deployment, "up");
  const replica = await deployment.join({ ...backupIn(deployment), ...FAILOVER });
  const { services, client } = replica;
  await archived(replica);
  setBucket(deployment, "down");
  await untilWaiting(replica, "no lease on the cluster record; cannot");
  await expect(client.put("k", "v", { retry: "never" })).rejects.toMatchObject({ reason: "no-leader" });
  await expect(services.health.probeRead({ serializable: false })).rejects.toMatchObject({ reason: "no-leader" });
  await services.health.probeRead({ serializable: true });
  const put = client.put("k", "v", { timeoutMs: 60_000 });
  setBucket(deployment, "up");
  expect((await put).revision).toBe(2);
});

it("sends its gRPC clients away while it is paused, but gives holdfastctl a snapshot", LONG, async () => {
  const deployment = await Deployment.create();
  setBucket(deployment, "up");
  const replica = await deployment.start(0, [0], { ...backupIn(deployment), ...FAILOVER, listenClientUrls: "http://127.0.0.1:0" });
  await archived(replica);
  await using client = new H2Client(Number(new URL(replica.clientUrls[0] as string).port));
  await client.until(() => client.frames.length > 0);
  setBucket(deployment, "down");
  await untilWaiting(replica, "no lease on the cluster record");
  await client.untilClosed();
  expect(client.goAway?.code).toBe(0);
  const saved = await runCtl(["--endpoints", replica.clientUrls[0] as string, "snapshot", "save", `${deployment.root}/snapshot.db`]);
  expect(saved.status, saved.stderr).toBe(0);
});

it("restarts without its bucket unless it has failover, and uploads when the bucket returns during close", LONG, async () => {
  const deployment = await Deployment.create();
  const config = { ...ephemeralIn(deployment), backupFlushTimeout: "2m" };
  setBucket(deployment, "up");
  await crash(await deployment.join(config));
  setBucket(deployment, "down");
  const replica = await deployment.join(config);
  const { server } = replica;
  await replica.client.put("last", "write");
  const failures = server.backupStatus?.failures ?? 0;
  const closed = replica.close();
  await eventually("it keeps trying", () => (server.backupStatus?.failures ?? 0) > failures + 3);
  setBucket(deployment, "up");
  await closed;
  wipe(deployment, 0);
  expect(await read(await deployment.join(config), "last")).toBe("write");
});

it("records a complete backup when the last worker closes just as it takes over", async () => {
  const deployment = await Deployment.create();
  const warnings: string[] = [];
  const config = { ...backupIn(deployment), backupFlushTimeout: undefined };
  const host = await deployment.join(config);
  const last = await deployment.join(config, { onWarning: (_, text) => warnings.push(text) });
  await last.client.put("k", "v");
  await host.close();
  while (!last.isHost && last.status !== "failed") await nextIteration();
  await last.close();
  expect([warnings, (await recordIn(`${deployment.root}/bucket`)).stop]).toEqual([[], "saved"]);
});

it("starts empty beside a record that shows data only after the printed command", LONG, async () => {
  const deployment = await Deployment.create();
  const [config, bucket] = [ephemeralIn(deployment), `${deployment.root}/bucket`];
  const old = await deployment.start(0, [0], config);
  await old.client.put("k", "v");
  await archived(old);
  await old.close();
  wipe(deployment, 0);
  for (const name of readdirSync(bucket)) if (name !== "cluster-record") rmSync(`${bucket}/${name}`, { recursive: true });
  const reason = String(await deployment.reasonToWait(0, [0], "it has no data", config));
  expect(reason).toContain("had reached revision 2");
  await runPrinted(reason);
  expect((await deployment.start(0, [0], config)).server.store.revision).toBe(1);
});

it("starts the next generation empty if the last one was lost before it had any data", LONG, async () => {
  const deployment = await Deployment.create();
  const [config, bucket] = [ephemeralIn(deployment), `${deployment.root}/bucket`];
  const old = await deployment.join(config);
  await archived(old);
  await old.close();
  wipe(deployment, 0);
  for (const name of readdirSync(bucket)) if (name !== "cluster-record") rmSync(`${bucket}/${name}`, { recursive: true });
  expect((await (await deployment.join(config)).client.put("k", "v")).revision).toBe(1e9 + 2);
});

it("writes no heartbeat to a server that ignores conditions, and says so", LONG, async () => {
  for (const [name, value] of Object.entries(S3_ENVIRONMENT)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  using s3 = await startS3Stub();
  const deployment = await Deployment.create();
  const config = { ...backupIn(deployment), ...FAILOVER, backupUrl: s3.url };
  const replica = await deployment.join(config);
  await replica.client.put("k", "v");
  expect(await findingsOf(replica)).toContain("does not support conditional writes");
  expect(s3.objects.has("prefix/cluster-record")).toBe(false);
  await replica.close();
  const withOwnUrl = await deployment.join({ ...config, backupRecordUrl: backupIn(deployment).backupUrl });
  await untilFailoverIs("active", withOwnUrl);
  await withOwnUrl.close();
});

it("rejects failover without its requirements", async () => {
  const deployment = await Deployment.create();
  const config = { ...backupIn(deployment), failover: true };
  await expect(deployment.join({ failover: true })).rejects.toThrow("needs backupUrl");
  await expect(deployment.join({ ...config, failoverLease: 30 })).rejects.toThrow("ten election timeouts");
  await expect(deployment.join({ ...config, backupRecipient: ["age1key"] })).rejects.toThrow("backupIdentityFile");
  const server = { ...config, dataDir: deployment.dataDir(0), listenClientUrls: [], listenPeerUrls: [] };
  await expect(startEtcd(server)).rejects.toThrow("use joinCluster");
});

it("waits with a reason, and does not fail, if the record has a revision that cannot be raised", LONG, async () => {
  const deployment = await Deployment.create();
  const first = await deployment.join(ephemeralIn(deployment));
  await first.client.put("k", "v");
  await archived(first);
  await first.close();
  wipe(deployment, 0);
  const [bucket, signal] = [new FileBucket(`${deployment.root}/bucket`, "tool"), new AbortController().signal];
  const setRevision = async (revision: number): Promise<void> => {
    const stored = await bucket.read("cluster-record", signal);
    await bucket.swap("cluster-record", JSON.stringify({ ...JSON.parse(stored?.text ?? ""), revision }), stored?.version, signal);
  };
  await setRevision(1e300);
  const reasons: string[] = [];
  const joining = deployment.join(ephemeralIn(deployment), { onStatus: (reason) => reasons.push(reason) });
  await Promise.race([joining, eventually(() => reasons.join().includes("has an invalid number"))]);
  await setRevision(2);
  expect(await read(await joining, "k")).toBe("v");
});

it("restores the latest of several generations", LONG, async () => {
  const deployment = await Deployment.create();
  const values: unknown[] = [];
  for (const value of ["first", "second", "third"]) {
    const replica = await deployment.join(ephemeralIn(deployment));
    values.push((await replica.client.get("k"))?.value);
    await replica.client.put("k", value);
    await archived(replica);
    await replica.close();
    wipe(deployment, 0);
  }
  expect(values).toEqual([undefined, "first", "second"]);
});
