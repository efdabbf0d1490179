/**
 * Decides which replicas are members, and at which addresses. Like decide.ts, it keeps no state.
 *
 * Invariant: a claim to an address takes nothing from a member that the leader reaches. An absent
 * member loses only the address, because it may return at another one.
 */
import { hexId } from "../../../base/ids.ts";
import { isPlaceholder } from "../../../server/member/peers.ts";
import { MEMBERS_MAX } from "../protocol.ts";
import { describe, type Observation, type ObservedMember, type Policy, type Step, sharesUrl } from "./observation.ts";

export function nextRosterStep(observation: Observation, policy: Policy): Step | undefined {
  return followAddresses(observation) ?? removeGone(observation, policy) ?? addApplicant(observation);
}

function followAddresses({ members }: Observation): Step | undefined {
  for (const member of members) {
    const peerUrls = member.movedTo;
    if (peerUrls === undefined) continue;
    const holder = members.find((one) => one !== member && sharesUrl(one, { peerUrls }));
    if (holder === undefined) return { kind: "update", member, peerUrls, reason: "it runs there now" };
    // Members that have swapped their addresses would otherwise wait for each other.
    const hasMoved = holder.movedTo !== undefined && !sharesUrl({ peerUrls: holder.movedTo }, { peerUrls });
    if (hasMoved || holder.presence === "absent") return displacement(holder, describe(member));
  }
  return undefined;
}

function removeGone({ members, canDemote }: Observation, policy: Policy): Step | undefined {
  const leaving = members.find(({ isLearner, intent }) => isLearner && intent === "leave");
  if (leaving !== undefined) return { kind: "remove", member: leaving, reason: "it is leaving" };
  const absent = members.filter(({ presence }) => presence === "absent").sort((a, b) => b.deadMs - a.deadMs);
  const displaced = absent.find(
    ({ isLearner, peerUrls, deadMs }) => (isLearner || !canDemote) && peerUrls.every(isPlaceholder) && deadMs >= policy.stableAfterMs,
  );
  if (displaced !== undefined) return { kind: "remove", member: displaced, reason: "it has lost its address and has not returned" };
  const longest = members.length < MEMBERS_MAX ? undefined : absent.find(({ isLearner }) => isLearner);
  return longest && { kind: "remove", member: longest, reason: `it is unreachable, and the cluster has ${MEMBERS_MAX} members` };
}

function addApplicant({ members, applicants }: Observation): Step | undefined {
  for (const applicant of applicants.filter(({ isReplica }) => isReplica)) {
    const holder = members.find((member) => sharesUrl(member, applicant));
    if (holder?.presence === "absent") return displacement(holder, applicant.name);
    if (holder === undefined && members.length < MEMBERS_MAX)
      return { kind: "add-standby", member: applicant, reason: "it requested to join" };
  }
  return undefined;
}

function displacement(member: ObservedMember, by: string): Step {
  return { kind: "update", member, peerUrls: [`http://moved-${hexId(member.id)}.invalid:2380`], reason: `${by} has its address` };
}
