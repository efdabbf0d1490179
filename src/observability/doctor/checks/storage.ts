/** Checks of alarms, the space quota, the store's format and the continuous backup. */

import type { BackupState, DiagnosedMember, Finding, MemberReport, QuotaUsage } from "../../../api/diagnostics.contract.ts";
import { duration, size } from "../../../base/text/amounts.ts";
import { type Check, finding, hasAutopilot, hexOf, nameOf, namesOf, type Subject } from "../subject.ts";

/** The share at which a member warns in its log, too. */
export const HIGH_SHARE = 0.8;
/** Below this share, a disarmed alarm does not soon return. */
const AMPLE_SHARE = 0.5;
const DAY_SECONDS = 24 * 3600;
/** A forecast further out is not shown. */
const FORECAST_MAX_SECONDS = 30 * DAY_SECONDS;
const FORECAST_WARNING_SECONDS = 7 * DAY_SECONDS;
/** Kubernetes compacts every five minutes, so a shorter observation may not include a compaction. */
const OBSERVED_MIN_SECONDS = 15 * 60;
const FRAGMENTED_MIN_BYTES = 100e6;
const BACKUP_LAG_MAX_MS = 60_000;

/** Deleted keys take space until a compaction, so the order matters. */
const DELETE = "Delete keys that you do not need";
const COMPACT = 'compact to the "Revision" that holdfastctl endpoint status -w fields then shows (holdfastctl compact REVISION)';

/** A sentence to append to a summary. */
function largestIn({ usage }: Subject): string {
  if (usage?.largest === undefined) return "";
  const { prefix, isKey, currentBytes, historyBytes } = usage.largest;
  const kind = historyBytes > currentBytes ? `mostly history (${size(historyBytes)})` : `mostly current data (${size(currentBytes)})`;
  return ` The largest ${isKey ? "key" : "prefix"} is ${JSON.stringify(prefix)} with ${size(currentBytes + historyBytes)}, ${kind}.`;
}

/** The steps that free space, as sentences. */
function stepsToFree({ usage, members }: Subject): string {
  const quotaBytes = Math.min(...members.flatMap(({ quota }) => quota?.limitBytes ?? []));
  const usedBytes = Math.min(...members.flatMap(({ quota }) => quota?.usedBytes ?? []));
  // An empty store has a size too, which is neither current data nor history.
  if (usage === undefined || Math.max(usage.currentBytes, usedBytes - usage.historyBytes) >= HIGH_SHARE * quotaBytes)
    return `${DELETE} (see holdfastctl usage), and ${COMPACT}. Or raise --quota-backend-bytes.`;
  if (usage.revision > usage.compactRevision)
    return `Discard ${size(usage.historyBytes)} of history (holdfastctl compact ${usage.revision}).`;
  return "The store is compacted, and has free space.";
}

export function quotaOf({ status, vitals }: MemberReport): QuotaUsage | undefined {
  if (status?.quotaBytes === undefined) return undefined;
  const { storeBytes: usedBytes, quotaBytes: limitBytes } = status;
  const seconds = (limitBytes - usedBytes) / (vitals?.growth?.bytesPerSecond ?? 0);
  return { usedBytes, limitBytes, fullInSeconds: seconds > 0 && seconds <= FORECAST_MAX_SECONDS ? Math.round(seconds) : undefined };
}

/** On etcd, a compaction frees no quota until the member is defragmented. */
function needsDefragmentation({ vitals }: MemberReport): boolean {
  return vitals?.isComplete !== true;
}

const alarms: Check = (cluster) =>
  [...new Set(cluster.alarms.map(({ alarm }) => alarm))].map((kind) => {
    const ids = cluster.alarms.filter(({ alarm }) => alarm === kind).map(({ member }) => member);
    const members = cluster.members.filter(({ id }) => ids.includes(id));
    const names = members.length > 0 ? namesOf(members) : `member ${ids.map(hexOf).join(", ")}`;
    if (kind === "NOSPACE") {
      const summary = `NOSPACE alarm on ${names}: writes are rejected.${largestIn(cluster)}`;
      return finding("nospace-alarm", "critical", members, summary, adviceForAlarm(cluster));
    }
    const advice = `Requests are rejected. Replace the member as "The CORRUPT alarm" in the manual describes.`;
    return kind === "CORRUPT"
      ? finding("corrupt-alarm", "critical", members, `CORRUPT alarm: the data on ${names} differs from the other members.`, advice)
      : finding("alarm", "critical", members, `${kind} alarm on ${names}.`, "List the alarms: holdfastctl alarm list");
  });

