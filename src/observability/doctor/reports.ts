/** Helpers for the code that builds a ClusterReport, in a member or in `holdfastctl`. */

import type { ClusterReport, MemberStatus, Vitals } from "../../api/diagnostics.contract.ts";
import type { StatusResponse } from "../../api/index.ts";

export function memberStatusOf(status: StatusResponse, roundTripMs: number): MemberStatus {
  return {
    version: status.version,
    leader: status.leader === 0n ? undefined : String(status.leader),
    term: String(status.raftTerm),
    raftIndex: String(status.raftIndex),
    appliedIndex: String(status.raftAppliedIndex),
    roundTripMs,
    storeBytes: status.dbSize,
    storeBytesInUse: status.dbSizeInUse,
    quotaBytes: status.dbSizeQuota > 0 ? status.dbSizeQuota : undefined,
    errors: status.errors,
  };
}

/**
 * The report for a user other than root: without key prefixes, clients and the backup's location.
 * Its `limits` must already be those that the user may read.
 */
export function restricted(report: ClusterReport): ClusterReport {
  const members = report.members.map((member) => ({ ...member, vitals: member.vitals && restrictedVitals(member.vitals) }));
  return { ...report, members, usage: undefined, isRestricted: true };
}

function restrictedVitals({ traffic: _, autopilot, backup, recovery, ...rest }: Vitals): Vitals {
  const reason = "only root can see the reason";
  const vitals = {
    ...rest,
    // The reason for a compaction can name a limited prefix.
    autopilot: autopilot && { actions: autopilot.actions.map((one) => (one.kind === "compact" ? { ...one, reason } : one)) },
    recovery: recovery && { ...recovery, problem: recovery.problem && reason },
  };
  if (backup === undefined) return vitals;
  const lastError = backup.lastError && { atMs: backup.lastError.atMs, message: "only root can see the error" };
  return { ...vitals, backup: { ...backup, url: undefined, lastError } };
}
