/** Runs all checks on a report and summarizes them. */

import type {
  ClusterReport,
  DiagnosedMember,
  Diagnosis,
  Finding,
  Health,
  MemberReport,
  Severity,
  Traffic,
} from "../../api/diagnostics.contract.ts";
import { plural } from "../../base/text/amounts.ts";
import { AVAILABILITY_CHECKS } from "./checks/availability.ts";
import { LIMIT_CHECKS } from "./checks/limits.ts";
import { RECOVERY_CHECKS } from "./checks/recovery.ts";
import { RESOURCE_CHECKS } from "./checks/resources.ts";
import { SETUP_CHECKS } from "./checks/setup.ts";
import { backupOf, quotaOf, STORAGE_CHECKS } from "./checks/storage.ts";
import { costliestClients } from "./costliest-clients.ts";
import { notChecked } from "./not-checked.ts";
import { secondCluster, separatePeers, splitOff } from "./split.ts";
import { isInCrashLoop, nameOf, ownErrors, pairOf, type Subject } from "./subject.ts";

const CHECKS = [
  secondCluster,
  splitOff,
  separatePeers,
  ...AVAILABILITY_CHECKS,
  ...STORAGE_CHECKS,
  ...LIMIT_CHECKS,
  ...RECOVERY_CHECKS,
  ...RESOURCE_CHECKS,
  ...SETUP_CHECKS,
];
const SEVERITIES: readonly Severity[] = ["critical", "warning", "note"];
const BUSIEST = 10;

/** `more` are the caller's own findings, which count toward the result. */
export function diagnose(report: ClusterReport, more: readonly Finding[] = []): Diagnosis {
  const cluster = subjectOf(report);
  const findings = [...CHECKS.flatMap((check) => check(cluster)), ...more].sort(
    (a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity),
  );
  const worst = findings[0]?.severity ?? "note";
  const health = worst === "note" ? "healthy" : worst;
  const { members, failureTolerance } = cluster;
  const isSplit = findings.some(({ check }) => check === "split-brain" || check === "second-cluster");
  return {
    health,
    headline: isSplit ? "Cluster split" : headlineOf(cluster, health, findings),
    failureTolerance,
    findings,
    notChecked: notChecked(cluster),
    members,
    traffic: totalTraffic(members),
    autopilot: autopilotOf(members),
    backup: backupOf(members),
  };
}

function subjectOf(report: ClusterReport): Subject {
  // A member that is cut off may still name the leader of an earlier term.
  const statuses = report.members.flatMap(({ status }) => (status?.leader === undefined ? [] : status));
  const leaderId = statuses.sort((a, b) => Number(b.term) - Number(a.term))[0]?.leader;
  const applied = report.members.find(({ id }) => id === leaderId)?.status?.appliedIndex;
  const members = report.members
    .map((member): DiagnosedMember => {
      const { status } = member;
      const behind = applied === undefined ? undefined : Math.max(0, Number(applied) - Number(status?.appliedIndex));
      const isLeader = member.id === leaderId && member.isUp;
      const isStandby = member.isLearner && (member.vitals?.autopilot !== undefined || member.vitals?.isReplica === true);
      return {
        ...member,
        isLeader,
        isStandby,
        product: productOf(member),
        status: status && { ...status, behind },
        quota: quotaOf(member),
      };
    })
    .sort((a, b) => nameOf(a).localeCompare(nameOf(b), "en", { numeric: true }));
  const voters = members.filter(({ isLearner }) => !isLearner);
  const quorum = Math.floor(voters.length / 2) + 1;
  const hasRead = report.read !== undefined && report.read.error === undefined;
  const hasQuorum = hasRead || voters.filter(({ isUp }) => isUp).length >= quorum;
  const pair = pairOf(members);
  const needed = pair !== undefined && pair.risk === undefined ? 1 : quorum;
  return { ...report, members, voters, quorum, hasQuorum, leaderId, failureTolerance: Math.max(0, voters.filter(isSound).length - needed) };
}

function productOf({ runs, version, vitals }: MemberReport): string | undefined {
  if (version === undefined) return undefined;
  if (runs === "holdfast") return vitals?.release === undefined ? "holdfast" : `holdfast ${vitals.release}`;
  return runs === "etcd" ? `etcd ${version}` : version;
}

/** True if the cluster can rely on the member for its quorum. */
function isSound(member: MemberReport): boolean {
  if (isInCrashLoop(member)) return false;
  return member.isUp && (member.status === undefined || member.status.leader !== undefined) && ownErrors(member).length === 0;
}

function headlineOf({ members, hasQuorum, leaderId }: Subject, health: Health, findings: readonly Finding[]): string {
  if (health === "critical") return hasQuorum && leaderId !== undefined ? "Cluster failing requests" : "Cluster unavailable";
  // A limit that rejects one prefix's writes works as intended.
  if (findings.some(({ check, severity }) => severity === "warning" && check !== "prefix-limit")) return "Cluster degraded";
  if (health === "warning") return "Cluster available: check the prefix limits";
  const leader = members.find(({ isLeader }) => isLeader);
  if (members.length === 1) return "Cluster healthy: single member";
  return `Cluster healthy: ${plural(members.length, "member")}, leader ${leader === undefined ? "unknown" : nameOf(leader)}`;
}

function autopilotOf(members: readonly MemberReport[]): Diagnosis["autopilot"] {
  if (members.every(({ vitals }) => vitals?.autopilot === undefined)) return undefined;
  const actions = members.flatMap((member) => member.vitals?.autopilot?.actions.map((action) => ({ ...action, by: nameOf(member) })) ?? []);
  return { actions: actions.sort((a, b) => b.atMs - a.atMs) };
}

function totalTraffic(members: readonly MemberReport[]): Traffic {
  const prefixes = new Map<string, { prefix: string; readsPerSecond: number; writesPerSecond: number }>();
  for (const traffic of members.flatMap(({ vitals }) => vitals?.traffic ?? [])) {
    for (const { prefix, readsPerSecond, writesPerSecond } of traffic.prefixes) {
      const sum = prefixes.get(prefix) ?? { prefix, readsPerSecond: 0, writesPerSecond: 0 };
      sum.readsPerSecond += readsPerSecond;
      sum.writesPerSecond += writesPerSecond;
      prefixes.set(prefix, sum);
    }
  }
  return {
    prefixes: [...prefixes.values()]
      .sort((a, b) => b.readsPerSecond + b.writesPerSecond - a.readsPerSecond - a.writesPerSecond)
      .slice(0, BUSIEST),
    clients: costliestClients(members.flatMap(({ vitals }) => vitals?.traffic?.clients ?? [])).slice(0, BUSIEST),
  };
}