/** True if a NOSPACE alarm only needs to be disarmed. */
export function hasAmpleSpace(members: readonly DiagnosedMember[]): boolean {
  const quotas = members.flatMap(({ quota: usage }) => usage ?? []);
  const hasMemory = members.every(({ vitals }) => (vitals?.memory?.level ?? "ok") === "ok");
  return hasMemory && quotas.length > 0 && quotas.every(({ usedBytes, limitBytes }) => usedBytes < AMPLE_SHARE * limitBytes);
}

function adviceForAlarm(cluster: Subject): string {
  if (cluster.members.some(({ vitals }) => vitals?.memory?.level === "full"))
    return "A member is out of memory. The alarm clears itself when memory is freed.";
  if (hasAmpleSpace(cluster.members)) return "The store has free space. Run: holdfastctl alarm disarm";
  const fragmented = cluster.members.filter((member) => member.isUp && needsDefragmentation(member));
  if (fragmented.length > 0)
    return `${stepsToFree(cluster)} Then run holdfastctl defrag on ${namesOf(fragmented)}, and finally: holdfastctl alarm disarm`;
  if (hasAutopilot(cluster)) return "Delete keys, or raise --quota-backend-bytes. Autopilot then compacts and clears the alarm.";
  return `${stepsToFree(cluster)} Then run: holdfastctl alarm disarm`;
}

/** Members hold the same data, so one finding covers all that are near their quota. */
const quota: Check = (cluster) => {
  const shareOf = ({ quota: usage }: DiagnosedMember): number => (usage === undefined ? 0 : usage.usedBytes / usage.limitBytes);
  const high = cluster.members.filter((member) => shareOf(member) >= HIGH_SHARE);
  const [fullest] = high.toSorted((a, b) => shareOf(b) - shareOf(a));
  if (fullest?.quota === undefined) return forecast(cluster);
  const { usedBytes, limitBytes } = fullest.quota;
  const summary = `The store uses ${Math.floor(shareOf(fullest) * 100)} % of its quota on ${namesOf(high)} (${size(usedBytes)} of ${size(limitBytes)}).`;
  const fragmented = high.filter(needsDefragmentation);
  const advice =
    fragmented.length > 0
      ? `${stepsToFree(cluster)} Then run holdfastctl defrag on ${namesOf(fragmented)}, one member at a time.`
      : hasAutopilot(cluster)
        ? "Autopilot compacts what it may. Delete keys, or raise --quota-backend-bytes."
        : `${stepsToFree(cluster)} With --autopilot, the cluster compacts by itself.`;
  return [finding("quota", "warning", high, summary + largestIn(cluster), `Writes are rejected at 100 %. ${advice}`)];
};

/** With automatic compaction, an hour of growth says little: most of it may be history. */
function forecast(cluster: Subject): Finding[] {
  if (hasAutopilot(cluster)) return [];
  const secondsOf = ({ quota: usage }: DiagnosedMember): number => usage?.fullInSeconds ?? Number.POSITIVE_INFINITY;
  const [first] = cluster.members
    .filter((member) => secondsOf(member) <= FORECAST_WARNING_SECONDS)
    .sort((a, b) => secondsOf(a) - secondsOf(b));
  const { growth, autoCompaction } = first?.vitals ?? {};
  if (first === undefined || growth === undefined) return [];
  const summary = `At the growth of the last ${duration(growth.overSeconds)}, ${nameOf(first)} reaches its quota in about ${duration(secondsOf(first))}.`;
  const isCompacted = autoCompaction !== undefined && autoCompaction.mode !== "off";
  const advice = isCompacted
    ? "The next automatic compaction may free enough. Otherwise shorten --auto-compaction-retention, or raise --quota-backend-bytes."
    : "Automatic compaction is off. Start the members with --autopilot or --auto-compaction-retention.";
  return [
    finding("quota-forecast", isCompacted || growth.overSeconds < OBSERVED_MIN_SECONDS ? "note" : "warning", [first], summary, advice),
  ];
}

