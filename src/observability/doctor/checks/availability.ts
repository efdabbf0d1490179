/** Checks of the quorum, the leader, and each member's part in replication. */

import type { DiagnosedMember } from "../../../api/diagnostics.contract.ts";
import { count, duration, plural } from "../../../base/text/amounts.ts";
import { adviceForOutage } from "../outages.ts";
import { isInOtherCluster } from "../split.ts";
import {
  type Check,
  finding,
  hasAutopilot,
  hexOf,
  isInCrashLoop,
  nameOf,
  namesOf,
  ownErrors,
  pairOf,
  SINGLE_VOTER,
  type Subject,
} from "../subject.ts";

/** A member that lags by more entries is not keeping up. */
const BEHIND_MAX = 5000;
/** In 15 minutes. A rolling restart of three members can cause three. */
const LEADER_CHANGES_MAX = 3;
/** A member with a full disk closes its peer port, so its peers cannot know that it runs. */
const START = "If it runs, check its log, its disk space and the network. Otherwise start it.";

const quorum: Check = ({ voters, quorum: needed, hasQuorum, leaderId, read }) => {
  if (!hasQuorum) {
    const down = voters.filter(({ isUp }) => !isUp);
    const summary = `Quorum is lost: ${voters.length - down.length} of ${voters.length} voting members can be reached, and ${needed} are needed. Absent: ${namesOf(down)}.`;
    const remedy = down.some(({ problem }) => adviceForOutage(problem) !== undefined)
      ? "Follow the advice for each member that does not serve."
      : "Start the members that are down, or repair the network to them.";
    const advice = `Writes and linearizable reads fail. ${remedy} If their data is gone, follow "Recovering from quorum loss" in the manual.`;
    return [finding("quorum", "critical", down, summary, advice)];
  }
  if (leaderId === undefined) {
    const advice = "Writes fail until an election succeeds. If this lasts, check that the members can reach each other's peer URLs.";
    return [finding("leader", "critical", [], "The cluster has no leader.", advice)];
  }
  if (read?.error === undefined) return [];
  const advice = "The leader cannot confirm its quorum, or the member cannot apply entries. Check the members' disks and logs.";
  return [finding("linearizable-read", "critical", [], `A linearizable read failed: ${read.error}.`, advice)];
};

const membersDown: Check = (cluster) =>
  cluster.members
    .filter((member) => !member.isUp && !isInOtherCluster(member, cluster))
    .map((member) => {
      const { name, id, problem, lastSeen } = member;
      const forOutage = adviceForOutage(problem);
      if (forOutage !== undefined) return finding("member-error", "warning", [member], `${nameOf(member)} reports: ${problem}.`, forOutage);
      if (name === "") {
        const advice = `Start it with --initial-cluster-state existing, or remove it: holdfastctl member remove ${hexOf(id)}`;
        return finding("member-not-started", "warning", [member], `Member ${hexOf(id)} was added but has not started.`, advice);
      }
      const seen = lastSeen === undefined ? "" : ` It was last seen ${duration((cluster.now - lastSeen) / 1000)} ago.`;
      const summary = `${name} is unreachable${problem === undefined ? "" : `: ${problem}`}.${seen}`;
      return finding("member-down", "warning", [member], summary, adviceForDown(member, cluster));
    });

function adviceForDown(member: DiagnosedMember, cluster: Subject): string {
  const { hasQuorum, failureTolerance, members } = cluster;
  if (!hasQuorum) return START;
  const remove = `holdfastctl member remove ${hexOf(member.id)}`;
  if (member.isLearner) return `It does not vote, so the quorum is not affected. ${START} If it is gone for good, remove it: ${remove}`;
  const risk =
    failureTolerance === 0
      ? "One more failure will lose the quorum."
      : `The cluster tolerates ${plural(failureTolerance, "more failure")}.`;
  const replica = members.find(({ isStandby, vitals }) => isStandby && vitals?.isReplica === true);
  if (replica !== undefined) return `${risk} Unless it returns, the leader gives its vote to a replica such as ${nameOf(replica)}.`;
  const standby = hasAutopilot(cluster) ? members.find(({ isStandby, isUp }) => isStandby && isUp) : undefined;
  if (standby !== undefined) return `${risk} Unless it returns, autopilot replaces it with the standby ${nameOf(standby)}.`;
  if (members.some(({ vitals }) => vitals?.isReplica === true))
    return `${risk} ${START} If it was scaled away or is gone for good, it still counts as a voter until you remove it: ${remove}`;
  return `${risk} ${START} If it is gone for good, remove it and add a new member: ${remove}`;
}

