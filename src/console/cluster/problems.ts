/** Detects cluster problems, most severe first, each with advice. */
import { duration } from "../bytes/amounts.ts";
import type { AboutAnswer, CertificateTimes, MemberRow, MembersAnswer, SeriesAnswer } from "../contract.ts";
import { texts } from "../texts.ts";

export interface ClusterProblem {
  readonly what: string;
  readonly advice: string;
  /** False for a warning that does not make the cluster degraded. */
  readonly isBad: boolean;
}

/** A follower that lags by more entries than this is not keeping up. */
const BEHIND = 5000;
const QUOTA_SHARE = 0.8;
/** The default heartbeat interval. A leader whose fsync takes longer risks losing leadership. */
const SLOW_SECONDS = 0.1;
/** The number of samples in a minute, and how many of them must be slow. */
const READINGS = 12;
const SLOW_READINGS = 4;
/**
 * Warn during the last fifth of a certificate's validity, but at most 30 days before it expires. A
 * fixed period would always warn about short-lived certificates that are renewed automatically.
 */
const LAST_SHARE = 0.2;
const LAST_MS = 30 * 24 * 3600_000;

export function findProblems(
  { members: rows, certificates }: Pick<MembersAnswer, "members" | "certificates">,
  about: AboutAnswer | undefined,
  series: SeriesAnswer["series"] = {},
): ClusterProblem[] {
  if (about === undefined) return [];
  const { name } = about.member;
  const slow = (series["fsync-p99-seconds"] ?? []).slice(-READINGS).filter((seconds) => (seconds ?? 0) > SLOW_SECONDS);
  const voters = rows.filter((row) => !row.isLearner);
  const unreachable = rows.filter((row) => row.status === undefined);
  const lost = voters.filter((row) => row.status === undefined).length;
  const spare = Math.floor((voters.length - 1) / 2) - lost;
  const bad = (what: string, advice: string): ClusterProblem => ({ what, advice, isBad: true });
  const alarmed = (kind: string): string[] =>
    about.alarms
      .filter(({ alarm }) => alarm === kind)
      .map(({ member }) => rows.find((row) => row.id === member)?.name || BigInt(member).toString(16));
  const [corrupt, full] = [alarmed("CORRUPT"), alarmed("NOSPACE")];
  return [
    ...(about.leader === undefined && rows.length > 0 ? [bad(texts.noLeaderNow, texts.noLeaderAdvice)] : []),
    ...(corrupt.length > 0 ? [bad(texts.corrupt(corrupt.join(", ")), texts.corruptAdvice)] : []),
    ...(full.length > 0 ? [bad(texts.full(full.join(", ")), texts.fullAdvice)] : []),
    ...unreachable.map((row) =>
      bad(
        texts.memberUnreachable(row.name || BigInt(row.id).toString(16)),
        row.isLearner ? texts.unreachableLearnerAdvice : texts.unreachableAdvice(spare),
      ),
    ),
    ...rows
      .filter((row) => (row.status?.behind ?? 0) > BEHIND)
      .map((row) => bad(texts.behind(row.name, row.status?.behind ?? 0), texts.behindAdvice)),
    ...rows.filter(isNearlyFull).map((row) => bad(texts.nearlyFull(row.name), texts.fullAdvice)),
    ...(slow.length >= SLOW_READINGS ? [bad(texts.slowDisk(name), texts.slowDiskAdvice)] : []),
    ...certificates
      .filter((one) => isExpiring(one, about.now))
      .map(({ flag, until }) =>
        bad(
          texts.certificateExpires(name, flag, until > about.now ? duration((until - about.now) / 1000) : undefined),
          flag.endsWith("auto-tls") ? texts.ownCertificateAdvice : texts.certificateAdvice,
        ),
      ),
    ...(voters.length % 2 === 0 && voters.length > 0
      ? [{ what: texts.evenMembers(voters.length), advice: texts.evenAdvice, isBad: false }]
      : []),
    ...(about.openToPages ? [{ what: texts.openToPages, advice: texts.openAdvice, isBad: false }] : []),
  ];
}

function isNearlyFull({ status }: MemberRow): boolean {
  return status?.quotaBytes !== undefined && status.storeBytes > status.quotaBytes * QUOTA_SHARE;
}

function isExpiring({ from, until }: CertificateTimes, now: number): boolean {
  return until - now < Math.min(LAST_MS, (until - from) * LAST_SHARE);
}
