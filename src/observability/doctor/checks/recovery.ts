/** Checks of the cluster record, of failover, and of what a recovery has lost. */
import { recoveryText } from "../../../api/recovery-text.ts";
import { type Check, finding, nameOf, pairOf } from "../subject.ts";

/** A recovery that may have lost writes is a warning for this long, and then a note. */
const WARNING_MS = 24 * 3_600_000;

const clusterRecord: Check = ({ members }) => {
  const troubled = members.filter(({ vitals }) => vitals?.recovery?.problem !== undefined);
  const states = troubled.flatMap(({ vitals }) => vitals?.recovery ?? []);
  const state = states.find(({ failover }) => failover === "inactive") ?? states[0];
  if (state === undefined) return [];
  if (state.failover === "inactive") {
    const advice = "Until this ends, a lost quorum needs `holdfastutl recover`.";
    return [finding("failover-inactive", "warning", troubled, `Failover is not active: ${state.problem}.`, advice)];
  }
  const summary = `The cluster has no heartbeat in its bucket: ${state.problem}.`;
  const advice =
    state.isUnsupported === true
      ? "Replicas do not restore this backup by themselves, so a loss of all disks needs `holdfastutl recover`."
      : "Unless the reason names a remedy, check the bucket and its credentials. Until then, `holdfastutl recover` cannot see that this cluster runs.";
  return [finding("cluster-record", state.isUnsupported === true ? "note" : "warning", troubled, summary, advice)];
};

const versionedRecord: Check = ({ members }) => {
  if (!members.some(({ vitals }) => vitals?.recovery?.keepsVersions === true && vitals.recovery.failover !== "off")) return [];
  const summary = "The cluster record is in a versioned bucket, which keeps every heartbeat.";
  const advice = "Set --backup-record-url to a bucket without versioning. Some MinIO releases reject version 10,001, after 14 hours.";
  return [finding("record-versioned", "warning", [], summary, advice)];
};

const stalledWrites: Check = ({ members }) =>
  members.flatMap((member) => {
    const stall = member.vitals?.recovery?.stall;
    if (stall === undefined) return [];
    const advice = "Start that replica, or repair the bucket. Reads and keep-alives continue until the lease ends.";
    return finding("writes-stalled", "critical", [member], `Writes have stopped: ${stall}.`, advice);
  });

const unprotectedPair: Check = ({ members }) => {
  const risk = pairOf(members)?.risk;
  if (risk === undefined) return [];
  const advice = "Until both replicas vote and reach the bucket, the loss of a machine can stop the cluster or lose its newest writes.";
  return [finding("pair-unprotected", "warning", [], `The pair runs unprotected: ${risk}.`, advice)];
};

const lastRecovery: Check = ({ members }) => {
  const { lastRecovery: last, now = 0 } = members.find(({ vitals }) => vitals?.lastRecovery !== undefined)?.vitals ?? {};
  if (last === undefined) return [];
  const mayHaveLost = last.loss === "bounded" || last.loss === "unknown";
  const severity = mayHaveLost && now - last.timeMs < WARNING_MS ? "warning" : "note";
  const isCertain = last.loss === "none" || last.loss === "chosen";
  const advice = isCertain ? "No action is needed." : "Start any old volume that still exists. It reports whether it has lost writes.";
  return [finding("recovered", severity, [], `The cluster was ${recoveryText(last)}.`, advice)];
};

const keptWrites: Check = ({ members }) =>
  members.flatMap((member) =>
    (member.vitals?.keptWrites ?? []).map(({ summary, command }) =>
      finding(
        "kept-writes",
        "warning",
        [member],
        `On ${nameOf(member)}, ${summary}.`,
        `Delete that folder when you have read it: ${command}`,
      ),
    ),
  );

export const RECOVERY_CHECKS: readonly Check[] = [clusterRecord, versionedRecord, stalledWrites, unprotectedPair, lastRecovery, keptWrites];
