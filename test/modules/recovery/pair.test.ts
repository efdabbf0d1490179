/** Two replicas with failover and lasting disks, with real members, files and tools. */
import { readdirSync } from "node:fs";
import { expect, it, onTestFinished, vi } from "vitest";
import type { JoinConfig, Replica } from "../../../src/index.ts";
import { diagnose } from "../../../src/observability/doctor/diagnose.ts";
import { decodeConfChange, type Entry } from "../../../src/raft/index.ts";
import { RaftDriver } from "../../../src/server/consensus/raft-driver.ts";
import { ApplyLoop } from "../../../src/server/state/apply-loop.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { Deployment, LONG, read } from "../embed/deployment.ts";
import { backupIn, crash, FAILOVER, findingsOf, recordIn, recover, setBucket, untilFailoverIs, untilRecovered } from "./support.ts";

const BOTH = [0, 1];
const PATIENT = { timeoutMs: 120_000, retry: "always" } as const;

/** The leader comes first. With this lease, only a takeover can end an outage in time. */
async function deployed(settings: (at: number) => JoinConfig = () => ({})) {
  const deployment = await Deployment.create();
  setBucket(deployment, "up");
  const configOf = (at: number): JoinConfig => ({ ...backupIn(deployment), ...FAILOVER, failoverLease: "10m", ...settings(at) });
  const started = await Promise.all(BOTH.map((at) => deployment.start(at, BOTH, configOf(at))));
  await deployment.untilVoters(started[0] as Replica, BOTH);
  await Promise.all(started.map((replica) => untilFailoverIs("active", replica)));
  const replicas = started.toSorted((a, b) => Number(b.isLeader) - Number(a.isLeader)) as [Replica, Replica];
  const placeOf = (replica: Replica): number => started.indexOf(replica);
  const restart = (replica: Replica, onStatus?: (status: string) => void): Promise<Replica> =>
    deployment.start(placeOf(replica), BOTH, configOf(placeOf(replica)), onStatus && { onStatus });
  return { deployment, replicas, placeOf, restart };
}

function untilProtected({ server }: Replica): Promise<unknown> {
  return eventually("the pair is protected", async () => diagnose(await server.serviceCore.report({})).failureTolerance === 1);
}

function isPromotion({ type, data }: Entry): boolean {
  const change = type === "conf-change" ? decodeConfChange(data) : undefined;
  return !Error.isError(change) && change?.steps[0]?.kind === "add-voter";
}

function untilMetricIs(value: number, { metrics }: Replica): Promise<unknown> {
  return eventually(`the metric is ${value}`, async () => (await metrics.text()).includes(`holdfast_pair_unprotected ${value}`));
}

it("continues in the same cluster when either replica crashes, with its history, leases and watches", LONG, async () => {
  const { deployment, replicas, placeOf, restart } = await deployed();
  const [first, second] = replicas;
  const { clusterId } = second;
  await untilProtected(second);
  expect(await findingsOf(second)).not.toMatch(/pair-unprotected|even-voters/);
  const lease = await first.client.leases.grant({ ttlSeconds: 600 });
  const { revision } = await first.client.put("k", "1", { lease: lease.id });
  const watch = second.client.watch("k", { fromRevision: revision })[Symbol.asyncIterator]();
  expect((await watch.next()).value).toMatchObject({ events: [{ kv: { value: "1" } }] });

  await crash(first);
  await second.client.put("k", "2", { lease: lease.id, ...PATIENT });
  expect((await watch.next()).value?.events[0]).toMatchObject({ revision: revision + 1, kv: { value: "2" } });
  await watch.return?.();
  await untilMetricIs(1, second);
  expect(await findingsOf(second)).toMatch(/The pair runs unprotected: \S+ is unreachable/);

  const returned = await restart(first);
  await untilProtected(returned);
  await untilMetricIs(0, second);
  await crash(second);
  await returned.client.put("other", "", PATIENT);
  expect(returned).toMatchObject({ clusterId, id: first.id });
  expect(await returned.client.get("k")).toMatchObject({ value: "2", lease: lease.id });
  expect(await returned.client.get("k", { revision })).toMatchObject({ value: "1" });
  expect(readdirSync(`${deployment.dataDir(placeOf(first))}/member`).join()).not.toMatch(/kept|replaced/);
});

