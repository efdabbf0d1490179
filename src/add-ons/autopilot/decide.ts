/**
 * Chooses autopilot's next step from what the leader has observed. It keeps no state, so a new
 * leader continues a replacement that an earlier one began. The reasons are in
 * docs/internals/adr/0015-autopilot.md.
 *
 * The steps for replicas come first (votes.ts, roster.ts). Invariants of the others:
 * - No step raises the quorum size or removes a working voter. A majority of 2k voters is k + 1,
 *   and so is a majority of 2k + 1. After a promotion, every former quorum is therefore still one,
 *   even if the standby has just died unnoticed.
 * - A step fits the configuration that it is applied to. The decision is made again at every
 *   attempt to append, and a former leader never forwards it.
 * - Without a quorum of working voters there is no step, because the entry could commit much later,
 *   when its reason is gone.
 * - Without `--autopilot-min-voters`, a voter is removed only from an odd number, and only when its
 *   successor is present.
 * - A removal needs one uninterrupted outage as long as the threshold, observed by one leader. The
 *   leader counts rounds instead of reading its clock, so its own pauses do not count.
 * - Leadership goes only to a strictly higher priority with a healthy disk, so transfers form no
 *   cycle. The transfer for a slow disk always wins.
 *
 * The steps, in the order of preference:
 * 1. Promote a ready standby if the number of voters is even.
 * 2. Remove a dead voter if it can be replaced, or if more than `--autopilot-min-voters` voters
 *    exist.
 * 3. Add a waiting process as a learner, or remove a dead learner that is in its way.
 * 4. Transfer leadership to a voter with a higher priority.
 *
 * Limits:
 * - A dead voter might have returned. If the standby fails between the two steps, the two remaining
 *   voters must wait for a standby, and the returning voter first waits for the failed one's
 *   removal.
 * - Leader changes that are more frequent than the threshold delay a replacement.
 * - A member that responds but never finishes healing is not replaced.
 * - A voter that only the leader cannot reach is replaced.
 * - A member whose history is unknown, as in a cluster that etcd founded, is admitted on the other
 *   checks alone. Its former data is never deleted.
 */
import type { MemberId } from "../../base/ids.ts";
import { formatDurationMs } from "../../base/text/go-duration.ts";
import {
  describe,
  keepsVoters,
  type Observation,
  type ObservedMember,
  type Policy,
  type Step,
  sharesUrl,
  takesVotes,
} from "../joining/leader/observation.ts";
import { nextRosterStep } from "../joining/leader/roster.ts";
import { hasQuorum, nextVote } from "../joining/leader/votes.ts";

export function decide(observation: Observation, policy: Policy): Step | undefined {
  const { leader, members, applicants } = observation;
  if (!members.some(({ id, isLearner }) => id === leader && !isLearner)) return undefined;
  const standbys = applicants.filter(({ isReplica }) => !isReplica);
  if (hasReplicas(observation)) {
    if (!hasQuorum(members)) return undefined;
    const step = nextVote(observation, policy) ?? nextRosterStep(observation, policy);
    // The other rules do not know that a member is closing.
    if (step !== undefined || members.some(({ intent, workingMs }) => intent !== undefined && workingMs > 0)) return step;
  }
  return policy.autopilot ? maintain({ ...observation, applicants: standbys }, policy) : undefined;
}

export function hasReplicas({ members, applicants }: Observation): boolean {
  return members.some(takesVotes) || applicants.some(({ isReplica }) => isReplica);
}

function maintain(observation: Observation, policy: Policy): Step | undefined {
  const voters = observation.members.filter((member) => !member.isLearner);
  const quorum = Math.floor(voters.length / 2) + 1;
  const workingFor = (ms: number): number => voters.filter(({ workingMs }) => workingMs >= ms).length;
  if (workingFor(1) < quorum) return undefined;

  const standby = best(observation.members.filter((member) => isReadyStandby(member, policy)));
  if (standby !== undefined && voters.length % 2 === 0) {
    return { kind: "promote", member: standby, reason: `${voters.length + 1} voters tolerate one more failure than ${voters.length}` };
  }
  const isStable = workingFor(policy.stableAfterMs) >= quorum;
  return (
    (isStable ? removeDeadVoter(observation, voters, standby, policy) : undefined) ??
    manageLearners(observation, policy) ??
    (isStable ? followPriority(observation.leader, voters, policy) : undefined)
  );
}

