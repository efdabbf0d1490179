/**
 * Decides which replicas vote, and when a closing one may stop. Like decide.ts, it keeps no state.
 * The reasons are in docs/internals/adr/0017-joining.md.
 *
 * Invariant: the voters that are up are a quorum after every step and every consent, unless all
 * replicas are closing.
 *
 * With lasting disks, a consent may end the quorum until the replica returns. Instead, only leaving
 * lowers an odd number of voters: a vote moves by a promotion first, and a demotion then.
 *
 * Invariant: a voter that leaves for good gets no consent while a member is known to return.
 *
 * Invariant: the leader gives itself no consent while most voters are unreachable, unless they were
 * closing.
 *
 * A replica is up if it has caught up, has reported to the leader in the leader's term, and has not
 * been allowed to stop. It accepts a consent only in the term in which it was given, and reports
 * from then on that it is stopping. A leader therefore never counts on a replica that an earlier
 * leader has released. The leader gives no consent while a change is under way.
 *
 * A member without a connection may still be serving. A new leader, for example, may still be
 * dialling its former address. The leader therefore concludes that all replicas are closing only
 * when each such member has reported so, or has been unreachable for two rounds. That can delay a
 * full stop by three election timeouts. With lasting disks, this applies only to a learner
 * that it could promote.
 *
 * Unreachable voters may have another leader, so this leader must not end the cluster's lease.
 * Unless they reconnect, it steps down and closes without consent, and a restore waits for the
 * lease. A voter that closed may have restarted behind a partition. The leader cannot know that,
 * and ends the lease unless failover is on. The majority's next heartbeat renews it.
 *
 * A closing voter's successor is promoted first, but an absent voter is demoted first. A new
 * replica is ready only when the leader has no vote left for it. One replica with a lasting disk is
 * enough for the voters to be kept, so the result does not depend on which replica leads.
 */
import { describe, keepsVoters, type Observation, type ObservedMember, type Policy, type Step, takesVotes } from "./observation.ts";

/** Fewer voters tolerate no failure, so a cluster shrinks further only to keep its quorum. */
const VOTERS_MIN = 3;
const MAY_RECONNECT = "a member that is not connected may still be running";

const isUp = ({ presence }: ObservedMember): boolean => presence === "up";
const stays = (member: ObservedMember): boolean => isUp(member) && member.intent === undefined;
const isLeaving = (member: ObservedMember): boolean => isUp(member) && member.intent === "leave";

export function hasQuorum(members: readonly ObservedMember[]): boolean {
  const voters = members.filter(({ isLearner }) => !isLearner);
  return 2 * voters.filter(isUp).length > voters.length;
}

/** A next leader that is no replica may let the other replicas stop unchecked, so they go first. */
function mustLead(member: ObservedMember, { leader, members }: Observation): boolean {
  const others = members.filter((one) => one !== member && !one.isLearner && !one.isHealing && (isUp(one) || one.presence === "pending"));
  return member.id === leader && others.some(({ isReplica }) => !isReplica) && others.some((one) => one.isReplica || !isUp(one));
}

/** No member and no applicant can take a vote and keep running. */
function isFullStop({ members, applicants }: Observation): boolean {
  const mayVote = (one: ObservedMember): boolean => one.presence === "pending" || (isUp(one) && (!one.isLearner || takesVotes(one)));
  return !members.some((one) => one.intent === undefined && mayVote(one)) && !applicants.some(({ isReplica }) => isReplica);
}

/**
 * Whether a member without a connection could keep the cluster serving. It may be running: a
 * connection can break, and a new leader may not have one yet.
 */
function hasLostSuccessor(observation: Observation): boolean {
  const lost = observation.members.filter(({ presence, intent }) => presence === "lost" && intent === undefined);
  // If the voters cannot shrink, only a promotion helps, and that needs a quorum.
  return keepsVoters(observation) ? lost.some(({ isLearner }) => isLearner) && hasQuorum(observation.members) : lost.length > 0;
}

/** Whether most voters are unreachable, and not known to have stopped. */
function isCutOff({ members }: Observation): boolean {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const unreachable = voters.filter(({ presence, intent }) => presence === "lost" || (presence === "absent" && intent === undefined));
  return 2 * unreachable.length > voters.length;
}

