/**
 * Determines which timelines of an archive continue or replace which others.
 *
 * Invariant: a timeline is replaced only by the first one of a store that has got the cluster record,
 * or by `backup promote`, and only while it still ends where that successor found it.
 *
 * Invariant: the retention deletes no change that exists only in an older timeline.
 *
 * An idle cluster that finds itself replaced adds an empty object, so that its timeline no longer
 * ends where the successor found it.
 */
import { createHash } from "node:crypto";
import type { Revision, Term } from "../../../base/ids.ts";
import type { Bucket } from "../bucket/bucket.ts";
import { listLastObjects, listSnapshots, listTimelines, type Snapshots } from "./listing.ts";
import { type ArchiveObject, creationTimeOf, historyIdentityOfTimeline, newestOf, originPath } from "./names.ts";
import { type Header, intactHeader, type Origin } from "./object.ts";

/** A restore raises the revision by this much, because clients saw some that the archive lacks. */
export const BUMP_MARGIN: Revision = 1_000_000_000;
/** The same for the Raft term. */
export const TERM_MARGIN: Term = 1_000_000;

/**
 * The term for a restore that was bumped to `revision`, which also counts clusters without uploads.
 */
export function termAfter(timelines: readonly Summary[], revision: Revision): Term {
  const known = timelines.map(({ header }) => (header?.entry?.term ?? 0) + TERM_MARGIN);
  return Math.max(1, Math.floor(revision / BUMP_MARGIN) * TERM_MARGIN, ...known);
}

/** What five requests show of a timeline of any length. */
export interface Summary extends Snapshots {
  readonly name: string;
  readonly first: ArchiveObject;
  readonly newest: ArchiveObject;
  /** Of `newest`. Undefined if it is damaged. */
  readonly header: Header | undefined;
  /** Undefined for a timeline that has no `origin` object. */
  readonly origin: Origin | undefined;
}

/** Oldest first. */
export async function readSummaries(bucket: Bucket, signal: AbortSignal): Promise<Summary[]> {
  const summaries: Summary[] = [];
  for (const name of await listTimelines(bucket, signal)) {
    const last = await listLastObjects(bucket, name, signal);
    const { snapshots, prunedUpTo } = await listSnapshots(bucket, name, signal);
    const changes = last.filter(({ sequence }) => sequence >= prunedUpTo);
    const newest = newestOf([...changes, ...snapshots]);
    if (newest === undefined) continue;
    const [header, ofOrigin] = await Promise.all([
      newest.kind === "snapshot" ? undefined : intactHeader(bucket, newest.path, signal),
      intactHeader(bucket, originPath(name), signal),
    ]);
    summaries.push({ name, snapshots, prunedUpTo, first: snapshots[0] ?? changes[0] ?? newest, newest, header, origin: ofOrigin?.origin });
  }
  return summaries;
}

/** Its last uploader had no complete snapshot to build on, and reported that as lag. */
export function endsUnfinished({ header }: Summary): boolean {
  return header !== undefined && header.snapshot === undefined;
}

/** False for a timeline that was never restorable, as opposed to a damaged one. */
export function hadSnapshot(timeline: Summary): boolean {
  return timeline.snapshots.length > 0 || timeline.prunedUpTo >= 0 || !endsUnfinished(timeline);
}

export function hasData({ newest, snapshots }: Summary): boolean {
  return newest.revision > 1 || snapshots.length > 0;
}

export function replaces(successor: Summary, { name, newest }: Summary): boolean {
  const { origin, first } = successor;
  const createdMs = creationTimeOf(successor.name);
  const beganWithData = first.revision >= newest.revision || (first.revision > 1 && successor.prunedUpTo < 0);
  if (origin === undefined) return successor.name > name && newest.timeMs <= createdMs && beganWithData;
  const end = origin.replaces[name];
  // The last request of a dead cluster may take effect late.
  return end !== undefined && (newest.sequence <= end || (newest.sequence === end + 1 && newest.timeMs < createdMs));
}

/** True if the retention of `successor` may delete `timeline`. One without an origin is kept. */
export function absorbs({ origin }: Pick<Summary, "origin">, timeline: Summary): boolean {
  if (origin?.parent === undefined || timeline.origin === undefined) return false;
  return origin.ancestors.includes(timeline.name) && timeline.newest.sequence <= (origin.replaces[timeline.name] ?? -1);
}

/** The timelines that may have the newest state. If there are several, an operator must choose. */
export function currentTimelines(all: readonly Summary[]): readonly Summary[] {
  const withKeys = all.filter(({ newest }) => newest.revision > 1);
  const usable = withKeys.filter(hadSnapshot);
  const candidates = [usable, withKeys].find((some) => some.length > 0) ?? all.slice(-1);
  return candidates.filter((one) => !candidates.some((other) => replaces(other, one)));
}

/**
 * The timelines among which `backup restore` cannot choose. Of unrelated ones that followed each
 * other, it takes the last, unless that may be a drill or an empty redeployment after a disaster. An
 * operator's recovery is none, and neither is a cluster that has run for longer than its retention.
 */
export function defaultTimelines(all: readonly Summary[]): readonly Summary[] {
  const current = currentTimelines(all);
  const last = current.at(-1);
  if (last === undefined || last.origin?.isGuest === true || (last.origin?.isRecovered !== true && last.prunedUpTo < 0)) return current;
  const precedes = ({ name, newest }: Summary): boolean =>
    historyIdentityOfTimeline(name) !== historyIdentityOfTimeline(last.name) && newest.timeMs <= creationTimeOf(last.name);
  return current.every((one) => one === last || precedes(one)) ? [last] : current;
}

/** Changes when any store backs up a write. */
export function endsDigest(timelines: readonly Summary[]): string {
  const ends = timelines.map(({ name, newest }) => `${name} ${newest.revision}`);
  return createHash("sha256").update(ends.join()).digest("hex").slice(0, 16);
}

export function timelinesText(timelines: readonly Summary[]): string {
  return timelines
    .map(({ name, newest }) => `${name} (up to revision ${newest.revision}, ${new Date(newest.timeMs).toISOString()})`)
    .join(", ");
}
