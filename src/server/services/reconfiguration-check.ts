/**
 * Decides whether the cluster can afford a membership change.
 *
 * With `--strict-reconfig-check` the rules are etcd's: the voters that have started, and those that
 * are healthy, must be a quorum of the new configuration. A voter whose disk hangs stays connected
 * but acknowledges no entry, so it is not healthy.
 *
 * One rule applies without the flag too: the voters that are not healing must be a quorum of the
 * new configuration. A healing member does not vote, and needs a quorum of the others to finish
 * (docs/internals/adr/0004-healing.md). A configuration that depends on it may never elect a leader
 * again.
 *
 * A silent voter may be healing. If the voters that respond would be no quorum after a removal, the
 * member repeats the check once it has reached a quorum. With `--strict-reconfig-check` it rejects
 * the removal if they are still too few.
 */
import * as api from "../../api/index.ts";
import type { MemberRecord } from "../../api/member-change.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { signalOf } from "../../base/async/abort-listeners.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import { CallDeadline } from "../calls/call-deadline.ts";
import type { CallContext } from "../calls/services.contract.ts";
import { isHungDisk } from "../consensus/disk-watchdog.ts";
import type { ServiceCore } from "./core.ts";

export type ReconfigurationCore = Pick<
  ServiceCore,
  "config" | "clock" | "memberId" | "state" | "requestPeer" | "activeSince" | "diskProblem"
>;

/** How long a peer must have been connected to count as healthy. */
const HEALTH_MS = 5000;
/** How long a connected peer may take to report its status. */
const PROBE_MS = 2000;

/** A `reconnected` member votes, but has not been connected for long enough to count as healthy. */
type Condition = "healthy" | "reconnected" | "healing" | "hung" | "unavailable";

/** @throws not-enough-started-members, unhealthy-cluster */
export async function checkAdd(core: ReconfigurationCore, isLearner: boolean, context: CallContext): Promise<void> {
  if (!core.config.strictReconfigCheck) return;
  const voters = core.state.membership.voters();
  const started = voters.filter(isStarted).length;
  const needed = quorum(voters.length + 1);
  const isSingleNode = voters.length === 1 && started === 1;
  if (!isLearner && !isSingleNode && started < needed) throw rpcError("not-enough-started-members");
  if (voters.length <= 1) return;
  const conditions = await probeAll(core, voters, context);
  // A learner does not change the quorum, and may be the replacement for the hung voter.
  if (count(conditions, "healthy") + (isLearner ? count(conditions, "hung") : 0) < needed) throw rpcError("unhealthy-cluster");
}

/**
 * Resolves to false if too few of the remaining voters responded to form a quorum. A silent voter
 * may be healing, so the check is then inconclusive.
 *
 * @throws not-enough-started-members, unhealthy-cluster
 */
export async function checkRemove(core: ReconfigurationCore, id: MemberId, context: CallContext): Promise<boolean> {
  const { membership } = core.state;
  // An unknown id is rejected when the change is applied. A learner may always leave.
  if (membership.get(id)?.isLearner !== false) return true;
  const remaining = membership.voters().filter((member) => member.id !== id);
  const needed = quorum(remaining.length);
  const { strictReconfigCheck } = core.config;
  if (strictReconfigCheck && remaining.filter(isStarted).length < needed) throw rpcError("not-enough-started-members");
  const conditions = await probeAll(core, remaining, context);
  if (dependsOnHealing(conditions)) throw rpcError("unhealthy-cluster");
  // Removing a member that is not connected takes nothing from the quorum.
  const isConnected = core.activeSince(id) !== undefined;
  if (strictReconfigCheck && isConnected && count(conditions, "healthy") < needed) throw rpcError("unhealthy-cluster");
  return count(conditions, "healthy") + count(conditions, "reconnected") >= needed;
}

/** @throws not-enough-started-members, learner-not-ready, unhealthy-cluster */
export async function checkPromote(core: ReconfigurationCore, learner: MemberRecord, context: CallContext): Promise<void> {
  const voters = core.state.membership.voters();
  const started = voters.filter(isStarted).length + 1;
  if (core.config.strictReconfigCheck && started < quorum(voters.length + 1)) throw rpcError("not-enough-started-members");
  // The promotion of a voter is rejected when the change is applied.
  if (!learner.isLearner) return;
  const conditions = await probeAll(core, [learner, ...voters], context);
  if (conditions[0] === "healing") throw rpcError("learner-not-ready");
  if (core.config.strictReconfigCheck && conditions[0] === "hung") throw rpcError("learner-not-ready");
  if (dependsOnHealing(conditions)) throw rpcError("unhealthy-cluster");
}

function dependsOnHealing(voters: readonly Condition[]): boolean {
  const healing = count(voters, "healing");
  return healing > 0 && voters.length - healing < quorum(voters.length);
}

function probeAll(core: ReconfigurationCore, members: readonly MemberRecord[], context: CallContext): Promise<readonly Condition[]> {
  return Promise.all(members.map(({ id }) => probe(core, id, context)));
}

/** An open connection does not show that a member votes, so the member is asked for its status. */
async function probe(core: ReconfigurationCore, id: MemberId, context: CallContext): Promise<Condition> {
  // This member would have rejected the call if it were healing.
  if (id === core.memberId) return isHungDisk(core.diskProblem) ? "hung" : "healthy";
  const since = core.activeSince(id);
  if (since === undefined) return "unavailable";
  const deadline = new CallDeadline(core.clock, PROBE_MS, signalOf(context));
  try {
    const { errors } = api.StatusResponse.decode(await core.requestPeer(id, "status", EMPTY_BYTES, deadline));
    if (errors.some(isHungDisk)) return "hung";
  } catch (error) {
    if (!EtcdError.is(error)) throw error;
    if (error.reason === "healing") return "healing";
    // An etcd member has no such request. It never heals either, so its connection is enough.
    if (error.reason !== "unserved-by-etcd") return "unavailable";
  } finally {
    deadline.done();
  }
  return core.clock.monotonicMs() - since >= HEALTH_MS ? "healthy" : "reconnected";
}

function count(conditions: readonly Condition[], wanted: Condition): number {
  return conditions.filter((condition) => condition === wanted).length;
}

function isStarted(member: MemberRecord): boolean {
  return member.name !== "";
}

function quorum(voters: number): number {
  return Math.floor(voters / 2) + 1;
}