/** A note once the other members are removed, because they may have left on purpose. */
const singleVoter: Check = ({ members, voters }) => {
  if (pairOf(members) !== undefined) return [];
  if (voters.length !== 1 || !members.some(({ status }) => status?.errors.some((error) => SINGLE_VOTER.test(error)))) return [];
  const summary = `The cluster has shrunk to one voter. Only ${namesOf(voters)} may have the newest writes, and no replica serves without it.`;
  const advice =
    "Start the other replicas, which get their votes back. With persistent volumes, turn ephemeral off. " +
    "If one replica is intended, remove the others with `member remove`, and list only it in peers (with dns, set bootstrapExpect: 1).";
  return [finding("single-voter", members.length > 1 ? "warning" : "note", voters, summary, advice)];
};

const memberErrors: Check = ({ members }) =>
  members.flatMap((member) =>
    ownErrors(member).map((error) => {
      const advice = error.startsWith("slow disk")
        ? "Requests through it wait for its disk. Move other workloads off that disk, or replace the member."
        : (adviceForOutage(error) ?? "It does not serve clients until this ends. Its log has the details.");
      return finding("member-error", "warning", [member], `${nameOf(member)} reports: ${error}.`, advice);
    }),
  );

const crashLoops: Check = ({ members }) =>
  members.filter(isInCrashLoop).map((member) => {
    const summary = `${nameOf(member)} restarted after a crash ${member.vitals?.crashes} times in the last 15 minutes.`;
    const advice = "Read the end of its previous log. If that has no error, the process was killed, for example for lack of memory.";
    return finding("crash-loop", "warning", [member], summary, advice);
  });

const partitions: Check = ({ members, leaderId, hasQuorum }) =>
  members.flatMap((member) => {
    const connected = member.vitals?.connected;
    const cut = members.filter(({ id, isUp }) => isUp && id !== member.id && connected?.includes(id) === false);
    const advice = "Check the firewall, DNS and peer certificates between the members.";
    if (cut.length > 0)
      return [finding("partition", "warning", [member, ...cut], `${nameOf(member)} cannot reach ${namesOf(cut)}.`, advice)];
    if (member.status === undefined || member.status.leader !== undefined || leaderId === undefined || !hasQuorum) return [];
    return [finding("partition", "warning", [member], `${nameOf(member)} has no leader, although other members have one.`, advice)];
  });

const lag: Check = ({ members }) =>
  members.flatMap((member) => {
    const behind = member.status?.behind ?? 0;
    if (behind <= BEHIND_MAX) return [];
    const advice = "If it has just started, it is catching up. Otherwise its disk, CPU or network cannot keep up with the writes.";
    return [finding("lag", "warning", [member], `${nameOf(member)} is ${count(behind)} entries behind the leader.`, advice)];
  });

const elections: Check = ({ members }) => {
  const changes = Math.max(0, ...members.map(({ vitals }) => vitals?.leaderChanges ?? 0));
  if (changes <= LEADER_CHANGES_MAX) return [];
  const advice = "Unless members were restarted, look for a slow disk, a slow network or a lack of CPU, or raise --election-timeout.";
  return [finding("leader-changes", "warning", [], `The leader changed ${changes} times in the last 15 minutes.`, advice)];
};

export const AVAILABILITY_CHECKS: readonly Check[] = [
  quorum,
  singleVoter,
  membersDown,
  memberErrors,
  crashLoops,
  partitions,
  lag,
  elections,
];
