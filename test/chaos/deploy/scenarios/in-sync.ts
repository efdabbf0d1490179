/** Ordinary faults in which a service must be no worse off with failover (ADR 20). */
import type { EtcdClient } from "../../../../src/client/index.ts";
import { type BackedService, RECORD } from "../backed-service.ts";
import type { Pod } from "../pod.ts";
import type { Container } from "../system/container.ts";

/** Long enough for a lease to end and a recovery to finish. */
export const LONG_MS = 70_000;

export type Disasters = Readonly<Record<string, readonly [weight: number, run: (site: BackedService) => Promise<void>]>>;

export const WITH_FAILOVER: Disasters = {
  "isolated majority": [12, isolateMajority],
  "power failure": [6, powerFailure],
  "restarting survivor": [4, restartSurvivor],
  "dead follower": [6, loseFollower],
  "killed predecessors": [4, killPredecessors],
  "slow bucket": [3, slowBucket],
  "clean stop": [5, cleanStop],
  "leases in a pause": [4, pauseWithLeases],
  "unshared record": [4, unshareRecord],
};

function aFollower({ world, service }: BackedService): Pod {
  return world.dice.pick(service.pods.filter((pod) => pod !== service.leader));
}

/** Only one replica keeps the bucket. The others may have had the time to remove it from the list. */
async function isolateMajority(site: BackedService): Promise<void> {
  const { world, service } = site;
  const [alone, fate] = [world.dice.pick(service.pods), world.dice.pick(["rejected", "hung"] as const)];
  alone.partition = 1;
  site.changedMs = world.now;
  await world.sleep(world.dice.pick([0, 0, world.dice.below(6000)]));
  site.outage = (host) => (host === alone ? undefined : fate);
  await world.sleep(1000);
  if (!site.isListed(alone)) site.checks.forbidsClaim = "the only survivor is not in sync";
  await world.sleep(world.dice.between(25_000, LONG_MS));
  alone.partition = 0;
  site.outage = () => undefined;
  site.changedMs = world.now;
}

/** One replica boots long before the others. It may lack the last writes, and still be listed. */
async function powerFailure(site: BackedService): Promise<void> {
  const { world, service } = site;
  const first = aFollower(site);
  first.kill("power-loss");
  await world.sleep(world.dice.pick([0, 500, 5000]));
  for (const pod of service.pods) pod.kill("power-loss");
  site.checks.forbidsClaim = "no survivor has seen the quorum vanish";
  first.start();
  await world.sleep(LONG_MS);
  for (const pod of service.pods) if (pod !== first) pod.start();
}

/** A health check restarts the only survivor within each lease, and no replacement starts. */
async function restartSurvivor(site: BackedService): Promise<void> {
  const { world, service, checks } = site;
  const survivor = world.dice.pick(service.pods);
  for (const pod of service.pods) if (pod !== survivor) pod.delete("power-loss");
  site.takenOverBy = undefined;
  for (let restarts = 0; checks.claims === 0 && site.takenOverBy === undefined; restarts++) {
    if (restarts === 4) world.violate("D5", "restarts keep a survivor from failing over");
    await world.sleep(world.dice.between(20_000, 28_000));
    survivor.kill("kill");
    survivor.start();
  }
  await site.untilServing();
  while (service.pods.length < service.shape.founders) site.start();
}

/** With a bucket that responds in half a second, no write waits for the removal. */
async function loseFollower(site: BackedService): Promise<void> {
  const { world, service } = site;
  const dead = aFollower(site);
  if (!service.survivesLossOf([dead])) return;
  site.bucket.latencyMs = 460;
  await world.sleep(6000 + world.dice.below(5000));
  // Otherwise its address resets the connections, and the leader need not measure any lag.
  dead.partition = world.dice.percent(75) ? -1 : 0;
  dead.kill("power-loss");
  const writer = world.dice.pick(service.pods.filter((pod) => pod !== dead));
  await writer.run(async (container) => {
    for (const endMs = world.now + 5000; world.now < endMs; await container.sleep(30)) {
      const sentMs = world.now;
      await site.write(writer.replica?.client as EtcdClient, writer);
      if (world.now - sentMs > 200) world.violate("D24", `a write took ${world.now - sentMs} ms after the death of a follower`);
    }
  });
  site.bucket.latencyMs = 0;
  dead.partition = 0;
  dead.start();
}

