/**
 * Partial disasters of a service with a cluster record. With failover, none of them has an
 * operator. Without it, an operator runs the recovery command whenever the quorum is lost.
 */

import type { EtcdClient } from "../../../../src/client/index.ts";
import type { JoinConfig } from "../../../../src/embed/start.ts";
import { DATA } from "../../sim/machine.ts";
import { BackedService, RECORD } from "../backed-service.ts";
import { recoverIn } from "../operator.ts";
import type { Pod } from "../pod.ts";
import { Service } from "../service.ts";
import { deployWithoutBucket, loseAfterStall } from "./combined.ts";
import { DEATHS } from "./faults.ts";
import { secondService } from "./identity.ts";
import { type Disasters, LONG_MS, WITH_FAILOVER } from "./in-sync.ts";
import { WITHOUT_FAILOVER } from "./proof.ts";
import { SLOW_BUCKET } from "./slow-bucket.ts";

const DISASTERS_PER_DEPLOY = 10;
/** A short lease has more heartbeats to simulate. */
const SHORT_LEASE_DISASTERS = 4;
/** Every run begins with the first disasters of its list. */
const FIXED_DISASTERS = 2;

const PROXY_STATUSES = [503, 503, 503, 502, 404, 302];

const COMBINED: Disasters = {
  "loss after a stall": [15, loseAfterStall],
  "deploy without the bucket": [10, deployWithoutBucket],
};

const DISASTERS: Disasters = {
  ...COMBINED,
  "lost machines": [30, loseMachines],
  "lost founder": [10, loseFounder],
  "returning volumes": [15, returnVolumes],
  pause: [15, pauseSome],
  partition: [15, cutOff],
  "partial bucket": [5, partialBucket],
  "bucket outage": [5, bucketOutage],
  "slow volume": [4, slowVolume],
  "lost record": [3, loseRecord],
  "full disk": [2, fullDisk],
  "last survivor": [4, lastSurvivor],
  staging: [2, staging],
};

/** For a lease that a slow bucket cannot keep valid. */
const WITH_SHORT_LEASE: Disasters = {
  ...SLOW_BUCKET,
  pause: [15, pauseSome],
  partition: [15, cutOff],
  "bucket outage": [5, bucketOutage],
};

export const failover = (main: Service): Promise<void> => run(main, true, { ...DISASTERS, ...WITH_FAILOVER });
export const manualRecovery = (main: Service): Promise<void> => run(main, false, { ...DISASTERS, ...WITHOUT_FAILOVER });
export const shortLease = (main: Service): Promise<void> =>
  run(main, true, WITH_SHORT_LEASE, {
    failoverLease: main.world.dice.pick([5000, 5000, 10_000]),
    electionTimeout: 500,
    pauseWithoutBucket: false,
  });

async function run(main: Service, hasFailover: boolean, disasters: Disasters, settings: JoinConfig = {}): Promise<void> {
  const { world } = main;
  const { dice } = world;
  const founders = dice.pick([2, 3, 3, 3, 5]);
  const mode = { failover: hasFailover, pauseWithoutBucket: dice.percent(50), ...settings };
  const options = { backupUrl: "s3://backup", ...mode, ephemeral: dice.percent(50) } as const;
  const site = new BackedService(secondService(main, { hasVolumes: false, founders, options }));
  await site.service.launch(await site.service.prepare(founders));
  await site.settle();
  const count = disasters === WITH_SHORT_LEASE ? SHORT_LEASE_DISASTERS : DISASTERS_PER_DEPLOY;
  const weights = Object.fromEntries(Object.entries(disasters).map(([key, [weight]]) => [key, weight]));
  for (let number = 0; number < count; number++) {
    const name = Object.keys(disasters).slice(0, FIXED_DISASTERS)[number] ?? dice.weighted(weights);
    const proxyStatus = dice.percent(35) ? dice.pick(PROXY_STATUSES) : undefined;
    world.network.proxyStatus = proxyStatus;
    world.trace("orchestrator", `== disaster: ${name} ${JSON.stringify({ ...site.service.config, proxyStatus })}`);
    world.deploy = { ...world.deploy, scenario: name };
    await disasters[name]?.[1](site);
    await site.settle();
    site.checks.forbidsClaim = undefined;
    world.count(`disasters ${hasFailover ? "with" : "without"} failover: ${name}`);
    await world.sleep(dice.below(6000));
  }
  await returnToPoint(site);
  world.network.proxyStatus = undefined;
  site.service.delete();
}

