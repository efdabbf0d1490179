/** Disasters that draw several faults together, and are judged by what the settings promise. */
import type { BackedService, Outage } from "../backed-service.ts";
import type { Pod } from "../pod.ts";
import { DEATHS } from "./faults.ts";

/** A restore after the loss of all replicas takes less, even with dead addresses. */
const RESTORE_MS = 60_000;
/** A deploy stalls if a new pod is not ready by then. */
const READY_MS = 20_000;
/** Outlasts the lease and the promises. */
const FAULT_MS = 35_000;

/** D26. The replicas that will be lost may first lose their peers, their bucket or both. */
export async function loseAfterStall(site: BackedService): Promise<void> {
  const { world, service } = site;
  const { dice } = world;
  const { pods } = service;
  const survivors = dice.shuffled(pods).slice(0, dice.pick([0, 1, 1, 1, 1, dice.below(pods.length)]));
  const lost = pods.filter((pod) => !survivors.includes(pod));
  const outage = dice.pick([undefined, undefined, undefined, "rejected", "hung"] as const);
  for (const pod of survivors) pod.partition = 1;
  site.outage = (host) => (lost.includes(host as Pod) ? outage : undefined);
  await world.sleep(dice.pick([0, 4000, 4000, 12_000]));
  for (const pod of lost) pod.delete(dice.pick(DEATHS));
  for (const pod of survivors) pod.partition = 0;
  for (const _ of lost) site.start();

  const hasQuorum = survivors.length > 0 && service.survivesLossOf([]);
  const hasListed = survivors.some((pod) => site.isListed(pod));
  const mayOthersServe = !site.pausesWithoutBucket && !hasListed && 2 * lost.length <= pods.length;
  const needsOperator = !hasQuorum && (!site.hasFailover || (survivors.length > 0 && mayOthersServe));
  const endMs = world.now + RESTORE_MS;
  await site.until(
    "time stands still",
    () => world.now > endMs || (service.leader !== undefined && service.pods.every((pod) => pod.isReady)),
  );
  const loss = service.leader?.replica?.server.state.lastRecovery?.loss;
  if (service.leader !== undefined && site.checks.claims > 0 && !hasListed && loss !== "unknown")
    world.violate("D23", `a recovery without an in-sync replica reports its loss as ${loss}`);
  if (service.leader !== undefined) return;
  if (needsOperator) return site.recover();
  const states = service.pods.map((pod) => pod.describe());
  world.violate("D26", [`losing ${lost.length} of ${pods.length} replicas is worse than losing all`, ...states].join("\n  "));
}

/** A late deploy begins so long before the lease ends, which is less than a bucket request's timeout. */
const LEASE_LEFT_MS = 3000;

/** D27. The bucket is down, or rejects the new pods' key. With failover, the deploy may stall. */
export async function deployWithoutBucket(site: BackedService): Promise<void> {
  const { world, service } = site;
  const { dice } = world;
  const fault = site.pausesWithoutBucket ? "denied" : dice.pick<Outage>(["denied", "rejected", "hung"]);
  const isLate = fault === "hung" && dice.percent(60);
  // Two replicas have no quorum while one restarts.
  const restarts = service.pods.length > 2 && (service.hasStableNames || isLate || dice.percent(25));
  if (service.hasStableNames && !restarts) return;
  const circumstance = `a deploy ${restarts ? "restarts" : "replaces"} the pods, and their requests to the bucket are ${fault}`;
  const { nonce } = site.record;
  if (isLate) await site.until("no heartbeat is written", () => site.record.nonce !== nonce);
  const old = new Set(service.pods);
  site.checks.forbidsClaim = "every replica stops gracefully";
  site.outage = (host) => (fault === "denied" && old.has(host as Pod) ? undefined : fault);
  await world.sleep(isLate ? Math.max(0, (site.record.leaseMs ?? 0) - LEASE_LEFT_MS) : dice.pick([0, 3000, 20_000]));

  let unfinished: { readonly fresh: Pod; readonly replaced: Pod } | undefined;
  for (const pod of dice.shuffled(service.pods)) {
    if (restarts) await pod.stop();
    if (restarts) old.delete(pod);
    const [fresh, endMs] = [restarts ? pod.start() : site.start(), world.now + READY_MS];
    await site.until("time stands still", () => fresh.isReady || world.now > endMs);
    if (!fresh.isReady) {
      if (!site.hasFailover) world.violate("D27", `${fresh.describe()}, while ${circumstance}`);
      world.count("deploys that stalled without the bucket");
      unfinished = { fresh, replaced: pod };
      break;
    }
    if (!restarts) await pod.terminate(dice.below(1000));
  }
  const serving = service.pods.filter((pod) => pod !== unfinished?.fresh);
  // A pause that is shorter than a write's timeout shows only in the readiness.
  for (const endMs = world.now + LEASE_LEFT_MS; isLate && !site.hasFailover && world.now < endMs; await world.sleep(100)) {
    const closed = serving.find((pod) => !pod.isReady);
    if (closed !== undefined) world.violate("D27", `${closed.describe()}, after ${circumstance}`);
  }
  await site.expectService(FAULT_MS, circumstance, serving, "D27");
  site.outage = () => undefined;
  await site.untilServing();
  if (!restarts) await unfinished?.replaced.terminate(0);
}
