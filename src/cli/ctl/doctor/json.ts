/** The result for scripts. The fields are documented, so they are spelled out here and stay stable. */
import type { DiagnosedMember } from "../../../api/diagnostics.contract.ts";
import { hexOf } from "../../../observability/doctor/index.ts";
import type { Result } from "./survey.ts";
import { prefixText } from "./text.ts";

export function jsonOf(result: Result): string {
  // JSON allows raw C1 controls and bidi overrides, which a terminal would interpret.
  return JSON.stringify(documentOf(result)).replace(
    /[\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

function documentOf(result: Result): object {
  const { health, headline, findings } = result;
  if (result.members === undefined) return { health, headline, findings, notChecked: [], members: [] };
  const { clusterId, failureTolerance, notChecked, members, traffic, autopilot, backup } = result;
  return {
    health,
    headline,
    clusterId: hexOf(clusterId),
    failureTolerance,
    findings,
    notChecked,
    members: members.map(memberOf),
    busiestPrefixes: traffic.prefixes.map((row) => ({ ...row, prefix: prefixText(row.prefix) })),
    busiestClients: traffic.clients,
    autopilot: autopilot && { actions: autopilot.actions.map(({ atMs, ...action }) => ({ time: timeOf(atMs), ...action })) },
    backup: backup && {
      url: backup.url,
      lagSeconds: backup.lagMs / 1000,
      revision: backup.archivedRevision,
      lastSnapshot: timeOf(backup.lastSnapshotMs),
      failing: backup.failing,
      lastError: backup.lastError && { time: timeOf(backup.lastError.atMs), message: backup.lastError.message },
    },
  };
}

function memberOf(member: DiagnosedMember): object {
  const { id, name, isUp, isLeader, isLearner, isStandby, product, clientUrls, problem, lastSeen, status, quota, vitals } = member;
  return {
    ...{ id: hexOf(id), name, isUp, isLeader, isLearner, isStandby, version: product, clientUrls, problem },
    lastSeen: timeOf(lastSeen),
    lagEntries: status?.behind,
    fsyncP99Seconds: vitals?.fsync?.p99Seconds,
    dbSizeBytes: status?.storeBytes,
    quotaBytes: quota?.limitBytes,
    quotaFullInSeconds: quota?.fullInSeconds,
    memoryUsedBytes: vitals?.memory?.usedBytes,
    memoryLimitBytes: vitals?.memory?.limitBytes,
    certificates: vitals?.certificates?.map(({ flag, until }) => ({ flag, expires: timeOf(until) })),
  };
}

function timeOf(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(ms).toISOString();
}
