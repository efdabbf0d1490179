/**
 * Decides whether all members are set up for failover, so that the cluster record may mark it as
 * active. It is a pure function.
 *
 * The record says `failover` only while all members report that they enforce the lease. A survivor
 * also checks the format level, which a member that ignores the lease lowers before it serves.
 */
import { IN_SYNC_LIST } from "../../../server/state/format-level.ts";
import type { ClusterRecord } from "../protocol/record.ts";
import type { LeaseReport } from "./peer-reports.ts";

export interface Agreement {
  /** All members run with failover, and share the record. */
  readonly failsOver: boolean;
  /** They also pause without the bucket. */
  readonly pauses: boolean;
  readonly obstacle?: string | undefined;
}

interface Peer {
  readonly name: string;
  readonly report: LeaseReport | undefined;
}

/** A member that has not reported yet counts as it did in the `previous` heartbeat. */
export function agreementOf(own: LeaseReport, peers: readonly Peer[], formatLevel: number, previous: ClusterRecord | undefined): Agreement {
  const didBefore = previous?.failover === true || previous?.inSync !== undefined;
  const obstacleOf = ({ name, report }: Peer): string | undefined => {
    if (report === undefined) return didBefore ? undefined : `${name} has not confirmed that it runs with it`;
    if (!report.failsOver) return `${name} runs without it`;
    if (report.recordId !== own.recordId) return `${name} has another URL for the cluster record`;
    const isProven = report.contentId === undefined ? didBefore : report.contentId === own.contentId;
    if (isProven) return undefined;
    return `${name} has not read the same record, so its bucket or directory is unreachable or not shared`;
  };
  const pauses = own.enforces && peers.every(({ report }) => report?.enforces ?? previous?.failover === true);
  const isUpgraded = formatLevel >= IN_SYNC_LIST;
  const obstacle = peers.map(obstacleOf).find(Boolean) ?? (isUpgraded ? undefined : "not all members have confirmed that they support it");
  const failsOver = own.failsOver && obstacle === undefined;
  return { failsOver, pauses: failsOver && pauses, obstacle };
}
