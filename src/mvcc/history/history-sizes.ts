/**
 * Measures how much a compaction at each revision would remove. It walks the key index in slices
 * and reads no row, because the backend knows their lengths.
 */
import type { Slicer } from "../../base/async/slicer.ts";
import type { KeyString } from "../../base/bytes/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import { changeAt, changeCount, newestChange } from "../key-index/key-changes.ts";
import { beginAt, endAt, keyAt, type Leaf } from "../key-index/tree-node.ts";
import { walkLeaves } from "../key-index/tree-walks.ts";
import { rowKey, tombstoneKey } from "../rows/revision.ts";
import { rowBytes } from "../usage/row-bytes.ts";
import type { HistoryParts } from "./history.ts";

/** What a compaction at `revision` removes. */
export interface HistorySize {
  readonly revision: Revision;
  readonly rows: number;
  readonly bytes: number;
  /** The length of the deleted keys that it removes, or leaves as `RetainedDeletions`. */
  readonly keyBytes: number;
}

/** Each limits a step to about a millisecond. */
const STEP_LEAVES = 2048;
const STEP_CHANGES = 2048;
/** Revisions are grouped if their distances from the newest one differ by less than about 1 %. */
const GROUPS_PER_DOUBLING = 64;

/**
 * Returns the sizes for revisions up to `upTo`, in ascending order. Revisions that add nothing are
 * left out. All rows up to `upTo` must be in the backend. The result is too small if a compaction
 * removes rows meanwhile. @throws the reason of the slicer's signal
 */
export async function measureHistory(parts: HistoryParts, upTo: Revision, slicer: Slicer): Promise<HistorySize[]> {
  const walk = new HistoryWalk(parts, upTo);
  while (walk.step()) if (slicer.due) await slicer.pause();
  let rows = 0;
  let bytes = 0;
  let keyBytes = 0;
  return [...walk.groups.values()]
    .sort((a, b) => a.revision - b.revision)
    .map((group) => {
      rows += group.rows;
      bytes += group.bytes;
      keyBytes += group.keyBytes;
      return { revision: group.revision, rows, bytes, keyBytes };
    });
}

type Group = { -readonly [Field in keyof HistorySize]: HistorySize[Field] };

class HistoryWalk {
  readonly groups = new Map<number, Group>();
  readonly #parts: HistoryParts;
  readonly #upTo: Revision;
  #from = "" as KeyString;
  /** The number of the change of the key `#from` at which the last step stopped. */
  #change = 0;
  #changesLeft = 0;

  constructor(parts: HistoryParts, upTo: Revision) {
    this.#parts = parts;
    this.#upTo = upTo;
  }

  /** Returns false at the end. */
  step(): boolean {
    this.#changesLeft = STEP_CHANGES;
    let stoppedAt: KeyString | undefined;
    const rest = walkLeaves(this.#parts.index.root, this.#from, undefined, STEP_LEAVES, (leaf, begin, end) => {
      if (leaf.histories === undefined && leaf.live === leaf.size) return false;
      for (let slot = begin; slot < end; slot += 1) {
        if (this.#addKey(leaf, slot)) continue;
        stoppedAt = keyAt(leaf, slot);
        return true;
      }
      return false;
    });
    const next = stoppedAt ?? rest;
    if (next !== undefined) this.#from = next;
    return next !== undefined;
  }

  /** Returns false if the step ends before the key is finished. */
  #addKey(leaf: Leaf, slot: number): boolean {
    const earlier = changeCount(leaf, slot) - 1;
    for (; this.#change < earlier; this.#change += 1) {
      if (this.#changesLeft-- <= 0) return false;
      const { main, sub, version } = changeAt(leaf, slot, this.#change);
      this.#add(main, sub, version === 0, changeAt(leaf, slot, this.#change + 1).main);
    }
    if (this.#changesLeft-- <= 0) return false;
    this.#change = 0;
    const { main: newest, sub, version } = newestChange(leaf, slot);
    if (version !== 0) return true;
    this.#add(newest, sub, true, Number.POSITIVE_INFINITY);
    const revision = newest === this.#upTo && earlier > 0 ? newest : newest + 1;
    if (revision <= this.#upTo) this.#groupOf(revision).keyBytes += endAt(leaf, slot) - beginAt(leaf, slot);
    return true;
  }

  /** A put is removed from the key's next change on, and a deletion from the next revision on. */
  #add(main: Revision, sub: number, isDeletion: boolean, replacedAt: Revision): void {
    const revision = isDeletion ? Math.min(main + 1, replacedAt) : replacedAt;
    if (revision > this.#upTo) return;
    const key = (isDeletion ? tombstoneKey : rowKey)(main, sub);
    const valueBytes = this.#parts.rows.backend.valueBytes(key);
    if (valueBytes === undefined) return;
    const group = this.#groupOf(revision);
    group.rows += 1;
    group.bytes += rowBytes(key.length, valueBytes);
  }

  #groupOf(revision: Revision): Group {
    const id = Math.floor(Math.log2(this.#upTo - revision + 1) * GROUPS_PER_DOUBLING);
    const group = this.groups.get(id) ?? { revision, rows: 0, bytes: 0, keyBytes: 0 };
    if (group.rows === 0) this.groups.set(id, group);
    group.revision = Math.max(group.revision, revision);
    return group;
  }
}
