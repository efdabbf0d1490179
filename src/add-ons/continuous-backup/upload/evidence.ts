/**
 * Decides whether a point of the archive is a past state of this member.
 *
 * The history identity (docs/internals/adr/0006-history-identity.md) separates restored and
 * re-founded clusters. It is not enough: a data directory that was copied or rolled back keeps its
 * identity, and a cluster with etcd members has none. So each object also records the log entry and
 * one row of its point, which a member compares with its own.
 *
 * Invariant: a member continues only its own history. It compares after a ReadIndex. A match
 * continues the timeline, and a difference starts a new one. Without evidence it leaves a gap.
 */
import { createHmac } from "node:crypto";
import { hexId, type Revision } from "../../../base/ids.ts";
import { rowKey, tombstoneKey } from "../../../mvcc/rows/revision.ts";
import { entryAt, fingerprintOf, historyIdentityText, sameFingerprint } from "../../../server/history-identity/history-identity.ts";
import type { Summary } from "../format/lineage.ts";
import { clusterDigest, historyIdentityOfTimeline, type Point, shortDigest } from "../format/names.ts";
import type { Header } from "../format/object.ts";
import type { UploaderParts } from "./context.ts";

export type Evidence = Pick<Header, "entry" | "row">;

/** "unknown": the member's log and store no longer reach back to the point. */
export type Verdict = "own" | "foreign" | "unknown";

function identityOf({ clusterId, consensus }: UploaderParts): string {
  return `${hexId(clusterId)}/${historyIdentityText(consensus.guard.historyIdentity)}`;
}

function unknownIdentity({ clusterId }: UploaderParts): string {
  return `${hexId(clusterId)}/${historyIdentityText(undefined)}`;
}

/** The {@link historyIdentityDigest} of this cluster while it has no history identity. */
export function digestBeforeIdentity(member: UploaderParts): string {
  return shortDigest(unknownIdentity(member));
}

/** True if this cluster wrote the timeline's last point before it had a history identity. */
export async function precedesIdentity(member: UploaderParts, { name, newest, header }: Summary): Promise<boolean> {
  const identity = unknownIdentity(member);
  return historyIdentityOfTimeline(name) === shortDigest(identity) && (await judge(member, newest, header ?? {}, identity)) === "own";
}

/** The part of a timeline's name that stands for the cluster id and the history identity. */
export function historyIdentityDigest(member: UploaderParts): string {
  return shortDigest(identityOf(member));
}

/** A later recovery contacts these URLs, to find out whether this cluster still runs. */
export function clusterOf({ clusterId, state }: UploaderParts): Header["cluster"] {
  const voters = state.membership.list().filter(({ isLearner }) => !isLearner);
  const peerUrls = voters.flatMap(({ peerUrls }) => peerUrls).sort();
  return { digest: clusterDigest(clusterId), peerUrls };
}

/** For a point that the member has applied. */
export async function evidenceOf(
  member: UploaderParts,
  { index, revision }: Pick<Point, "index" | "revision">,
  identity: string = identityOf(member),
): Promise<Evidence> {
  const entry = entryAt(member.consensus.log, index);
  return { entry: entry === undefined ? undefined : fingerprintOf(entry), row: await rowDigest(member, index, revision, identity) };
}

async function rowDigest(member: UploaderParts, index: number, revision: Revision, identity: string): Promise<string | undefined> {
  const { writer, backend } = member.state;
  await writer.reached(index);
  const row = (await backend.get(rowKey(revision, 0))) ?? (await backend.get(tombstoneKey(revision, 0)));
  // The identity is not in the archive, so a reader of the bucket cannot test guesses at the value.
  return row === undefined ? undefined : createHmac("sha256", identity).update(row).digest("hex").slice(0, 16);
}

/** The member must have applied everything that was committed when the point was listed. */
export async function judge(
  member: UploaderParts,
  point: Point,
  recorded: Evidence,
  identity: string = identityOf(member),
): Promise<Verdict> {
  const { appliedIndex, store } = member.state;
  if (point.index > appliedIndex || point.revision > store.revision) return "foreign";
  const { entry, row } = await evidenceOf(member, point, identity);
  const term = member.consensus.log.term(point.index);
  if (term !== undefined && recorded.entry !== undefined && term !== recorded.entry.term) return "foreign";
  if (row !== undefined && recorded.row !== undefined && row !== recorded.row) return "foreign";
  if (entry !== undefined && recorded.entry !== undefined) {
    if (!sameFingerprint(entry, recorded.entry)) return "foreign";
    // An entry without a request, such as the first one of a term, proves nothing.
    if (entry.nonce !== "0") return "own";
  }
  // The first revision and a bumped one have no row.
  const hasNoRow = point.revision === Math.max(1, store.compactRevision);
  return row === recorded.row && (row !== undefined || hasNoRow) ? "own" : "unknown";
}