it("keeps a replica from taking over whose promotion the leader has applied late", LONG, async () => {
  const { replicas, restart } = await deployed();
  const [leader, lost] = replicas;
  await untilProtected(leader);
  await crash(lost);
  await leader.client.put("k", "alone", PATIENT);

  // The leader's apply loop stops at the promotion, and the link fails once the other has applied it.
  const { push } = ApplyLoop.prototype;
  const { step, applyConfChange } = RaftDriver.prototype;
  const promoted = Promise.withResolvers<void>();
  const late: { loop?: ApplyLoop; entries: (readonly Entry[])[] } = { entries: [] };
  const before = leader.server.state.appliedIndex;
  let isCut = false;
  onTestFinished(() => void vi.restoreAllMocks());
  const pushing = vi.spyOn(ApplyLoop.prototype, "push").mockImplementation(function (this: ApplyLoop, entries) {
    if (entries.some((entry) => entry.index > before && isPromotion(entry))) late.loop ??= this;
    if (this === late.loop) late.entries.push(entries);
    else push.call(this, entries);
  });
  vi.spyOn(RaftDriver.prototype, "step").mockImplementation(function (this: RaftDriver, message) {
    if (!isCut) step.call(this, message);
  });
  vi.spyOn(RaftDriver.prototype, "applyConfChange").mockImplementation(function (this: RaftDriver, change) {
    isCut ||= late.loop !== undefined && change?.steps[0]?.kind === "add-voter";
    if (isCut) promoted.resolve();
    return applyConfChange.call(this, change);
  });
  const starting = restart(lost);
  await promoted.promise;
  const writing = leader.client.put("k", "acknowledged", PATIENT);
  await eventually("the leader has committed the write alone", () =>
    late.entries.flat().some(({ data }) => Buffer.from(data).includes("acknowledged")),
  );
  pushing.mockRestore();
  for (const entries of late.entries) late.loop?.push(entries);
  await writing;
  await crash(leader);
  vi.restoreAllMocks();

  // A takeover would begin within six election timeouts.
  await sleep(4000);
  const returning = restart(leader);
  expect(await read(await starting, "k")).toBe("acknowledged");
  await returning;
});

it("says that a replaced replica must be removed", LONG, async () => {
  const { deployment, replicas, placeOf } = await deployed();
  const [survivor, lost] = replicas;
  await untilProtected(survivor);
  await crash(lost);
  await survivor.client.put("k", "alone", PATIENT);
  await deployment.start(2, [placeOf(survivor), 2], { ...backupIn(deployment), ...FAILOVER, failoverLease: "10m" });
  await eventually(async () => /unprotected: the absent \S+ is still a member/.test(await findingsOf(survivor)));
  await untilMetricIs(1, survivor);
  await survivor.client.cluster.removeMember(lost.id, PATIENT);
  await untilProtected(survivor);
});

it("lets either replica start alone after a power failure", LONG, async () => {
  const { replicas, restart } = await deployed();
  const [leader, follower] = replicas;
  await untilProtected(leader);
  await leader.client.put("k", "v");
  await crash(leader, follower);
  expect(await read(await restart(follower), "k")).toBe("v");
});

it("keeps the outdated replica waiting until an operator recovers, which raises the revision", LONG, async () => {
  const { deployment, replicas, placeOf, restart } = await deployed(() => ({ failoverLease: "5s", recoveryVolumeTimeout: "1s" }));
  const [outdated, survivor] = replicas;
  const { clusterId } = outdated;
  await untilProtected(survivor);
  await crash(outdated);
  const { revision } = await survivor.client.put("k", "alone", PATIENT);
  await crash(survivor);

  const statuses: string[] = [];
  const starting = restart(outdated, (status) => statuses.push(status));
  await eventually("it says why it waits", () => statuses.some((one) => /may have continued alone.*holdfastutl recover/.test(one)));
  expect(await recover(deployment.dataDir(placeOf(outdated)), "--yes")).toMatchObject({ status: 0 });
  const recovered = await starting;
  await untilRecovered(clusterId, recovered);
  expect((await recovered.client.put("k", "recovered")).revision).toBeGreaterThan(revision + 1e9 - 100);
  await expect(recovered.client.get("k", { revision })).rejects.toMatchObject({ reason: "compacted" });
});

it("does not take over without the bucket, and does when it is back", LONG, async () => {
  const { deployment, replicas } = await deployed();
  const [survivor, lost] = replicas;
  await untilProtected(survivor);
  setBucket(deployment, "down");
  await crash(lost);
  await eventually("it names the bucket", () => survivor.waitingFor?.includes("cannot read the cluster record"));
  expect(survivor.server.state.confState.voters).toHaveLength(2);
  setBucket(deployment, "up");
  await survivor.client.put("k", "v", PATIENT);
});

it("records no pair while one disk is ephemeral, and says so", LONG, async () => {
  const { deployment, replicas } = await deployed((at) => ({ ephemeral: at === 1 }));
  await eventually(async () => /unprotected: \S+ has not confirmed/.test(await findingsOf(replicas[0])));
  expect((await recordIn(`${deployment.root}/up`)).pair).toBeUndefined();
});
