/**
 * Measures how much a compaction at each revision would remove. It walks the key index in slices
 * and reads no row, because the backend knows their lengths.
 */
import type { Slicer } from "../base/async/slicer.ts";
import type { KeyString } from "../base/bytes/bytes.ts";
import type { Revision } from "../base/ids.ts";
import type { HistoryParts } from "./history.ts";
import { QUAD } from "./key-index.ts";
import { rowKey, tombstoneKey } from "./revision.ts";
import { beginAt, endAt, keyAt, type Leaf, MAIN, SUB, VERSION } from "./tree-node.ts";
import { walkLeaves } from "./tree-walks.ts";
import { rowBytes } from "./write-txn.ts";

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
  /** The offset in the history of the key `#from` at which the last step stopped. */
  #offset = 0;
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
    const { columns, base, histories } = leaf;
    const at = base + slot * QUAD;
    const newest = columns[at + MAIN] as number;
    const history = histories?.at(slot) ?? [];
    for (; this.#offset < history.length; this.#offset += QUAD) {
      if (this.#changesLeft-- <= 0) return false;
      const i = this.#offset;
      this.#add(history[i] as number, history[i + 1] as number, history[i + 3] === 0, history[i + QUAD] ?? newest);
    }
    if (this.#changesLeft-- <= 0) return false;
    this.#offset = 0;
    if (columns[at + VERSION] !== 0) return true;
    this.#add(newest, columns[at + SUB] as number, true, Number.POSITIVE_INFINITY);
    const revision = newest === this.#upTo && history.length > 0 ? newest : newest + 1;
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