function someOf({ world: { dice }, service: { pods } }: BackedService): Pod[] {
  return dice.shuffled(pods).slice(0, dice.between(1, pods.length));
}

/** Without failover, replicas that have no quorum must wait, until an operator runs the command. */
async function operateIfNeeded(site: BackedService): Promise<void> {
  const { world, service } = site;
  if (site.hasFailover) {
    // With promises, so must a replacement that got the data just before the last old replica died.
    const isUnlisted = (pod: Pod): boolean => pod.replica === undefined && pod.describe().includes("may be serving without the bucket");
    if (site.pausesWithoutBucket) return;
    await world.sleep(45_000);
    if (service.pods.every(isUnlisted)) await site.recover();
    return;
  }
  await world.sleep(45_000);
  if (service.leader === undefined) await site.recover();
}

/** Any subset dies with its disks, in any order. DNS may keep the dead addresses. */
async function loseMachines(site: BackedService): Promise<void> {
  const { world, service } = site;
  const { dice } = world;
  const lost = someOf(site);
  const gapMs = dice.pick([0, 0, 3000, 45_000]);
  // The last writes are then only on the survivors, which do not know that the very last is
  // committed.
  if (dice.percent(50)) site.outage = () => "rejected";
  await world.sleep(2000);
  const leader = service.leader as Pod;
  // Not polled, so that the machines die at the moment of the acknowledgement.
  await new Promise<void>((resolve) =>
    leader.container?.spawn(() => site.write(leader.replica?.client as EtcdClient, leader).then(resolve)),
  );
  const stale: (() => void)[] = [];
  for (const pod of lost) {
    pod.partition = -1;
    pod.delete(dice.pick(DEATHS));
    site.outage = () => undefined;
    if (dice.percent(30)) stale.push(world.dns.publish(service.name, pod.address));
    site.start();
    if (gapMs > 0) await world.sleep(dice.below(gapMs));
  }
  await operateIfNeeded(site);
  await site.untilServing();
  for (const withdraw of stale) withdraw();
}

/** The bucket is flaky, and the replica that wins the claim crashes while it founds the cluster. */
async function loseFounder(site: BackedService): Promise<void> {
  const { world, service } = site;
  const { dice } = world;
  let founder: Pod | undefined;
  site.onClaim = (pod) => {
    founder ??= pod;
  };
  site.takenOverBy = undefined;
  const winner = (): Pod | undefined => founder ?? site.takenOverBy;
  const lost = dice.shuffled(service.pods).slice(site.hasFailover ? dice.below(2) : 0);
  for (const pod of lost) pod.delete(dice.pick(DEATHS));
  for (const _ of lost) site.start();
  if (!site.hasFailover) await site.recoverAtUrl();
  site.isFlaky = true;
  const calmMs = world.now + dice.below(LONG_MS);
  await site.until("time stands still", () => winner() !== undefined || world.now > calmMs);
  site.isFlaky = false;
  await site.until("no replica claims a generation", () => winner() !== undefined);
  const pod = winner() as Pod;
  // A survivor restarts first.
  await world.sleep(dice.below(200) + (pod.replica === undefined ? 0 : dice.pick([0, 1000, 1000])));
  pod.kill(dice.pick(DEATHS));
  if (dice.percent(60) || !site.hasFailover) pod.start();
  else {
    pod.delete();
    site.start();
  }
}

/** Machines lose power and are replaced. After the recovery, they start again on their volumes. */
async function returnVolumes(site: BackedService): Promise<void> {
  const { world, service } = site;
  const lost = service.hasStableNames && site.hasFailover ? someOf(site).slice(0, service.pods.length - 1) : someOf(site);
  const hasSurvivors = lost.length < service.pods.length;
  for (const pod of lost) pod.delete("power-loss");
  // With stable names, a volume can return only to a free name.
  const replacements = service.hasStableNames && hasSurvivors ? [] : lost.map(() => site.start());
  await operateIfNeeded(site);
  await site.untilServing();
  await site.untilArchived();
  if (service.hasStableNames && !hasSurvivors) return;
  const keptIn = ({ volume }: Pod): number =>
    new Set(volume.disk.filesBelow(DATA).flatMap((path) => /kept-\d+\/wal/.exec(path) ?? [])).size;
  const before = lost.map(keptIn);
  const returned = lost.map(({ volume, ordinal }) => site.start({ volume, ordinal }));
  if (world.dice.percent(30)) site.outage = (host) => (returned.includes(host as Pod) ? "rejected" : undefined);
  await site.untilServing();
  site.outage = () => undefined;
  if (site.checks.claims > 0 && returned.some((pod, at) => keptIn(pod) <= (before[at] as number)))
    world.violate("D21", "a superseded replica has not kept its data");
  await retire(site, replacements);
}