/** A deploy without a signal handler: the old replicas die as soon as a new one is ready. */
async function killPredecessors(site: BackedService): Promise<void> {
  const { service } = site;
  const { pods } = service;
  if (service.hasStableNames) return;
  await service.untilReady([site.start()]);
  for (const pod of pods) pod.delete("kill");
  await site.untilServing();
  while (service.pods.length < pods.length) site.start();
}

async function slowBucket(site: BackedService): Promise<void> {
  site.checks.forbidsClaim = "the bucket is only slow";
  site.bucket.latencyMs = 5500;
  await site.expectService(LONG_MS, "the bucket responds in 5.5 s");
  site.bucket.latencyMs = 0;
}

/** Empty replacements need not wait for the lease. */
async function cleanStop(site: BackedService): Promise<void> {
  const { world, service } = site;
  const { pods } = service;
  const spreadMs = world.dice.pick([1, 300, 10_000]);
  // A member that has just died may still hold a lease.
  // Two replicas keep a third voter until a successor arrives (ADR 17).
  const kept = pods.length === 2 ? 1 : 0;
  const dead = (): number => (service.leader?.replica?.server.state.membership.size ?? Infinity) - pods.length;
  await site.until("a dead member is not removed", () => [0, kept].includes(dead()));
  if (dead() > 0) await world.sleep(LONG_MS);
  site.losesResponses = false;
  await Promise.all(pods.map((pod) => pod.terminate(world.dice.below(spreadMs))));
  site.losesResponses = true;
  const [stoppedMs, { isReleased }] = [world.now, site.record];
  for (const _ of pods) site.start();
  // Otherwise the last replica may have closed without a quorum.
  if (isReleased !== true && spreadMs === 1) world.violate("D24", "a clean stop has not released the lease");
  await site.until("no replica restores the backup", () => site.checks.claims > 0);
  if (world.now - stoppedMs < 25_000) world.count("restores within a released lease");
}

/** A replica and the bucket are down, so both modes pause. */
async function pauseWithLeases(site: BackedService): Promise<void> {
  const { world, service } = site;
  const dead = aFollower(site);
  if (!service.survivesLossOf([dead])) return;
  const holder = world.dice.pick(service.pods.filter((pod) => pod !== dead));
  const client = holder.replica?.client as EtcdClient;
  site.checks.forbidsClaim = "a quorum runs";
  await holder.run(async (container) => {
    const { id } = await client.leases.grant({ ttlSeconds: 5 });
    await client.put("online", "", { lease: id });
    await client.put("deadline", "", { ttlSeconds: 40 });
    const startedMs = world.now;
    site.outage = () => (world.now < startedMs + 50_000 ? "rejected" : undefined);
    world.scheduler.after(100, () => dead.kill("power-loss"));
    for (; world.now < startedMs + 55_000; await container.sleep(1000)) {
      const results = await Promise.allSettled([
        client.leases.keepAliveOnce(id, { timeoutMs: 900 }),
        client.get("online", { timeoutMs: 900 }),
      ]);
      if (world.now < startedMs + 15_000 && results.some(({ status }) => status === "rejected"))
        world.violate("D24", "a read or a keep-alive has failed while writes wait");
    }
    if ((await client.get("online")) === undefined) world.violate("D24", "a lease has expired during a pause");
    if ((await client.get("deadline")) !== undefined) world.violate("D24", "a pause has moved a deadline");
  });
  site.outage = () => undefined;
  dead.start();
}

/** A replica restarts without its mount, or on a copy of the record, and is cut off later. */
async function unshareRecord(site: BackedService): Promise<void> {
  const { world, service, bucket } = site;
  const [alone, own, stored] = [world.dice.pick(service.pods), `${RECORD}-local`, bucket.objects.get(RECORD)];
  site.checks.forbidsClaim = "the record is not shared";
  alone.kill("kill");
  if (stored !== undefined && world.dice.percent(50)) bucket.objects.set(own, stored);
  bucket.redirect = (life, path) => (path === RECORD && (life as Container).host === alone ? own : path);
  alone.start();
  await site.untilServing();
  await world.sleep(10_000);
  if ([RECORD, own].some((path) => /"inSync"|"failover":true/.test(Buffer.from(bucket.objects.get(path)?.bytes ?? "").toString())))
    world.violate("D25", "a record that is not shared says that failover is active");
  alone.partition = 1;
  await world.sleep(50_000);
  alone.kill("kill");
  alone.partition = 0;
  bucket.redirect = undefined;
  bucket.objects.delete(own);
  alone.start();
}
