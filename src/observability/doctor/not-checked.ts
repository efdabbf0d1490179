/** States which checks could not be made, so that "healthy" does not claim more than was seen. */
import type { DiagnosedMember } from "../../api/diagnostics.contract.ts";
import { namesOf, type Subject } from "./subject.ts";

const ONLY_IN_VITALS =
  "disk space, crashes, quota forecast, compaction settings, memory limit, recent elections, peer certificates, busiest prefixes and clients";

export function notChecked({ members, isRestricted }: Subject): string[] {
  const groups = new Map<string, DiagnosedMember[]>();
  for (const member of members) {
    const gap = member.isUp ? gapOf(member) : undefined;
    if (gap !== undefined) groups.getOrInsert(gap, []).push(member);
  }
  const sentences = [...groups].map(([gap, some]) => `On ${namesOf(some)}: ${gap}`);
  return isRestricted === true
    ? [...sentences, "The busiest prefixes and clients, and the space and limits of prefixes. Only root can see them."]
    : sentences;
}

function gapOf({ status, vitals, runs, problem }: DiagnosedMember): string | undefined {
  if (status === undefined) {
    const why = problem === undefined ? "etcd reports them only to clients: use holdfastctl doctor" : `The client URL failed: ${problem}`;
    return `lag, database size, fsync latency and all other measurements. ${why}.`;
  }
  if (vitals === undefined) return `fsync latency, open files, ${ONLY_IN_VITALS}. No measurements were received.`;
  if (vitals.isComplete !== true) return `${ONLY_IN_VITALS}. ${runs === "etcd" ? "etcd" : "This release"} does not report them.`;
  return vitals.growth === undefined && status.quotaBytes !== undefined ? "the quota forecast. It needs a minute of samples." : undefined;
}
