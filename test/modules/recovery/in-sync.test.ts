/** The in-sync replicas and the reports of a recovery, with real members, files and tools. */
import { execFile } from "node:child_process";
import { cpSync, rmSync } from "node:fs";
import { promisify } from "node:util";
import { expect, it, onTestFinished, vi } from "vitest";
import { parseRecord } from "../../../src/add-ons/recovery/protocol/record.ts";
import * as api from "../../../src/api/index.ts";
import { shellWord } from "../../../src/base/text/shell-word.ts";
import type { JoinConfig, Replica } from "../../../src/index.ts";
import { raftRequest } from "../../../src/server/consensus/raft-request.ts";
import { ROOT } from "../../support/built.ts";
import { eventually } from "../../support/waiting.ts";
import { runCtl } from "../cli/ctl/support.ts";
import { ConditionalStub } from "../continuous-backup/conditional-stub.ts";
import { S3_ENVIRONMENT } from "../continuous-backup/s3-stub.ts";
import { archived } from "../continuous-backup/support.ts";
import { Deployment, LONG, read } from "../embed/deployment.ts";
import {
  backupIn,
  crash,
  FAILOVER,
  findingsOf,
  recordIn,
  SECRET,
  setBucket,
  untilFailoverIs,
  untilRecovered,
  untilWaiting,
  wipe,
} from "./support.ts";

const ALL = [0, 1, 2];

/** The leader comes first. */
async function deployed(more: JoinConfig = {}) {
  const deployment = await Deployment.create();
  setBucket(deployment, "up");
  const start = (at: number): Promise<Replica> => deployment.start(at, ALL, { ...backupIn(deployment), ...FAILOVER, ...more });
  const started = await Promise.all(ALL.map(start));
  await deployment.untilVoters(started[0] as Replica, ALL);
  await Promise.all(started.map((replica) => untilFailoverIs("active", replica)));
  const replicas = started.toSorted((a, b) => Number(b.isLeader) - Number(a.isLeader)) as [Replica, Replica, Replica];
  const placeOf = (replica: Replica): number => started.indexOf(replica);
  return { deployment, replicas, placeOf, restart: (replica: Replica) => start(placeOf(replica)) };
}

it("stops writes, but not reads, logins or keep-alives, while it cannot remove a dead replica from the record", LONG, async () => {
  const { deployment, replicas } = await deployed({ failoverLease: "10m" });
  const [leader, { client, services }, dead] = replicas;
  const { id } = await client.leases.grant({ ttlSeconds: 600 });
  setBucket(deployment, "down");
  await crash(dead);
  await eventually(async () => (await findingsOf(leader)).includes("Writes have stopped: the cluster record still lists"));
  await expect(client.put("k", "v", { retry: "never", timeoutMs: 60_000 })).rejects.toMatchObject({ reason: "no-leader" });
  expect(await client.get("k")).toBeUndefined();
  await client.leases.keepAliveOnce(id);
  await services.auth.authStatus({}, {});
  await eventually(async () => (await leader.metrics.text()).includes("holdfast_writes_stalled 1"));
  setBucket(deployment, "up");
  await client.put("k", "v", { timeoutMs: 60_000 });
  expect((await recordIn(`${deployment.root}/bucket`)).inSync).not.toContain(dead.id);
});

it("with pauseWithoutBucket: false, restarts without its bucket, and pauses only without an in-sync replica", LONG, async () => {
  const { deployment, replicas, restart } = await deployed({ pauseWithoutBucket: false });
  expect(await recordIn(`${deployment.root}/bucket`)).toMatchObject({ failover: false, inSync: expect.any(Array) });
  setBucket(deployment, "down");
  await crash(...replicas);
  const [first, , last] = (await Promise.all(replicas.map(restart))) as typeof replicas;
  await first.client.put("k", "v", { timeoutMs: 60_000 });
  await crash(last);
  await untilWaiting(first, "no lease on the cluster record");
});