const fragmentation: Check = ({ members }) =>
  members.flatMap((member) => {
    const { storeBytes = 0, storeBytesInUse = 0 } = member.status ?? {};
    const free = storeBytes - storeBytesInUse;
    if (free < FRAGMENTED_MIN_BYTES || free < storeBytesInUse) return [];
    const summary = `${size(free)} of the ${size(storeBytes)} database on ${nameOf(member)} is unused, but counts against the quota.`;
    return [finding("fragmentation", "note", [member], summary, "Run holdfastctl defrag on it. It responds slowly meanwhile.")];
  });

const compactionDelay: Check = ({ members }) =>
  members.flatMap((member) => {
    const delay = member.vitals?.compactionDelay;
    if (delay === undefined) return [];
    const summary = `A slow backup or snapshot has delayed a compaction on ${nameOf(member)} for ${duration(delay.seconds)}, and holds ${size(delay.heldBytes)}.`;
    const advice = "Check the destination of the backup, or the member that receives the snapshot. The compaction continues when it ends.";
    return [finding("compaction-delayed", "warning", [member], summary, advice)];
  });

const storeConversion: Check = ({ members }) => {
  const slowBytes = ({ vitals }: MemberReport): number => vitals?.store?.brotliBytes ?? 0;
  const awaitedBytes = ({ vitals }: MemberReport): number => vitals?.store?.awaitedFreeBytes ?? 0;
  // A member that reports format 2 converts nothing until it is upgraded.
  const converting = members.filter((member) => member.vitals?.store?.format === 3 && slowBytes(member) > 0);
  if (converting.length === 0) return [];
  const left = size(Math.max(...converting.map(slowBytes)));
  const summary = `The store on ${namesOf(converting)} is being converted to format 3, and ${left} of values are left.`;
  const waiting = converting.filter((member) => awaitedBytes(member) > 0);
  if (waiting.length === 0) {
    return [finding("store-conversion", "note", converting, summary, "If that amount does not fall, look for a warning in the log.")];
  }
  const wait = ` It waits until ${size(Math.max(...waiting.map(awaitedBytes)))} of disk space are free on ${namesOf(waiting)}.`;
  return [finding("store-conversion", "note", converting, summary + wait, "Free some disk space. The conversion then resumes by itself.")];
};

const backup: Check = ({ members, now }) => {
  const backing = members.filter(({ vitals }) => vitals?.backup !== undefined);
  const state = backupOf(members);
  if (state === undefined) return [];
  const findings: Finding[] = [];
  const lag = `Changes of the last ${duration(state.lagMs / 1000)} cannot be restored yet.`;
  if (state.failing) {
    const failing = backing.filter(({ vitals }) => vitals?.backup?.failing === true);
    const summary = `The continuous backup is failing on ${namesOf(failing)}: ${state.lastError?.message ?? "no details"}.`;
    const advice = `${state.lagMs >= 1000 ? `${lag} ` : ""}Unless the error names a remedy, check the destination and its credentials. The backup resumes by itself.`;
    findings.push(finding("backup-failing", "warning", failing, summary, advice));
  } else if (state.lagMs > BACKUP_LAG_MAX_MS) {
    const error =
      state.lastError && ` The last error was ${duration((now - state.lastError.atMs) / 1000)} ago: ${state.lastError.message}.`;
    const advice = `The first snapshot of a large store takes a while. Otherwise check the bandwidth to the destination.${error ?? ""}`;
    findings.push(finding("backup-lag", "warning", backing, `The continuous backup lags. ${lag}`, advice));
  }
  const without = members.filter(({ vitals, isLearner }) => vitals?.isComplete === true && vitals.backup === undefined && !isLearner);
  if (without.length > 0) {
    const advice = "The backup stops if the members that have the setting fail. Give every member the same URL.";
    findings.push(finding("backup-partial", "note", without, `--backup-url is not set on ${namesOf(without)}.`, advice));
  }
  return findings;
};

export function backupOf(members: readonly MemberReport[]): BackupState | undefined {
  const states = members.flatMap(({ vitals }) => vitals?.backup ?? []);
  const main = states.find(({ uploading }) => uploading) ?? states[0];
  if (main === undefined) return undefined;
  const [worst] = states.toSorted((a, b) => Number(b.failing) - Number(a.failing) || (b.lastError?.atMs ?? 0) - (a.lastError?.atMs ?? 0));
  return { ...main, lagMs: Math.max(...states.map(({ lagMs }) => lagMs)), failing: worst?.failing === true, lastError: worst?.lastError };
}

export const STORAGE_CHECKS: readonly Check[] = [alarms, quota, fragmentation, compactionDelay, storeConversion, backup];