/** In a full stop, the members that will return count as staying until the others have left. */
function leavingFirst(observation: Observation): Observation {
  if (!observation.members.some(isLeaving) || !isFullStop(observation)) return observation;
  const members = observation.members.map((one) => (isUp(one) && one.intent === "close" ? { ...one, intent: undefined } : one));
  return { ...observation, members };
}

export function nextVote(observed: Observation, policy: Policy): Step | undefined {
  const observation = leavingFirst(observed);
  const { leader, members, canDemote } = observation;
  const voters = members.filter(({ isLearner }) => !isLearner);
  const spares = members.filter((one) => one.isLearner && takesVotes(one) && one.isReady && stays(one)).sort(byPreference);
  const [spare] = spares;
  if (!hasQuorum(members) || (spare === undefined && !voters.some(stays))) return undefined;
  const up = voters.filter(isUp).length;
  const isEven = voters.length % 2 === 0;
  const keeps = keepsVoters(observation);
  const hasSurplus = voters.length > Math.max(VOTERS_MIN, policy.minVoters) && (isEven || !keeps);
  const closing = voters.filter((one) => isUp(one) && !stays(one));
  const mayShrink = closing.filter(({ intent }) => intent === "leave" || !keeps);
  const mustShrink = 2 * (up - 1) <= voters.length && mayShrink.some(({ isOverdue }) => isOverdue);
  // A leader that is stopping leaves its own vote to the next one.
  const absent = voters.find(({ id, presence, isHealing }) => id !== leader && (presence === "absent" || isHealing));
  const demotion = (member: ObservedMember | undefined, reason: string): Step | undefined => {
    if (member === undefined || mustLead(member, observation) || !hasQuorum(voters.filter((one) => one !== member))) return undefined;
    if (canDemote) return { kind: "demote", member, reason };
    return member.intent === "leave" ? { kind: "remove", member, reason } : undefined;
  };

  function releaseAbsent(): Step | undefined {
    if (mustShrink) return demotion(absent ?? voters.find((one) => !isUp(one)), "it is unavailable, and another voter is closing");
    if (spare !== undefined && !keeps) return demotion(absent, `it is unavailable, and ${describe(spare)} can take its vote`);
    return hasSurplus ? demotion(absent, `it is unavailable, and ${voters.length - 1} voters remain`) : undefined;
  }

  function promote(): Step | undefined {
    if (spare === undefined || voters.length > policy.maxVoters) return undefined;
    if (!isEven && up < voters.length) {
      // The quorum grows, and would not hold if the spare had just died. A demotion first is safer.
      const giver = keeps && canDemote ? absent : undefined;
      return giver && { kind: "promote", member: spare, reason: `it takes the vote of ${describe(giver)}, which is unavailable` };
    }
    if (isEven && hasSurplus && canDemote && closing.length > 0) return undefined;
    const grows = isEven || voters.length === 1 || (spares.length > 1 && voters.length < policy.maxVoters);
    if (grows) return { kind: "promote", member: spare, reason: `the cluster has ${voters.length} of up to ${policy.maxVoters} voters` };
    // Any other member stops without notice.
    const giver = closing[0] ?? (spare.isReplica ? voters.find(({ isReplica }) => !isReplica) : undefined);
    return giver === undefined || !canDemote
      ? undefined
      : { kind: "promote", member: spare, reason: `it takes the vote of ${describe(giver)}` };
  }

  function releaseClosing(): Step | undefined {
    const [successor] = voters.filter((one) => one.isReplica && stays(one)).sort(byPreference);
    if (successor !== undefined && closing.some(({ id }) => id === leader)) {
      return { kind: "transfer-leadership", member: successor, reason: "this member is closing" };
    }
    // A leader that is no replica may not return the vote, so the last replica keeps one that counts.
    const givesUp = (mustShrink && !keeps) || (hasSurplus && (isEven || successor !== undefined));
    const leaderLast = [...closing].sort((a, b) => Number(a.id === leader) - Number(b.id === leader));
    return demotion(
      leaderLast.find(({ intent }) => givesUp || intent === "leave"),
      "it is closing",
    );
  }

  function trim(): Step | undefined {
    const last = voters
      .filter(({ id }) => id !== leader)
      .sort(byPreference)
      .pop();
    if (up < voters.length || last === undefined) return undefined;
    if (voters.length > policy.maxVoters) return demotion(last, `the cluster has more than ${policy.maxVoters} voters`);
    return isEven && hasSurplus && !last.isReplica ? demotion(last, "it cannot hand its vote over, and a replica has taken it") : undefined;
  }

  return releaseAbsent() ?? promote() ?? releaseClosing() ?? trim();
}