it("is not ready on a new disk during an outage of the bucket, so that a deploy stalls", LONG, async () => {
  const { deployment, replicas } = await deployed({ pauseWithoutBucket: false });
  setBucket(deployment, "down");
  const reasons: string[] = [];
  const config = { ...backupIn(deployment), ...FAILOVER, pauseWithoutBucket: false };
  const starting = deployment.start(3, [...ALL, 3], config, { onStatus: (status) => reasons.push(status) });
  const waiting = eventually(() => reasons.join().includes("must write to the bucket before it is ready (cannot read"));
  expect(await Promise.race([waiting, starting.then(() => "ready")])).toBe(true);
  await replicas[0].client.put("k", "v", { timeoutMs: 60_000 });
  setBucket(deployment, "up");
  await untilFailoverIs("active", await starting);
});

function useS3Environment(): void {
  for (const [name, value] of Object.entries(S3_ENVIRONMENT)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
}

it("is not ready on a new disk if an outage begins after its first writes to the bucket", LONG, async () => {
  useS3Environment();
  using bucket = await ConditionalStub.start({});
  const settings = { backupRecordUrl: bucket.url, pauseWithoutBucket: false };
  const { deployment } = await deployed(settings);
  // A probe writes three times.
  let probeWrites = 0;
  bucket.intercept = ({ method, key }) => {
    if (probeWrites === 3) return [503, "ServiceUnavailable"];
    if (method === "PUT" && key.includes("probe")) probeWrites += 1;
    return undefined;
  };
  const config = { ...backupIn(deployment), ...FAILOVER, ...settings };
  expect(await deployment.reasonToWait(3, [...ALL, 3], "before it is ready (cannot", config)).toContain("must write to the bucket");
});

it("is not ready after a restart with a key that may only read", LONG, async () => {
  useS3Environment();
  using bucket = await ConditionalStub.start({});
  using readOnly = await ConditionalStub.start({});
  readOnly.intercept = ({ method }) => (method === "GET" ? undefined : [403, "AccessDenied"]);
  const { deployment, replicas, placeOf } = await deployed({ backupRecordUrl: bucket.url });
  await replicas[2].close();
  for (const [key, object] of bucket.objects) readOnly.objects.set(key, object);
  const config = { ...backupIn(deployment), ...FAILOVER, backupRecordUrl: readOnly.url };
  expect(await deployment.reasonToWait(placeOf(replicas[2]), ALL, "AccessDenied", config)).toContain("must write to the bucket");
});

it("reports a failover, and a returning volume names a command that reads its lost writes", LONG, async () => {
  const { deployment, replicas, restart } = await deployed({ recoveryVolumeTimeout: "8s" });
  const [leader, other, lagging] = replicas;
  await crash(lagging);
  await eventually(() => leader.server.state.inSync?.awaited?.includes(lagging.id) === false);
  await archived(leader);
  const saved = `${deployment.root}/saved`;
  setBucket(deployment, "down");
  await eventually(() => cpSync(`${deployment.root}/up`, saved, { recursive: true }) === undefined);
  setBucket(deployment, "up");
  await leader.client.put("lost", "write");
  await crash(leader, other);
  rmSync(`${deployment.root}/up`, { recursive: true });
  cpSync(saved, `${deployment.root}/up`, { recursive: true });

  const survivor = await restart(lagging);
  expect(await findingsOf(survivor)).toMatch(/"warning".*was recovered at 20\S+ from the .*, at revision 1; any later writes are lost/);
  const returned = await restart(leader);
  await untilRecovered(leader.clusterId, returned);
  const kept = await eventually(async () => (await returned.server.serviceCore.vitals()).keptWrites?.[0]);
  expect(await findingsOf(survivor)).toContain(kept.summary);
  const tool = `holdfastutl() { ${shellWord(process.execPath)} ${shellWord(`${ROOT}/dist/cli/etcdutl.js`)} "$@"; }`;
  await promisify(execFile)("sh", ["-c", `${tool}; ${kept.command}; grep -q lost old.db*`], { cwd: deployment.root });
});

it.for([
  [true, '"note".*stopped with all its writes in the backup'],
  // It may have run again without its bucket.
  [false, '"warning".*any later writes are lost'],
] as const)("releases its lease at a clean stop, with pauseWithoutBucket: %s", LONG, async ([pauseWithoutBucket, loss]) => {
  const deployment = await Deployment.create();
  const config = {
    ...backupIn(deployment),
    ...FAILOVER,
    secret: SECRET,
    pauseWithoutBucket,
    failoverLease: "1h",
    backupFlushTimeout: "1m",
  };
  const old = await deployment.join(config);
  await old.client.put("k", "v");
  await old.close();
  wipe(deployment, 0);
  const restored = await deployment.join(config);
  expect(await read(restored, "k")).toBe("v");
  expect(await findingsOf(restored)).toMatch(new RegExp(`"recovered","severity":${loss}`));
  expect(await restored.metrics.text()).toMatch(/^holdfast_last_recovery_timestamp_seconds\{.*source="backup".*\} [1-9]/m);
});

it("keeps its lease at a stop while another replica may hold it", LONG, async () => {
  const { deployment, replicas } = await deployed({ backupFlushTimeout: "1m" });
  await crash(replicas[2]);
  await replicas[1].close();
  await replicas[0].close();
  const { stop, isReleased } = await recordIn(`${deployment.root}/bucket`);
  expect([stop, isReleased]).toEqual(["saved", undefined]);
});

it("fails over on a store that needs bare ETags, and warns of versioning", LONG, async () => {
  for (const [name, value] of Object.entries(S3_ENVIRONMENT)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  using ceph = await ConditionalStub.start({ quoted: "rejects", versionIds: { GET: "v1" } });
  const deployment = await Deployment.create();
  await using replica = await deployment.join({ ...backupIn(deployment), ...FAILOVER, backupRecordUrl: ceph.url });
  await untilFailoverIs("active", replica);
  const text = ceph.objects.get("prefix/cluster-record")?.body ?? "";
  expect(JSON.parse(text)).toMatchObject({ format: 1, failover: true });
  // Records were once stored in this form on such a store.
  expect(parseRecord(`{"nested":${text}}`).record).toMatchObject({ failover: true });
  expect(await findingsOf(replica)).toContain("record-versioned");
});

it("keeps the bound after a start that lowers the format level, until the record has no list", LONG, async () => {
  const { deployment, replicas } = await deployed({ failoverLease: "10m" });
  const [{ server }, { client }, dead] = replicas;
  const body = { memberId: dead.server.memberId, memberAttributes: api.MemberAttributes.create({ name: "earlier" }) };
  setBucket(deployment, "down");
  await Promise.all([crash(dead), server.serviceCore.propose(raftRequest("member-attributes-set", body, { formatLevel: 1 }), {})]);
  expect(server.state.inSync).toBeUndefined();
  await eventually("writes stop", () =>
    client.put("k", "v", { retry: "never", timeoutMs: 500 }).then(
      () => false,
      () => true,
    ),
  );
  setBucket(deployment, "up");
  await client.put("k", "v", { timeoutMs: 60_000 });
});

it("doctor does not blame the credentials when a pause rejects its login", LONG, async () => {
  const deployment = await Deployment.create();
  setBucket(deployment, "up");
  const replica = await deployment.start(0, [0], { ...backupIn(deployment), ...FAILOVER, listenClientUrls: "http://127.0.0.1:0" });
  const ctl = (command: string) => runCtl(["--endpoints", replica.clientUrls[0] as string, ...command.split(" ")]);
  for (const command of ["user add root:pw", "auth enable"]) expect((await ctl(command)).status).toBe(0);
  setBucket(deployment, "down");
  await untilWaiting(replica, "no lease on the cluster record");
  expect(String((await ctl("--user root:pw doctor -w json")).stdout)).toContain("the cluster may be paused");
});
