/**
 * The keys that one operation of a long request deleted, ascending, each with the position of the
 * put that it deleted. The list holds no copy of them, because a deletion of all keys must fit
 * beside the index. It finds them in the index again, one leaf at a time.
 *
 * Invariant: no compaction at or after the list's revision removes anything while the list is read.
 * Such a compaction waits until the revision is written, and `RecentChanges` then drops the list.
 * A reader that got the list before that holds the compaction up (`MvccStore`, `#pinChanges`).
 */
import { assert } from "../../base/assert.ts";
import { bytesOfKey, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { changeAt, findChange } from "../key-index/key-changes.ts";
import type { TreeIndex } from "../key-index/tree-index.ts";
import { type Leaf, ownKeyAt } from "../key-index/tree-node.ts";
import { walkLeaves } from "../key-index/tree-walks.ts";
import type { RevisionPosition } from "./revision.ts";

/** One key in so many is kept, so that a search can start near its goal. */
const KEYS_PER_MARK = 512;

interface Deletion {
  readonly key: KeyString;
  readonly put: RevisionPosition;
}

export class DeletionList {
  length = 0;
  readonly #index: TreeIndex;
  readonly #main: number;
  readonly #firstSub: number;
  readonly #marks: KeyString[] = [];
  /** The deletions from number `#first` on, of one leaf. Callers mostly read in order. */
  #window: Deletion[] = [];
  #first = 0;

  constructor(index: TreeIndex, main: number, firstSub: number) {
    this.#index = index;
    this.#main = main;
    this.#firstSub = firstSub;
  }

  /** Adds a key that the index deletes with the next sub revision. */
  push(key: KeyString): void {
    // A copy, because the key may be a slice that keeps all keys of its leaf alive.
    if (this.length % KEYS_PER_MARK === 0) this.#marks.push(keyStringOf(bytesOfKey(key)));
    this.length += 1;
  }

  keyAt(i: number): KeyString {
    return this.#at(i).key;
  }

  /** The change that preceded the deletion. */
  positionAt(i: number): RevisionPosition {
    return this.#at(i).put;
  }

  #at(i: number): Deletion {
    if (i < this.#first || i >= this.#first + this.#window.length) this.#load(i);
    return this.#window[i - this.#first] as Deletion;
  }

  #load(first: number): void {
    const last = first === this.#first + this.#window.length ? this.#window.at(-1) : undefined;
    const from = last?.key ?? (this.#marks[Math.floor(first / KEYS_PER_MARK)] as KeyString);
    const window: Deletion[] = [];
    walkLeaves(this.#index.root, from, undefined, Number.POSITIVE_INFINITY, (leaf, begin, end) => {
      if (leaf.lastMain < this.#main) return false;
      for (let slot = begin; slot < end && first + window.length < this.length; slot += 1) {
        const put = this.#deletedBy(leaf, slot, this.#firstSub + first + window.length);
        if (put !== undefined) window.push({ key: ownKeyAt(leaf, slot), put });
      }
      return window.length > 0;
    });
    assert(window.length > 0, "a deletion was compacted while it was still listed", { main: this.#main });
    this.#window = window;
    this.#first = first;
  }

  /** Undefined unless the key at `slot` has the change with that sub revision. */
  #deletedBy(leaf: Leaf, slot: number, sub: number): RevisionPosition | undefined {
    for (let n = findChange(leaf, slot, this.#main); n > 0; n -= 1) {
      const change = changeAt(leaf, slot, n);
      if (change.main !== this.#main || change.sub < sub) break;
      if (change.sub > sub) continue;
      const put = changeAt(leaf, slot, n - 1);
      return { main: put.main, sub: put.sub };
    }
    return undefined;
  }
}
