/**
 * The names of an archive's objects (src/storage/formats.md, "Continuous backup"). They hold the
 * whole structure of a timeline, so that a listing is enough to plan a restore.
 */
import { createHash } from "node:crypto";
import { type ClusterId, hexId, type LogIndex, type Revision } from "../../../base/ids.ts";

/** A state of the cluster that the archive has reached. */
export interface Point {
  /** The parent's sequence plus one. */
  readonly sequence: number;
  readonly index: LogIndex;
  readonly revision: Revision;
  /** In ms since 1970. Less than the parent's only if a clock was wrong. */
  readonly timeMs: number;
  /** 8 hexadecimal digits that identify the uploader, and 8 that count its objects. */
  readonly id: string;
  /** The id of the point before, or {@link NO_PARENT}. */
  readonly parent: string;
}

/**
 * - `changes` leads from the parent to the point.
 * - `start` is empty. It creates a point that cannot be reached from its parent.
 * - `snapshot` holds the state at the point.
 * - `oldest` is empty. Everything before the snapshot of its point is deleted, or will be.
 */
export type Kind = "changes" | "start" | "snapshot" | "oldest";

export interface ArchiveObject extends Point {
  readonly kind: Kind;
  readonly path: string;
}

export const NO_PARENT = "0".repeat(16);
/** One page of an S3 listing. */
const OBJECTS_PER_FOLDER = 1000;

const TIME = String.raw`\d{8}T\d{6}\.\d{3}Z`;
const NAME = new RegExp(String.raw`^(\d{12})-i(\d+)-r(\d+)-(${TIME})-([0-9a-f]{16})-([0-9a-f]{16})\.(changes|start|snapshot|oldest)$`);
const TIMELINE = new RegExp(`^${TIME}-[0-9a-f]{8}-[0-9a-f]{8}$`);

function timeText(ms: number): string {
  return new Date(ms).toISOString().replace(/[-:]/g, "");
}

function parseTime(text: string): number {
  return Date.parse(text.replace(/^(....)(..)(..)T(..)(..)/, "$1-$2-$3T$4:$5:"));
}

/** Timelines sort by the time of their creation. `history` and `uploader` have 8 digits each. */
export function timelineName(timeMs: number, history: string, uploader: string): string {
  return `${timeText(timeMs)}-${history}-${uploader}`;
}

export function isTimeline(name: string): boolean {
  return TIMELINE.test(name);
}

export function historyIdentityOfTimeline(timeline: string): string | undefined {
  return timeline.split("-")[1];
}

export function creationTimeOf(timeline: string): number {
  return parseTime(timeline.slice(0, timeline.indexOf("-")));
}

export function originPath(timeline: string): string {
  return `${timeline}/origin`;
}

/** An empty object, which shows that a cluster may have served revisions from this one on. */
export function reservationPath(revision: Revision): string {
  return `r${revision}.reserved`;
}

/** 0 for any other name. */
export function reservedRevisionOf(name: string): Revision {
  return Number(/^r(\d{1,15})\.reserved$/.exec(name)?.[1] ?? 0);
}

/** The id itself stays out of the archive (see `upload/evidence.ts`). */
export function clusterDigest(clusterId: ClusterId): string {
  return shortDigest(hexId(clusterId));
}

export function shortDigest(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 8);
}

export function timelineOf({ path }: ArchiveObject): string {
  return path.slice(0, path.indexOf("/"));
}

export function uploaderOf({ id }: Point): string {
  return id.slice(0, 8);
}

export function snapshotsFolder(timeline: string): string {
  return `${timeline}/snapshots/`;
}

export function changesFolder(timeline: string, sequence: number): string {
  return `${timeline}/changes/${String(Math.floor(sequence / OBJECTS_PER_FOLDER)).padStart(9, "0")}/`;
}

export function objectAt(timeline: string, { sequence, index, revision, timeMs, id, parent }: Point, kind: Kind): ArchiveObject {
  const folder = kind === "changes" || kind === "start" ? changesFolder(timeline, sequence) : snapshotsFolder(timeline);
  const name = `${String(sequence).padStart(12, "0")}-i${index}-r${revision}-${timeText(timeMs)}-${id}-${parent}.${kind}`;
  return { sequence, index, revision, timeMs, id, parent, kind, path: folder + name };
}

/** Undefined for a path that is not one of an object, such as a temporary file. */
export function parsePath(path: string): ArchiveObject | undefined {
  const match = NAME.exec(path.slice(path.lastIndexOf("/") + 1));
  if (match === null) return undefined;
  const [, sequence, index, revision, time = "", id = "", parent = "", kind] = match;
  const timeMs = parseTime(time);
  if (Number.isNaN(timeMs)) return undefined;
  return { sequence: Number(sequence), index: Number(index), revision: Number(revision), timeMs, id, parent, kind: kind as Kind, path };
}

/** The point that is furthest in the log. */
export function newestOf<P extends Point>(points: Iterable<P>): P | undefined {
  let newest: P | undefined;
  for (const point of points) if (newest === undefined || compareAge(point, newest) > 0) newest = point;
  return newest;
}

/** Oldest first. Every reader gets the same order. */
export function compareAge(a: Point, b: Point): number {
  return a.index - b.index || a.sequence - b.sequence || Number(a.id > b.id) - Number(a.id < b.id);
}