/** With stable names, a new pod that is not listed finds only the old ones. */
function newcomers(site: BackedService, partition: number): Pod[] {
  const count = site.service.hasStableNames ? 0 : site.world.dice.pick([0, 1, 3, 3]);
  return Array.from({ length: count }, () => Object.assign(site.start(), { partition }));
}

async function retire(site: BackedService, pods: readonly Pod[]): Promise<void> {
  await site.untilServing();
  for (const pod of pods) {
    await pod.run(async () => pod.replica?.leave());
    pod.delete();
  }
}

async function pauseSome(site: BackedService): Promise<void> {
  const { world, service } = site;
  const [paused, ms] = [
    world.dice.percent(40) ? service.pods : someOf(site),
    world.dice.pick([LONG_MS, world.dice.between(5000, LONG_MS)]),
  ];
  if (service.survivesLossOf(paused)) site.checks.forbidsClaim = "a quorum runs";
  for (const { container } of paused) if (container !== undefined) world.scheduler.block(container, ms, world.dice.percent(50));
  // These run as soon as the pause ends.
  for (const pod of paused) pod.container?.spawn(() => Promise.allSettled([site.write(pod.replica?.client as EtcdClient, pod)]));
  const added = newcomers(site, 0);
  await world.sleep(ms);
  await retire(site, added);
}

/**
 * Some replicas are cut off from the others and from any newcomers, and perhaps from the bucket.
 */
async function cutOff(site: BackedService): Promise<void> {
  const { world, service, checks } = site;
  const { dice } = world;
  const cut = someOf(site);
  const fate = dice.pick([undefined, "rejected", "hung"] as const);
  const rest = service.pods.filter((pod) => !cut.includes(pod));
  if (service.survivesLossOf(cut) || (fate === undefined && service.survivesLossOf(rest)))
    checks.forbidsClaim = "a quorum reaches the bucket";
  for (const pod of cut) pod.partition = 1;
  site.outage = ({ partition }) => (partition === 1 ? fate : undefined);
  checks.allowsOverlap = !site.pausesWithoutBucket && fate !== undefined;
  site.changedMs = world.now;
  const added = newcomers(site, 0);
  await world.sleep(dice.between(20_000, LONG_MS));
  for (const pod of cut) pod.partition = 0;
  site.outage = () => undefined;
  site.changedMs = world.now;
  // A request that hangs must end before the next one shows the successor.
  await world.sleep(8000);
  checks.allowsOverlap = false;
  await retire(site, added);
}

/** Only one member reaches the bucket, beside newcomers that reach nothing else. */
async function partialBucket(site: BackedService): Promise<void> {
  const { world, service } = site;
  const { pods } = service;
  const [lucky, fate] = [world.dice.pick(pods), world.dice.pick(["rejected", "hung"] as const)];
  site.checks.forbidsClaim = "a member of the quorum reaches the bucket";
  site.outage = (host) => (host === lucky || host.partition === 1 ? undefined : fate);
  const added = newcomers(site, 1);
  await world.sleep(LONG_MS);
  await site.untilServing(pods);
  for (const pod of added) pod.delete();
  site.outage = () => undefined;
}

/** The newcomers that are cut off must not take the outage for a dead cluster. */
async function bucketOutage(site: BackedService): Promise<void> {
  const { world, service } = site;
  const { pods } = service;
  const fate = world.dice.pick(["rejected", "hung"] as const);
  site.checks.forbidsClaim = "only the bucket was down";
  const added = newcomers(site, 1);
  await world.sleep(5000);
  site.outage = () => fate;
  await (site.pausesWithoutBucket ? world.sleep(40_000) : site.expectService(40_000, "the bucket is down", pods));
  const restarted = world.dice.pick(pods);
  restarted.kill("kill");
  restarted.start();
  await (site.pausesWithoutBucket ? world.sleep(10_000) : site.untilServing(pods));
  if (site.pausesWithoutBucket && pods.some((pod) => pod.isReady)) world.violate("D17", "a replica is ready without a lease");
  site.outage = () => undefined;
  await site.untilServing(pods);
  for (const pod of added) pod.delete();
}

