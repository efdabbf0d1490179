/**
 * Two replicas with failover and lasting disks, under the usual application. Its checks require one
 * history in real-time order, every acknowledged write, and both bounds of each lease.
 */
import { CLOCK_TOLERANCE_MS } from "../../../../src/server/background/quorum-clock.ts";
import { DATA } from "../../sim/machine.ts";
import { BackedService } from "../backed-service.ts";
import { prints } from "../operator.ts";
import type { Pod } from "../pod.ts";
import type { Service } from "../service.ts";
import type { Container, Host } from "../system/container.ts";
import { DEATHS } from "./faults.ts";
import { secondService } from "./identity.ts";

type Fault = (site: BackedService, lost: Pod, other: Pod) => Promise<void>;

const TAKEOVER_MS = 5000;
/** With the model's own latency, the 300 ms for which the guide states its times. */
const LATENCY_MS = 260;
const GRACEFUL_MS = 1000;
const VOLUME_TIMEOUT_MS = 20_000;
/** Longer than the lease and the wait for volumes, after which a failover would begin. */
const LONG_MS = 45_000;
/** Within the 5 % that failover requires. A fast clock would end leases early. */
const CLOCK_RATES = [1, 1, 0.97, 0.95];
const RANDOM_FAULTS = 2;

const FAULTS: Readonly<Record<string, Fault>> = {
  crash,
  freeze,
  cutLink,
  loseBoth,
  loseBucketToo,
  loseDuringPromotion,
  stopDuringCut,
  strandClaim,
  outrunClaim,
  wakeDuringClaim,
  turmoil,
};

export async function pair(main: Service): Promise<void> {
  const { world } = main;
  const { dice } = world;
  const mode = { failover: true, pauseWithoutBucket: dice.percent(70), recoveryVolumeTimeout: VOLUME_TIMEOUT_MS };
  const site = new BackedService(secondService(main, { founders: 2, options: { backupUrl: "s3://backup", ephemeral: false, ...mode } }));
  const { service } = site;
  service.program = undefined;
  service.leases.driftMs = CLOCK_TOLERANCE_MS;
  site.losesResponses = false;
  site.checks.forbidsClaim = "a pair needs no new generation";
  await service.launch(await service.prepare(2));
  const names = Object.keys(FAULTS);
  for (const name of [...dice.shuffled(names), ...Array.from({ length: RANDOM_FAULTS }, () => dice.pick(names))]) {
    await untilProtected(site);
    for (const { container } of service.pods) container?.setClockRate(dice.pick(CLOCK_RATES));
    site.bucket.latencyMs = dice.pick([0, 0, LATENCY_MS]);
    await world.sleep(dice.below(6000));
    const [lost, other] = dice.shuffled(service.pods) as [Pod, Pod];
    world.trace("orchestrator", `== pair: ${name} of ${lost.name} ${JSON.stringify(mode)}`);
    world.deploy = { ...world.deploy, scenario: name };
    await service.disturb(() => (FAULTS[name] as Fault)(site, lost, other));
    world.count(`faults of a pair: ${name}`);
  }
  await untilProtected(site);
  await deploy(site);
  for (const { name, volume } of service.pods) {
    const kept = (await volume.disk.list(`${DATA}/member`))?.filter((one) => /^(kept|replaced)/.test(one)) ?? [];
    if (kept.length > 0) world.violate("D35", `${name} has set its store aside as ${kept}`);
  }
  service.delete();
}

function untilProtected(site: BackedService): Promise<void> {
  const { service } = site;
  return site.until("the pair is not protected", () => {
    const { pair: recorded, inSync } = site.record;
    const hasVoters = service.pods.every(({ isReady, replica }) => isReady && replica?.server.state.inSync?.complete?.length === 2);
    return hasVoters && recorded !== undefined && recorded.claimant === undefined && inSync?.length === 2;
  });
}

/** Each of the pods tries to write until one succeeds. Returns those that have. */
async function writersAmong({ world }: BackedService, pods: readonly Pod[], withinMs: number): Promise<Pod[]> {
  const [writers, endMs] = [new Set<Pod>(), world.now + withinMs];
  for (; writers.size === 0 && world.now < endMs; await world.sleep(100)) {
    for (const pod of pods) {
      const client = pod.replica?.client;
      pod.container?.spawn(() => Promise.allSettled([client?.put("probe", "", { timeoutMs: 1000 }).then(() => writers.add(pod))]));
    }
  }
  return [...writers];
}

