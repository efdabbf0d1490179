/**
 * The structure of one timeline, from the names of its objects.
 *
 * Its points form a tree. A point is restorable if it has a snapshot, or if a `changes` object
 * leads to it from a restorable parent. A restore follows parents only, so it never mixes two branches.
 *
 * Invariant: a restore yields a state that the cluster had, or nothing. Each object has a SHA-256
 * and contains its own name, and the revisions must have no hole.
 */

import { listChangesFolders, listObjects, listSnapshots } from "../format/listing.ts";
import { type ArchiveObject, changesFolder, compareAge, newestOf, type Point } from "../format/names.ts";
import type { Archive } from "./archive.ts";

/** All states from one point to another are restorable. */
export interface Range {
  readonly from: Point;
  readonly to: Point;
}

const CONCURRENT_LISTINGS = 4;

export class Timeline {
  readonly name: string;
  /** By ascending sequence. A snapshot comes after the object that created its point. */
  readonly objects: readonly ArchiveObject[];
  /** Objects up to this sequence were deleted by the retention. -1 if none were. */
  readonly prunedUpTo: number;
  readonly first: Point;
  readonly newest: Point;
  /** By the id of their point, without damaged ones. */
  readonly #links = new Map<string, ArchiveObject>();
  readonly #snapshots = new Map<string, ArchiveObject>();

  /** `objects` must not be empty. */
  constructor(name: string, objects: readonly ArchiveObject[], prunedUpTo: number) {
    this.name = name;
    this.objects = objects.toSorted((a, b) => a.sequence - b.sequence || Number(a.kind === "snapshot") - Number(b.kind === "snapshot"));
    this.prunedUpTo = prunedUpTo;
    this.first = this.objects[0] as Point;
    this.newest = newestOf(objects) as Point;
    for (const object of this.objects) this.#mapOf(object).set(object.id, object);
  }

  /** The object that created a point. */
  link(id: string): ArchiveObject | undefined {
    return this.#links.get(id);
  }

  snapshot(id: string): ArchiveObject | undefined {
    return this.#snapshots.get(id);
  }

  point(id: string): ArchiveObject | undefined {
    return this.link(id) ?? this.snapshot(id);
  }

  /** From now on, the timeline is as if the object did not exist. */
  exclude(object: ArchiveObject): void {
    this.#mapOf(object).delete(object.id);
  }

  /** Oldest first. Branches that add no state, such as a deposed leader's, are left out. */
  ranges(): Range[] {
    const origins = new Map<string, Range>();
    const extended = new Set<string>();
    for (const object of this.objects) {
      if (!this.#mapOf(object).has(object.id) || origins.has(object.id)) continue;
      const from = object.kind === "snapshot" ? object : object.kind === "changes" ? origins.get(object.parent)?.from : undefined;
      if (from === undefined) continue;
      origins.set(object.id, { from, to: object });
      if (object.kind === "changes") extended.add(object.parent);
    }
    const ranges: Range[] = [];
    const branches = [...origins.values()].filter(({ to }) => !extended.has(to.id));
    for (const branch of branches.sort((a, b) => compareAge(b.to, a.to))) {
      if (!ranges.some(({ from }) => from.index <= branch.from.index)) ranges.push(branch);
    }
    return ranges.reverse();
  }

  #mapOf({ kind }: ArchiveObject): Map<string, ArchiveObject> {
    return kind === "snapshot" ? this.#snapshots : this.#links;
  }
}

/** Lists the objects from a sequence on. Undefined if there are none. */
export async function readTimeline({ bucket, signal, onProgress }: Archive, name: string, from = 0): Promise<Timeline | undefined> {
  const folders = (await listChangesFolders(bucket, name, signal)).filter((folder) => folder >= changesFolder(name, from));
  const pages: ArchiveObject[][] = [];
  for (let at = 0; at < folders.length; at += CONCURRENT_LISTINGS) {
    onProgress(`listing timeline ${name}, ${Math.floor((100 * at) / folders.length)}%`);
    pages.push(...(await Promise.all(folders.slice(at, at + CONCURRENT_LISTINGS).map((folder) => listObjects(bucket, folder, signal)))));
  }
  // Last, so that it covers the snapshots and deletions that the listed objects rely on.
  const { snapshots, prunedUpTo } = await listSnapshots(bucket, name, signal);
  const objects = [...pages.flat().filter(({ sequence }) => sequence > prunedUpTo), ...snapshots].filter(
    ({ sequence }) => sequence >= from,
  );
  return objects.length === 0 ? undefined : new Timeline(name, objects, prunedUpTo);
}