/**
 * Why a closing member must keep running, or undefined if it may stop. No change of the voters may
 * be under way.
 */
export function whyNeeded(member: ObservedMember, observation: Observation, policy: Policy): string | undefined {
  const { leader, members, applicants, canDemote } = observation;
  const others = members.filter((one) => one !== member);
  // It would count as the last replica, and record that the cluster has stopped.
  if (member.id === leader && isCutOff(observation)) return "most voters are unreachable, and may have another leader";
  if (isFullStop(observation)) {
    const returns = ({ intent }: ObservedMember): boolean => intent === "close" || (intent === undefined && keepsVoters(observation));
    if (member.intent === "leave" && others.some(returns)) return "a member that will return has to take this member's vote first";
    if (member.intent === "close" && others.some(isLeaving)) return "the members that leave for good go first";
    if (hasLostSuccessor(observation)) return MAY_RECONNECT;
    // The whole cluster stops, and its voters stay as they are.
    const isLast = member.id !== leader || !others.some((one) => isUp(one) && !stays(one));
    return isLast ? undefined : "the other replicas are closing too";
  }
  if (member.intent === "leave") return "the leader has not removed this member yet";
  if (member.isLearner || !canDemote) return undefined;
  if (nextVote(observation, policy) !== undefined) return "the leader is moving the votes";
  if (mustLead(member, observation)) return "the other replicas hand their votes over first";
  // A replica that has only just reported to a new leader, or is about to, may take the vote.
  if (!member.isOverdue && others.some(({ presence }) => presence === "pending")) return "the leader is checking the other members";
  if (hasQuorum([...others, { ...member, presence: "absent" }])) return undefined;
  if (hasLostSuccessor(observation)) return MAY_RECONNECT;
  // The quorum returns with this member. Waiting helps only if another member is about to count.
  const isComing = (one: ObservedMember): boolean => one.presence === "pending" || (one.isLearner && takesVotes(one) && stays(one));
  const mayWait = others.some((one) => isComing(one) || isLeaving(one)) || applicants.some(({ isReplica }) => isReplica);
  return keepsVoters(observation) && member.isOverdue && !mayWait ? undefined : "no other replica is ready to take this member's vote";
}

/**
 * Whether the member's stop takes the quorum from a replica that is not closing yet, after another
 * voter has stopped. A rolling deploy never gets there, not even one of two replicas.
 */
export function endsQuorumAfterAnother(member: ObservedMember, observation: Observation): boolean {
  const { members } = observation;
  const afterwards = members.map((one): ObservedMember => (one === member ? { ...one, presence: "absent" } : one));
  const isSecond = members.some((one) => !one.isLearner && !isUp(one));
  return isSecond && !isFullStop(observation) && hasQuorum(members) && !hasQuorum(afterwards);
}

/** Why a learner should not serve yet, or undefined if the leader has no vote for it. */
export function whyUnsettled(member: ObservedMember, observation: Observation, policy: Policy): string | undefined {
  if (!member.isReady) return "this member has not caught up with the leader yet";
  const lost = observation.members.find(({ isLearner, presence }) => !isLearner && presence === "lost");
  if (lost !== undefined) return `this member may have to take the vote of ${describe(lost)}, which is not connected`;
  // A new leader takes no step until the voters have reported.
  const isUnchecked = (one: ObservedMember): boolean => !one.isLearner && one.presence === "pending" && !one.isHealing && !one.isReplica;
  if (observation.members.some(isUnchecked)) return "the leader is checking the other members";
  return nextVote(observation, policy) === undefined ? undefined : "the leader is moving the votes";
}

/** Replicas first. Among equals the newest, because a deploy stops it last. */
function byPreference(a: ObservedMember, b: ObservedMember): number {
  return (
    Number(b.isReplica) - Number(a.isReplica) ||
    Number(b.isReady) - Number(a.isReady) ||
    (b.priority ?? 0) - (a.priority ?? 0) ||
    Number(a.isCoolingDown) - Number(b.isCoolingDown) ||
    a.workingMs - b.workingMs
  );
}