/** Writes may resume and then wait for the list of in-sync replicas, so a later one counts too. */
async function expectTakeover(site: BackedService, pods: readonly Pod[]): Promise<void> {
  const { world } = site;
  const startedMs = world.now;
  await world.sleep(10);
  const writers = await writersAmong(site, pods, TAKEOVER_MS);
  world.count(`takeovers within ${Math.ceil((world.now - startedMs) / 500) / 2} s`);
  await world.sleep(Math.max(0, startedMs + TAKEOVER_MS - 200 - world.now));
  if (writers.length !== 1 || (await writersAmong(site, writers, 200)).length !== 1)
    world.violate("D33", `${writers.length} replicas acknowledge writes ${TAKEOVER_MS} ms after the fault`);
}

async function expectNoWrites(site: BackedService, pod: Pod, durationMs: number, circumstance: string): Promise<void> {
  if ((await writersAmong(site, [pod], durationMs)).length > 0) site.world.violate("D34", `${pod.name} writes, although ${circumstance}`);
}

/** It stays away for longer than autopilot keeps another dead replica. */
async function crash(site: BackedService, lost: Pod, other: Pod): Promise<void> {
  lost.kill(site.world.dice.pick(DEATHS));
  await expectTakeover(site, [other]);
  await site.world.sleep(LONG_MS);
  lost.start();
}

async function freeze(site: BackedService, { container }: Pod, other: Pod): Promise<void> {
  const { scheduler, dice } = site.world;
  if (container !== undefined) scheduler.block(container, dice.pick([TAKEOVER_MS, 9000, LONG_MS]), dice.percent(50));
  await expectTakeover(site, [other]);
}

/** Both reach the bucket, so both claim. */
async function cutLink(site: BackedService, lost: Pod, other: Pod): Promise<void> {
  const { network, dice } = site.world;
  const isOneWay = dice.percent(60);
  network.drops = (from, to) => (from === lost && to === other) || (!isOneWay && from === other && to === lost);
  await expectTakeover(site, [lost, other]);
  await site.world.sleep(dice.pick([0, 3000, LONG_MS]));
  network.drops = undefined;
}

/** The survivor writes alone, and is lost too. */
async function loseBoth(site: BackedService, lost: Pod, other: Pod): Promise<void> {
  const { world } = site;
  if (world.dice.percent(30)) await lost.stop();
  else lost.kill(world.dice.pick(DEATHS));
  await expectTakeover(site, [other]);
  await world.sleep(world.dice.below(3000));
  other.kill(world.dice.pick(DEATHS));
  lost.start();
  await world.sleep(LONG_MS);
  if (lost.replica !== undefined || !prints(lost, "recover"))
    world.violate("D34", `the outdated replica does not wait: ${lost.describe()}`);
  other.start();
}

async function loseBucketToo(site: BackedService, lost: Pod, other: Pod): Promise<void> {
  const { world } = site;
  const fate = world.dice.pick(["rejected", "hung"] as const);
  site.outage = () => fate;
  lost.kill(world.dice.pick(DEATHS));
  await world.sleep(100);
  await expectNoWrites(site, other, world.dice.pick([8000, LONG_MS]), "the other replica and the bucket are down");
  site.outage = () => undefined;
  if ((await writersAmong(site, [other], 20_000)).length === 0) world.violate("D33", "the bucket is back, but the survivor does not write");
  lost.start();
}

/** The survivor is lost around the moment at which the other replica gets its vote back. */
async function loseDuringPromotion(site: BackedService, lost: Pod, other: Pod): Promise<void> {
  const { world } = site;
  const { dice } = world;
  lost.kill(dice.pick(DEATHS));
  await expectTakeover(site, [other]);
  lost.start();
  for (const endMs = world.now + LONG_MS; other.replica?.server.state.confState.voters.length !== 2; await world.sleep(1))
    if (world.now > endMs) return world.violate("D33", "the returning replica does not get its vote back");
  await world.sleep(dice.pick([0, 2, 10, 100, 300]));
  other.kill(dice.pick(DEATHS));
  const hasContinued = (await writersAmong(site, [lost], 15_000)).length > 0;
  world.count(`losses during a promotion after which the other replica ${hasContinued ? "takes over" : "waits"}`);
  other.start();
}

/**
 * A closing replica has its own demotion in its log, but does not learn that it is committed. The
 * other one serves alone, and cannot record that. The first then crashes, and restarts.
 */
