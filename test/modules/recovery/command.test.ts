/** `holdfastutl recover` beside replicas with real ports and disks. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { Mailbox } from "../../../src/add-ons/recovery/command/mailbox.ts";
import { systemDisk } from "../../../src/base/system/disk.ts";
import { openSession } from "../../../src/client/concurrency/index.ts";
import type { Replica } from "../../../src/index.ts";
import { prepareBuild } from "../../support/built.ts";
import { eventually } from "../../support/waiting.ts";
import { S3_ENVIRONMENT, startS3Stub } from "../continuous-backup/s3-stub.ts";
import { archived, backup } from "../continuous-backup/support.ts";
import { Deployment, LONG, read } from "../embed/deployment.ts";
import { backupIn, crash, recover, untilRecovered, untilWaiting, wipe } from "./support.ts";

// A member in a thread runs from the build.
beforeAll(prepareBuild, 600_000);

it("recovers a lost quorum without a backup, from the data of another replica", LONG, async () => {
  const deployment = await Deployment.create();
  const start = (at: number): Promise<Replica> => deployment.start(at, [0, 1, 2]);
  const [a, b, survivor] = await Promise.all([start(0), start(1), start(2)]);
  await deployment.untilVoters(a, [0, 1, 2]);
  const { header } = await survivor.client.put("k", "kept");
  const old = a.clusterId;
  expect(await recover(deployment.dataDir(0), "--yes")).toMatchObject({ status: 1, stderr: expect.stringContaining("has a quorum") });
  await crash(a, b);
  wipe(deployment, 0);
  const replacement = start(0);
  await untilWaiting(survivor, "holdfastutl recover --data-dir");

  const unconfirmed = await recover(deployment.dataDir(0));
  expect(unconfirmed.stdout).toContain(`will start from the data of ${survivor.name}`);
  expect(unconfirmed.stdout).toContain(`${deployment.address(1)}: no response`);
  expect([unconfirmed.status, survivor.clusterId]).toEqual([1, old]);
  expect(await recover(deployment.dataDir(0), "--yes")).toMatchObject({
    status: 0,
    stdout: expect.stringContaining("Generation 2 serves"),
  });

  const all = [survivor, await replacement, await start(1)];
  await untilRecovered(old, ...all);
  expect(await Promise.all(all.map((replica) => read(replica, "k")))).toEqual(["kept", "kept", "kept"]);
  const after = (await survivor.client.put("k", "again")).header;
  expect(after.revision - header.revision).toBeGreaterThan(1e9);
  expect(after.raftTerm - header.raftTerm).toBeGreaterThan(1e6);
  expect([1, 2].map((at) => existsSync(`${deployment.dataDir(at)}/member/kept-1/wal`))).toEqual([true, true]);
});

it("returns a running store to a revision and to a snapshot, and ends a lock whose grant is lost", LONG, async () => {
  const deployment = await Deployment.create();
  const [config, dataDir, file] = [backupIn(deployment), deployment.dataDir(0), `${deployment.root}/snapshot.db`];
  const host = await deployment.join(config);
  const worker = await deployment.join(config);
  const session = await openSession(worker.client, { ttlSeconds: 600 });
  const { revision } = await host.client.put("k", "early");
  const lock = await session.mutex("lock").lock();
  await host.client.put("k", "late");
  const view = worker.client.view("k");
  await archived(host);
  await backup("restore", config.backupUrl as string, "--output", file);

  expect(await recover(dataDir, "--to-revision", String(revision), "--yes")).toMatchObject({ status: 0 });
  await eventually("the view goes back", () => view.get("k")?.value === "early");
  await eventually("the holder learns of its loss", () => lock.signal.aborted);
  expect((await (await openSession(host.client)).mutex("lock").lock()).token).toBeGreaterThan(lock.token);

  expect(await recover(dataDir, "--snapshot", file, "--yes")).toMatchObject({ status: 0 });
  expect(await read(worker, "k")).toBe("late");
  expect(host.server.store.revision).toBeGreaterThan(2e9);
  await archived(host);
  expect(await backup("restore", config.backupUrl as string, "--output", file)).toMatchObject({ status: 0 });
  expect(readdirSync(`${dataDir}/member/recovery`)).toEqual(["response"]);
});

it("does not let a session take back a lock whose release is lost", LONG, async () => {
  const deployment = await Deployment.create();
  const replica = await deployment.join(backupIn(deployment));
  const { client } = replica;
  const [a, b] = [await openSession(client, { ttlSeconds: 600 }), await openSession(client, { ttlSeconds: 600 })];
  const first = await a.mutex("lock").lock();
  const waiting = b.mutex("lock").lock();
  await eventually("both have a key", async () => (await client.count("lock/", { prefix: true })) === 2);
  const { revision } = replica.server.store;
  await first.unlock();
  const second = await waiting;
  await archived(replica);
  expect(await recover(deployment.dataDir(0), "--to-revision", String(revision), "--yes")).toMatchObject({ status: 0 });

  expect((await a.mutex("lock").tryLock())?.token).toBeUndefined();
  await second.unlock();
  expect((await a.mutex("lock").lock()).token).toBeGreaterThan(second.token);
});

it("says so if the backup ends before the chosen time, although the cluster has later writes", LONG, async () => {
  for (const [name, value] of Object.entries(S3_ENVIRONMENT)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  using s3 = await startS3Stub();
  const deployment = await Deployment.create();
  const replica = await deployment.join({ backupUrl: s3.url });
  const preview = async (): Promise<string> =>
    (await recover(deployment.dataDir(0), "--to-time", new Date().toISOString(), "--dry-run")).stdout;
  await replica.client.put("k", "uploaded");
  await archived(replica);
  expect(await preview()).toContain("Will be lost: all later writes");
  s3.reject = ({ method }) => (method === "PUT" ? 403 : undefined);
  await replica.client.put("k", "not uploaded");
  expect(await preview()).toMatch(/The backup ends before that time.*\nWill be lost: all writes after revision 2 /);
  s3.reject = () => undefined;
  await replica.close();
});

it("says that the old cluster has stopped if the replica closes after its claim", LONG, async () => {
  const deployment = await Deployment.create();
  const replica = await deployment.join({ ...backupIn(deployment), failover: true, failoverLease: "5m" });
  await replica.client.put("k", "v");
  await archived(replica);
  const recovering = recover(deployment.dataDir(0), "--to-revision", "2", "--yes");
  await untilWaiting(replica, "a recovery replaced");
  await replica.close();
  expect(await recovering).toMatchObject({ status: 1, stderr: expect.stringContaining("the old cluster no longer serves") });
});

it("changes nothing after bad input, or after a confirmation without a preview", LONG, async () => {
  const deployment = await Deployment.create();
  const [dataDir, file] = [deployment.dataDir(0), `${deployment.root}/text`];
  const replica = await deployment.join(backupIn(deployment));
  await replica.client.put("k", "v");
  await archived(replica);
  writeFileSync(file, "not a snapshot");
  const rejected = [
    [["--snapshot", file], /is truncated/],
    [["--snapshot", `${file}.missing`], /no such file/],
    [["--to-revision", "99"], /reaches only from/],
    [["--to-revision", "2", "--without-backup"], /cannot be combined/],
  ] as const;
  for (const [flags, message] of rejected) expect((await recover(dataDir, ...flags, "--yes")).stderr).toMatch(message);
  expect((await recover(deployment.root)).stderr).toContain("is not the data directory");
  expect(await recover(dataDir, "--to-revision", "2", "--dry-run")).toMatchObject({ status: 0 });
  const mailbox = new Mailbox(systemDisk(), dataDir);
  await mailbox.write("request", { id: "left over", kind: "confirm", ticket: "of an earlier process" });
  await eventually("it is rejected", async () => (await mailbox.read("response"))?.kind === "failed");
  expect((await replica.client.put("k", "w")).revision).toBe(3);
  await replica.close();
  expect((await recover(dataDir, "--wait", "200ms")).stderr).toContain("no replica responds");
});

it("keeps the workers of a data directory running if their host has a thread, or closes during a recovery", LONG, async () => {
  const deployment = await Deployment.create();
  const config = { ...backupIn(deployment), thread: true };
  const host = await deployment.join(config);
  const workers = [await deployment.join(config), await deployment.join(config)];
  await host.client.put("k", "v");
  const goBack = (...flags: string[]) => recover(deployment.dataDir(0), "--to-revision", "2", ...flags);
  await eventually("the backup has the key", async () => (await goBack("--dry-run")).status === 0);
  const first = host.clusterId;
  await goBack("--yes");
  await untilRecovered(first, host, ...workers);

  const [second, recovering] = [host.clusterId, goBack("--yes")];
  await eventually("the host has a claim", () => readFileSync(`${deployment.dataDir(0)}/replica`, "utf8").includes("claim"));
  await host.close();
  expect(await recovering).toMatchObject({ status: 0 });
  await untilRecovered(second, ...workers);
});