function removeDeadVoter(
  observation: Observation,
  voters: readonly ObservedMember[],
  standby: ObservedMember | undefined,
  policy: Policy,
): Step | undefined {
  const { members, applicants } = observation;
  const dead = voters.filter((member) => isDead(member, policy)).sort((a, b) => b.deadMs - a.deadMs);
  const [longest] = dead;
  if (longest === undefined) return undefined;
  if (standby !== undefined) return removal(longest, `the standby ${describe(standby)} is ready to replace it`);
  const succeeded = dead.find((member) => applicants.some((applicant) => sharesUrl(applicant, member)));
  // From an even number, the successor would stay a standby and the cluster would shrink for good.
  if (succeeded !== undefined && voters.length % 2 === 1 && members.length - voters.length < policy.maxLearners) {
    return removal(succeeded, "a member without data is waiting at its peer URL");
  }
  if (policy.impliesMinVoters === true && keepsVoters(observation)) return undefined;
  if (policy.minVoters > 0 && voters.length > policy.minVoters) return removal(longest, `${voters.length - 1} voters remain`);
  return undefined;
}

function manageLearners({ members, applicants }: Observation, policy: Policy): Step | undefined {
  const learners = members.filter((member) => member.isLearner && !takesVotes(member));
  const dead = members.filter((member) => member.isLearner && isDead(member, policy));
  for (const applicant of applicants) {
    const holder = members.find((member) => sharesUrl(applicant, member));
    if (holder === undefined && learners.length < policy.maxLearners) {
      return { kind: "add-standby", member: applicant, reason: "it requested to join" };
    }
    const obstacle = holder?.isLearner === true ? dead.find((member) => member === holder) : dead[0];
    const needsPlace = holder?.isLearner === true || learners.length >= policy.maxLearners;
    if (obstacle !== undefined && needsPlace) return removal(obstacle, `${applicant.name} is waiting for its place`);
  }
  // As a member, it needs no new copy of the store, and the record keeps it from failing over.
  if (policy.keepsPair === true && members.length === 2 && dead[0]?.isDemoted === true) return undefined;
  return dead[0] !== undefined && policy.minVoters > 0 ? removal(dead[0], "it is a learner") : undefined;
}

function followPriority(leader: MemberId, voters: readonly ObservedMember[], policy: Policy): Step | undefined {
  const own = voters.find(({ id }) => id === leader)?.priority ?? 0;
  const isPreferred = ({ priority }: ObservedMember): boolean => priority !== undefined && priority > own;
  const member = best(voters.filter((one) => isPreferred(one) && one.readyMs >= policy.stableAfterMs && !one.isCoolingDown));
  if (member === undefined) return undefined;
  return { kind: "transfer-leadership", member, reason: `its leader priority is ${member.priority}, and this member's is ${own}` };
}

function isDead({ deadMs }: ObservedMember, policy: Policy): boolean {
  return deadMs >= policy.deadAfterMs;
}

function isReadyStandby(member: ObservedMember, policy: Policy): boolean {
  return member.isLearner && !takesVotes(member) && member.runsAutopilot && member.workingMs >= policy.stableAfterMs && member.readyMs > 0;
}

function removal(member: ObservedMember, why: string): Step {
  return { kind: "remove", member, reason: `it has been unreachable or stalled for ${formatDurationMs(member.deadMs)}, and ${why}` };
}

/** The first member with the highest priority. */
function best(members: readonly ObservedMember[]): ObservedMember | undefined {
  return [...members].sort((a, b) => (b.priority ?? 0) - (a.priority ?? 0))[0];
}
