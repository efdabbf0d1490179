/**
 * Finds the leases for a keys-only read, which otherwise needs only the index.
 *
 * The index marks the puts that may have a lease, so other keys cost nothing. The lessor knows the
 * lease of a marked put that is still current. Any other marked put is read from its row.
 *
 * Invariants:
 * 1. Every put with a lease is marked. A put without one may be marked too.
 * 2. Whenever a read runs, the lessor has the leases as of the store's revision. It learns of a
 *    request's changes in the same synchronous step that makes them visible.
 */
import type { Slicer } from "../../base/async/slicer.ts";
import type { Revision } from "../../base/ids.ts";
import type { TreeIndex } from "../key-index/tree-index.ts";
import { LOAD_CHUNK_ROWS, type Rows } from "../rows/rows.ts";
import type { LeaseView } from "../types.ts";

/** Values are dropped after each load, so this bounds the memory. A load has at least one row. */
const LOAD_BYTES = 1 << 20;

/** A map entry, its key and its lease. */
const ENTRY_BYTES = 80;

/**
 * Leases that lists have read from rows, by `cacheKey`. A list needs each twice, to measure and to
 * encode its response. Rows never change, so an entry stays valid.
 */
export class PastLeases {
  readonly #leases = new Map<number | string, bigint>();
  readonly #sizeMax: number;

  constructor(bytesMax: number) {
    this.#sizeMax = bytesMax / ENTRY_BYTES;
  }

  get(key: number | string): bigint | undefined {
    return this.#leases.get(key);
  }

  /** It evicts nothing, or a long list would lose each entry just before it needs it again. */
  offer(key: number | string, lease: bigint): void {
    if (this.#leases.size < this.#sizeMax) this.#leases.set(key, lease);
  }

  /** Call it before a list. */
  clearIfFull(): void {
    if (this.#leases.size >= this.#sizeMax) this.#leases.clear();
  }
}

export function knownLeases(
  index: TreeIndex,
  store: { readonly revision: Revision },
  lessor: Pick<LeaseView, "leaseOf">,
): Rows["knownLease"] {
  return (key, main, isCurrent = false) =>
    isCurrent || (index.findAt(key, store.revision) && index.main === main) ? lessor.leaseOf(key) : undefined;
}

/** The leases in the rows at these positions, which must be pinned. @throws RowCorruptError */
export async function loadLeases(rows: Rows, mains: readonly number[], subs: readonly number[], slicer: Slicer): Promise<bigint[]> {
  const leases: bigint[] = [];
  while (leases.length < mains.length) {
    const from = leases.length;
    const endMax = Math.min(mains.length, from + LOAD_CHUNK_ROWS);
    let end = from;
    for (let bytes = 0; end < endMax && bytes < LOAD_BYTES; end += 1) bytes += rows.bytesAt(mains[end] as number, subs[end] as number);
    for (const { lease } of await rows.loadMany(mains.slice(from, end), subs.slice(from, end), false)) leases.push(lease);
    if (slicer.due) await slicer.pause();
    else slicer.throwIfAborted();
  }
  return leases;
}
