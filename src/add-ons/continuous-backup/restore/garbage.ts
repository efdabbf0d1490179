/**
 * Finds the rows that the cluster had compacted by the restored point. Without this, a restore
 * would hold all history since its snapshot, and could exceed the quota.
 *
 * Invariant: each key loses all of its compacted rows or none. Memory is bounded by leaving the
 * keys beyond a limit alone. The restored cluster removes their rows when it starts.
 */

import type { KeyString } from "../../../base/bytes/bytes.ts";
import { TextMap } from "../../../base/collections/text-map.ts";
import type { Revision } from "../../../base/ids.ts";
import { staysAtCompaction } from "../../../mvcc/key-index/key-index.ts";
import { isTombstoneKey, mainOf } from "../../../mvcc/rows/revision.ts";
import { keyIn } from "../../../mvcc/rows/row.ts";
import type { BackendRow } from "../../../storage/backend/index.ts";

const MEMORY_BYTES_MAX = 192 * 2 ** 20;
/** The memory for one key, without the key's own bytes. */
const KEY_OVERHEAD_BYTES = 96;
const NONE = -1;

export class Garbage {
  rows = 0;
  /** The size of the rows' values. */
  bytes = 0;
  /** False if keys were left alone. */
  isComplete = true;
  readonly #bits: Uint8Array;

  private constructor(rows: number) {
    this.#bits = new Uint8Array(Math.ceil(rows / 8));
  }

  /** `slices` has `rows` rows. */
  static async find(
    slices: AsyncIterable<readonly BackendRow[]>,
    rows: number,
    compacted: Revision,
    bytesMax: number = MEMORY_BYTES_MAX,
  ): Promise<Garbage> {
    const garbage = new Garbage(rows);
    const slots = new TextMap<KeyString, number>();
    /** For each key, the number and the size of its newest row. */
    const newest: number[] = [];
    let [row, memory] = [NONE, 0];
    for await (const slice of slices) {
      for (const [position, value] of slice) {
        row += 1;
        const main = mainOf(position);
        if (main > compacted) return garbage;
        const key = keyIn(value);
        let slot = slots.get(key);
        if (slot === undefined) {
          memory += KEY_OVERHEAD_BYTES + key.length;
          garbage.isComplete = memory <= bytesMax;
          if (!garbage.isComplete) continue;
          slot = newest.length;
          slots.set(key, slot);
        } else if (newest[slot] !== NONE) garbage.#add(newest[slot] as number, newest[slot + 1] as number);
        const stays = staysAtCompaction(main, isTombstoneKey(position) ? 0 : 1, compacted);
        if (!stays) garbage.#add(row, value.length);
        newest[slot] = stays ? row : NONE;
        newest[slot + 1] = value.length;
      }
    }
    return garbage;
  }

  /** Rows count from 0. */
  has(row: number): boolean {
    return ((this.#bits[Math.floor(row / 8)] as number) & (1 << (row % 8))) !== 0;
  }

  #add(row: number, bytes: number): void {
    const at = Math.floor(row / 8);
    this.#bits[at] = (this.#bits[at] as number) | (1 << (row % 8));
    this.rows += 1;
    this.bytes += bytes;
  }
}
