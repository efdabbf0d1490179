/**
 * The invariants of decide.ts and votes.ts that a leader asserts before it acts. They compare a
 * decision with the observation that it was made on, so they hold whatever the members have
 * reported. They share no code with the decisions.
 */
import { assert } from "../../base/assert.ts";
import type { Observation, ObservedMember, Policy, Step } from "../joining/leader/observation.ts";

type Members = readonly ObservedMember[];

const isUp = ({ presence }: ObservedMember): boolean => presence === "up";
const isMajority = (voters: Members, counts: (voter: ObservedMember) => boolean): boolean =>
  2 * voters.filter(counts).length > voters.length;

export function assertSafeStep(step: Step, observation: Observation, policy: Policy): void {
  const { leader, members, applicants } = observation;
  const voters = members.filter(({ isLearner }) => !isLearner);
  const facts = { step: step.kind, member: step.member.name, voters: voters.length };
  const hasReplicas = members.some(({ isDemoted }) => isDemoted) || [...members, ...applicants].some(({ isReplica }) => isReplica);
  assert(isMajority(voters, hasReplicas ? isUp : ({ workingMs }) => workingMs > 0), "autopilot acts without a working quorum", facts);
  if (step.kind === "add-standby" || step.kind === "update") return;

  const { member } = step;
  const others = voters.filter(({ id }) => id !== member.id);
  const isDead = member.deadMs >= policy.deadAfterMs;
  if (step.kind === "promote") {
    // Only a replica that is up may raise the quorum size, because it stops only with consent.
    assert(voters.length % 2 === 0 || (hasReplicas && isUp(member)), "a promotion raises the quorum size", facts);
  } else if (step.kind === "transfer-leadership") {
    const own = members.find(({ id }) => id === leader);
    const isPreferred = (member.priority ?? 0) > (own?.priority ?? 0);
    assert(isPreferred || own?.intent !== undefined, "a leader that is not closing transfers without a higher priority", facts);
  } else if (hasReplicas) {
    assert(isMajority(others, isUp) || (step.kind === "remove" && isDead), "the voters that are up are no quorum after a step", facts);
  } else {
    assert(step.kind === "remove" && isDead, "autopilot gives up a member before its threshold", facts);
    const hasSuccessor = voters.length % 2 === 1 && members.length + applicants.length > voters.length;
    const mayShrink = policy.minVoters > 0 && others.length >= policy.minVoters;
    assert(member.isLearner || hasSuccessor || mayShrink, "autopilot shrinks the cluster", facts);
  }
}

/** For the leader's first consent to that member's stop. */
export function assertSafeConsent(member: ObservedMember, { members, canDemote }: Observation): void {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const facts = { member: member.name, voters: voters.length };
  const returns = members.some((one) => one !== member && one.intent === "close");
  assert(member.intent !== "leave" || !returns, "a member may leave with its vote while another will return", facts);
  // Among etcd members no vote is handed over, and replicas with lasting disks accept a pause.
  if (member.isLearner || !canDemote || members.some(({ keepsVoters }) => keepsVoters === true)) return;
  const allClose = voters.every((one) => !isUp(one) || one.intent !== undefined);
  assert(allClose || isMajority(voters, (one) => one !== member && isUp(one)), "a consent to stop ends the quorum", facts);
}
