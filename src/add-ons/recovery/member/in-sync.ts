/**
 * Renews a member's permit to acknowledge writes, which bounds the loss of a failover. The leader
 * derives it from the in-sync replicas' progress, and a follower requests it from the leader.
 *
 * Four times a second, the leader notes the time and then confirms its commit index. When all
 * awaited replicas have that index, they have every write that was acknowledged before that time.
 * Followers copy the age of the latest such time. Each member proposes and acknowledges a client's
 * write only while that age is below 3 s.
 */
import { pause } from "../../../base/async/waiting.ts";
import { hexId } from "../../../base/ids.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import { type RecoveryContext, reasonOf } from "../replica/context.ts";
import type { Heartbeat } from "./heartbeat.ts";
import { InSyncLeader, ROUND_MS } from "./in-sync-leader.ts";

const POLL_MS = 500;
/** A follower whose permit is older polls more often, so that it learns of a removal in time. */
const HURRY_AFTER_MS = 1250;
const HURRIED_POLL_MS = 100;

/** Runs until the context's signal is aborted. */
export async function keepInSync(context: RecoveryContext, member: ServingMember, heartbeat: Heartbeat): Promise<void> {
  const { driver } = member.consensus;
  const { clock, logger } = member.deps;
  const { reports, permit } = heartbeat;
  let leader: InSyncLeader | undefined;
  reports.listen(({ promises }, since, from) => promises === true && leader?.onPromise(from, since));
  while (heartbeat.failsOver && context.local.successor === undefined) {
    let pauseMs = POLL_MS;
    if (leader?.term !== driver.term) leader = undefined;
    if (driver.isLeader && member.state.storesInSync) {
      leader ??= new InSyncLeader(context, member, heartbeat);
      await leader.round().catch((error: unknown) => logger.debug({ error: reasonOf(error) }, "failed to check the in-sync replicas"));
      pauseMs = ROUND_MS;
    } else if ((member.state.inSync ?? heartbeat.lease.beat?.inSync) !== undefined) {
      void reports.request([driver.leader]);
      if (!permit.synced.isWithin(HURRY_AFTER_MS)) pauseMs = HURRIED_POLL_MS;
    }
    permit.wake();
    await pause(clock, pauseMs, context.signal);
  }
}

/** On the leader: why writes wait. */
export function stallOf({ consensus, state }: ServingMember, { permit, problem, failsOver }: Heartbeat): string | undefined {
  const { listed, awaited = [] } = state.inSync ?? {};
  const lagging = awaited.filter((id) => listed?.includes(id) !== true);
  if (!failsOver || !consensus.driver.isLeader || permit.mayWrite || lagging.length === 0) return undefined;
  const names = lagging.map((id) => state.membership.list().find((one) => hexId(one.id) === id)?.name ?? id);
  return `the cluster record still lists ${names.join(", ")} as in sync (${problem ?? "the bucket has not responded yet"})`;
}