async function stopDuringCut(site: BackedService): Promise<void> {
  const { world, service } = site;
  const leader = service.leader as Pod;
  const closing = service.pods.find((pod) => pod !== leader) as Pod;
  const isAlone = (): boolean => leader.replica?.server.state.confState.voters.length === 1;
  site.outage = (host) => (host === leader && isAlone() ? "rejected" : undefined);
  world.network.drops = (from, to) => from === leader && to === closing && isAlone();
  const stopping = closing.stop();
  await site.until("the closing replica keeps its vote", isAlone);
  closing.kill("power-loss");
  await stopping;
  closing.start();
  await world.sleep(15_000);
  if (closing.replica !== undefined) world.violate("D34", "a replica has taken over, although the other one has demoted it");
  site.outage = () => undefined;
  world.network.drops = undefined;
}

/** A claim takes effect, but its replica learns that only when the link is back. */
async function strandClaim(site: BackedService, lost: Pod, other: Pod): Promise<void> {
  const { world, bucket } = site;
  const { dice, network } = world;
  site.outage = (host) => (host === lost ? "rejected" : undefined);
  bucket.latencyMs = dice.pick([300, 1500, 3000]);
  network.drops = (from, to) => from === lost && to === other;
  await site.until("no replica claims", () => site.record.pair?.claimant !== undefined);
  if (other.container !== undefined) world.scheduler.block(other.container, dice.below(8000), dice.percent(50));
  site.outage = () => undefined;
  await world.sleep(dice.below(8000));
  network.drops = undefined;
  await world.sleep(dice.below(3000));
  bucket.latencyMs = 0;
}

/** While a claim is on its way, the link returns for one election. The other replica then claims. */
async function outrunClaim(site: BackedService, slow: Pod, other: Pod): Promise<void> {
  const { world, service, bucket } = site;
  const cut = (from: Host, to: Host): boolean => from !== to && [slow, other].includes(to as Pod);
  site.outage = (host) => (host === other ? "rejected" : undefined);
  bucket.latencyMs = 9000;
  world.network.drops = cut;
  await world.sleep(12_000);
  world.network.drops = undefined;
  await site.until("the pair has no leader", () => service.leader !== undefined);
  await world.sleep(100);
  world.network.drops = cut;
  await world.sleep(9000);
  bucket.latencyMs = 0;
  site.outage = () => undefined;
  await world.sleep(8000);
  world.network.drops = undefined;
}

/** The leader resumes in its term while a claim is on its way, so that the claim stays unused. */
async function wakeDuringClaim({ world, service, bucket }: BackedService): Promise<void> {
  bucket.latencyMs = 2000;
  world.scheduler.block(service.leader?.container as Container, 5000, true);
  await world.sleep(10_000);
  bucket.latencyMs = 0;
}

/** Short faults of all kinds overlap, beside a bucket that fails and applies writes late. */
async function turmoil(site: BackedService): Promise<void> {
  const { world, service, bucket } = site;
  const { dice, network } = world;
  site.isFlaky = true;
  for (let step = 0; step < 25; step++) {
    const [one, other] = dice.shuffled(service.pods) as [Pod, Pod];
    const action = dice.weighted({ cut: 5, heal: 6, pause: 3, restart: 2, slow: 3 });
    if (action === "cut")
      network.drops = dice.percent(50)
        ? (from, to) => from === one && to === other
        : (from, to) => from !== to && service.pods.includes(to as Pod);
    else if (action === "heal") network.drops = undefined;
    else if (action === "slow") bucket.latencyMs = dice.pick([0, 0, 400, 1500]);
    else if (action === "pause" && one.container !== undefined) world.scheduler.block(one.container, dice.below(5000), dice.percent(50));
    else if (action === "restart") {
      one.kill(dice.pick(DEATHS));
      one.start();
    }
    await world.sleep(dice.below(4000));
  }
  site.isFlaky = false;
  network.drops = undefined;
  bucket.latencyMs = 0;
}

/** Each replica stops as soon as the other is ready. */
async function deploy(site: BackedService): Promise<void> {
  const { world, service } = site;
  world.deploy = { ...world.deploy, scenario: "deploy of a pair" };
  for (const { container } of service.pods) container?.setClockRate(1);
  // The application's checks attribute a lost lease to a fault for this long.
  await service.disturb(() => world.sleep(10_000));
  for (const stopped of world.dice.shuffled(service.pods)) {
    const writer = service.pods.find((pod) => pod !== stopped) as Pod;
    const stopping = stopped.stop();
    await writer.run(async (container) => {
      for (const endMs = world.now + 6000; world.now < endMs; await container.sleep(30)) {
        const sentMs = world.now;
        await writer.replica?.client.put("probe", "");
        if (world.now - sentMs > GRACEFUL_MS) world.violate("D33", `a write took ${world.now - sentMs} ms during a graceful stop`);
      }
    });
    await stopping;
    await service.launch([stopped]);
  }
  await untilProtected(site);
}