/** All replicas close while the bucket is down. One volume returns long before the others. */
async function slowVolume(site: BackedService): Promise<void> {
  const { world, service } = site;
  const [first, ...others] = world.dice.shuffled(service.pods) as [Pod, ...Pod[]];
  site.outage = () => "rejected";
  for (const pod of [first, ...others]) await pod.stop();
  site.outage = () => undefined;
  site.checks.forbidsClaim = "the volume with the last writes may still return";
  first.start();
  await world.sleep(LONG_MS);
  for (const pod of others) pod.start();
}

/** A follower has the only copy of some writes when the bucket returns, and dies a little later. */
async function lastSurvivor(site: BackedService): Promise<void> {
  const { world, service } = site;
  const { pods, leader } = service;
  const survivor = pods.find((pod) => pod !== leader && pod.replica?.server.isLearner === false) as Pod;
  const value = String(world.now);
  site.outage = () => "rejected";
  await survivor.run(async () => survivor.replica?.client.put("last", value));
  for (const pod of pods) if (pod !== survivor) pod.delete("power-loss");
  site.outage = () => undefined;
  await world.sleep(10_000);
  survivor.delete("power-loss");
  for (const _ of pods) site.start();
  if (!site.hasFailover) await site.recover();
  await site.untilServing();
  await site.call(async (client) => {
    if ((await client.get("last"))?.value !== value) world.violate("D19", "a survivor without a quorum has not uploaded its writes");
  });
}

/**
 * The only survivor has too little space for a second store. With failover, another replica
 * restores.
 */
async function fullDisk(site: BackedService): Promise<void> {
  const { world, service } = site;
  const survivor = service.leader as Pod;
  for (const pod of service.pods) if (pod !== survivor) pod.delete("power-loss");
  while (service.pods.length < service.shape.founders) site.start();
  survivor.volume.disk.faults.freeBytes = 10e6;
  site.onClaim = (pod) => pod === survivor && world.violate("D18", "a replica has claimed a generation that it has no space for");
  await (site.hasFailover ? site.untilServing() : world.sleep(LONG_MS));
  site.onClaim = undefined;
  survivor.volume.disk.faults.freeBytes = undefined;
  await operateIfNeeded(site);
}

/** The record is deleted, damaged, or rolled back to the previous generation. */
async function loseRecord(site: BackedService): Promise<void> {
  const { objects } = site.bucket;
  const old = objects.get(RECORD);
  await loseMachines(site);
  await site.settle();
  site.checks.forbidsClaim = "a quorum serves";
  const broken = site.world.dice.pick([undefined, old, { bytes: Uint8Array.of(1), byOutsider: false }]);
  if (broken === undefined) objects.delete(RECORD);
  else objects.set(RECORD, broken);
  await site.until("the record is not repaired", () => objects.get(RECORD) !== broken);
}

/** Another service has the same backup URL, also while this one is gone. */
async function staging(site: BackedService): Promise<void> {
  const { world, service } = site;
  const { backupUrl, failover } = service.config;
  const other = new Service(world, "staging", { discovery: "dns", hasVolumes: false, founders: 3, options: { backupUrl, failover } });
  for (const pod of other.createMany(3)) pod.start();
  const { pods } = service;
  for (const pod of pods) pod.delete("power-loss");
  site.checks.forbidsClaim = "it belongs to another service";
  await world.sleep(LONG_MS);
  if (other.pods.some((pod) => pod.isReady)) world.violate("D18", "another service has started beside this one's backup");
  site.checks.forbidsClaim = undefined;
  for (const _ of pods) site.start();
  if (!site.hasFailover) await site.recover();
  await site.untilServing();
  other.delete();
}

/** An operator returns the running cluster to an earlier revision. */
async function returnToPoint(site: BackedService): Promise<void> {
  const { world, service } = site;
  world.deploy = { ...world.deploy, scenario: "point in time" };
  const revision = await site.untilArchived();
  await site.call((client) => client.put("mistake", ""));
  site.hasProof = true;
  await recoverIn(world, world.dice.pick(service.pods), { kind: "point", target: { revision }, timeline: undefined });
  await site.untilServing();
  site.checks.onReturn(revision);
  await site.settle();
  await site.call(async (client) => {
    if ((await client.get("mistake")) !== undefined) world.violate("D19", "a write after the restored point is back");
  });
}
