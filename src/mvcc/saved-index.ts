/**
 * Serializes the index into blocks, so that opening a store need not read every row. The blocks are
 * in key order and use the layout of the tree's leaves (src/storage/formats.md, "Saved index").
 * The caller must ensure that they are read back intact and in order.
 *
 * A saved index outlives compactions. It may then list changes whose rows are gone, and those are
 * dropped when it is restored. What remains must be exactly the rows that the store has.
 */

import type { Slicer } from "../base/async/slicer.ts";
import { allocateBytes, type KeyString, keyStringIn } from "../base/bytes/bytes.ts";
import { type LeaseId, NO_LEASE, type Revision } from "../base/ids.ts";
import { changeAt, changeCount, copyChange, findChange } from "./key-index/key-changes.ts";
import { QUAD } from "./key-index/key-index.ts";
import { type BuiltTree, TreeBuilder } from "./key-index/tree-builder.ts";
import type { TreeIndex } from "./key-index/tree-index.ts";
import { beginAt, CREATE, endAt, keyAt, LEAF_KEYS_MAX, type Leaf, MAIN } from "./key-index/tree-node.ts";
import { walkLeaves } from "./key-index/tree-walks.ts";
import { positionHash, type RowList } from "./rows/row-list.ts";
import type { Rows } from "./rows/rows.ts";

/** Limits a block to about a millisecond of work, during which requests wait. */
const BLOCK_KEYS = 2048;
const BLOCK_CHANGES = 8192;
const BLOCK_KEY_BYTES = 1 << 20;
const HEAD_BYTES = 16;
const FIRST_KEY = "" as KeyString;

/** The blocks are corrupt or belong to another store. The store is then opened without them. */
export class SavedIndexError extends Error {
  constructor(problem: string) {
    super(`the saved index ${problem}`);
    this.name = "SavedIndexError";
  }
}

/** What an index was saved with. */
export interface SavedIndex {
  /** The index covers exactly the changes up to this revision. */
  readonly revision: Revision;
  /** Of all rows up to there. */
  readonly bytesInUse: number;
  /** Key of the first row that it does not know. */
  readonly rowsFrom: Uint8Array;
  readonly blocks: AsyncIterable<Uint8Array>;
}

// -- saving --

type LeaseOf = (key: KeyString) => LeaseId;

/** Collects one block at a time. Its arrays are reused for the next. */
class Block {
  readonly #quads = new Float64Array((BLOCK_KEYS + LEAF_KEYS_MAX) * QUAD);
  readonly #lengths = new Uint32Array(BLOCK_KEYS + LEAF_KEYS_MAX);
  /** The number of earlier changes of each key. */
  readonly #counts = new Uint32Array(BLOCK_KEYS + LEAF_KEYS_MAX);
  /** Not a plain array, because the history of one key may be larger than the JavaScript heap. */
  #earlier = new Float64Array(0);
  #earlierLength = 0;
  #keyArea = new Uint8Array(0);
  #keyBytes = 0;
  keys = 0;
  leases: { key: number; id: LeaseId }[] = [];
  /**
   * Keys changed since the saved revision. Their leases at that revision are read from their rows.
   */
  changed: { key: number; main: number; sub: number }[] = [];

  get isFull(): boolean {
    return this.keys >= BLOCK_KEYS || this.#isFullOfChanges || this.#keyBytes >= BLOCK_KEY_BYTES;
  }

  get #isFullOfChanges(): boolean {
    return this.#earlierLength >= BLOCK_CHANGES * QUAD;
  }

  /** Adds the slots [begin, end) as they were at `revision`. Returns the first that did not fit. */
  addAll(leaf: Leaf, begin: number, end: number, revision: Revision, leaseOf: LeaseOf): number {
    let first = begin;
    for (let slot = begin; ; slot += 1) {
      const isEnd = slot === end || this.#isFullOfChanges;
      if (!isEnd && this.#add(leaf, slot, revision, leaseOf)) continue;
      if (first < slot) this.#copyKeys(leaf.keys.subarray(beginAt(leaf, first), beginAt(leaf, slot)));
      if (isEnd) return slot;
      first = slot + 1;
    }
  }

  #copyEarlier(leaf: Leaf, slot: number, count: number): void {
    const from = this.#earlierLength;
    this.#earlierLength += count * QUAD;
    if (this.#earlierLength > this.#earlier.length) {
      const larger = new Float64Array(this.#earlierLength + BLOCK_CHANGES * QUAD);
      larger.set(this.#earlier.subarray(0, from));
      this.#earlier = larger;
    }
    for (let n = 0; n < count; n += 1) copyChange(changeAt(leaf, slot, n), this.#earlier, from + n * QUAD);
  }

  #copyKeys(keys: Uint8Array): void {
    const from = this.#keyBytes;
    this.#keyBytes += keys.length;
    if (this.#keyBytes > this.#keyArea.length) {
      const larger = new Uint8Array(2 * this.#keyBytes);
      larger.set(this.#keyArea);
      this.#keyArea = larger;
    }
    this.#keyArea.set(keys, from);
  }

  /** Returns false if the key did not exist yet. */
  #add(leaf: Leaf, slot: number, revision: Revision, leaseOf: LeaseOf): boolean {
    const earlier = findChange(leaf, slot, revision);
    if (earlier < 0) return false;
    const n = this.keys;
    const change = changeAt(leaf, slot, earlier);
    copyChange(change, this.#quads, n * QUAD);
    if (change.version !== 0) {
      if (earlier < changeCount(leaf, slot) - 1) this.changed.push({ key: n, main: change.main, sub: change.sub });
      else {
        const lease = leaseOf(keyAt(leaf, slot));
        if (lease !== NO_LEASE) this.leases.push({ key: n, id: lease });
      }
    }
    this.#copyEarlier(leaf, slot, earlier);
    this.#counts[n] = earlier;
    this.#lengths[n] = endAt(leaf, slot) - beginAt(leaf, slot);
    this.keys += 1;
    return true;
  }

  /** Returns the block, and starts an empty one. */
  take(): Uint8Array {
    const { keys, leases } = this;
    const earlier = this.#earlier.subarray(0, this.#earlierLength);
    const quads = this.#quads.subarray(0, keys * QUAD);
    setLeaseMarks(quads, false);
    setLeaseMarks(earlier, false);
    const places = placesOf(keys, earlier.length / QUAD, leases.length, this.#keyBytes);
    const bytes = allocateBytes(places.end);
    const { buffer, byteOffset } = bytes;
    new Uint32Array(buffer, byteOffset, HEAD_BYTES / 4).set([keys, earlier.length / QUAD, leases.length, this.#keyBytes]);
    new Float64Array(buffer, byteOffset + places.quads, keys * QUAD).set(quads);
    new Float64Array(buffer, byteOffset + places.earlier, earlier.length).set(earlier);
    new BigInt64Array(buffer, byteOffset + places.leases, leases.length).set(leases.map(({ id }) => BigInt.asIntN(64, id)));
    new Uint32Array(buffer, byteOffset + places.leaseKeys, leases.length).set(leases.map(({ key }) => key));
    new Uint32Array(buffer, byteOffset + places.lengths, keys).set(this.#lengths.subarray(0, keys));
    new Uint32Array(buffer, byteOffset + places.counts, keys).set(this.#counts.subarray(0, keys));
    bytes.set(this.#keyArea.subarray(0, this.#keyBytes), places.keys);
    bytes.fill(0, places.keys + this.#keyBytes);
    this.keys = 0;
    this.#keyBytes = 0;
    this.#earlierLength = 0;
    this.leases = [];
    this.changed = [];
    return bytes;
  }
}

/** The format has no lease marks (`key-index.ts`), and lists only the leases of the newest changes. */
function setLeaseMarks(quads: Float64Array, isMarked: boolean): void {
  for (let at = CREATE - MAIN; at < quads.length; at += QUAD) quads[at] = Math.abs(quads[at] as number) * (isMarked ? -1 : 1);
}

/** Where the parts of a block begin. */
function placesOf(keys: number, earlier: number, leases: number, keyBytes: number) {
  const quadsEnd = HEAD_BYTES + keys * QUAD * 8;
  const earlierEnd = quadsEnd + earlier * QUAD * 8;
  const leasesEnd = earlierEnd + leases * 8;
  const leaseKeysEnd = leasesEnd + leases * 4;
  const lengthsEnd = leaseKeysEnd + keys * 4;
  const countsEnd = lengthsEnd + keys * 4;
  return {
    quads: HEAD_BYTES,
    earlier: quadsEnd,
    leases: earlierEnd,
    leaseKeys: leasesEnd,
    lengths: leaseKeysEnd,
    counts: lengthsEnd,
    keys: countsEnd,
    end: Math.ceil((countsEnd + keyBytes) / 8) * 8,
  };
}

/**
 * Yields the blocks of the index as of `revision`. Concurrent writes and compactions are safe.
 * `leaseOf` returns a key's current lease.
 */
export async function* saveIndex(
  { index, rows }: { readonly index: TreeIndex; readonly rows: Rows },
  revision: Revision,
  leaseOf: LeaseOf,
  slicer: Slicer,
): AsyncGenerator<Uint8Array, void, undefined> {
  const block = new Block();
  for (let next: KeyString | undefined = FIRST_KEY; next !== undefined;) {
    while (next !== undefined && !block.isFull) {
      let stoppedAt: KeyString | undefined;
      const rest = walkLeaves(index.root, next, undefined, 1, (leaf, begin, end) => {
        const slot = block.addAll(leaf, begin, end, revision, leaseOf);
        if (slot < end) stoppedAt = keyAt(leaf, slot);
        return slot < end;
      });
      next = stoppedAt ?? rest;
    }
    if (block.changed.length > 0) await findLeases(block, rows);
    if (block.keys > 0) yield block.take();
    if (slicer.due) await slicer.pause();
  }
}

async function findLeases({ changed, leases }: Block, rows: Rows): Promise<void> {
  const pairs = await rows.tryLoadMany(
    changed.map(({ main }) => main),
    changed.map(({ sub }) => sub),
    false,
  );
  for (const [i, pair] of pairs.entries()) {
    const lease = pair?.lease ?? NO_LEASE;
    if (lease !== NO_LEASE) leases.push({ key: (changed[i] as { key: number }).key, id: lease as LeaseId });
  }
}

// -- restoring --

/**
 * `list` holds the store's rows up to the saved revision. Changes up to `removedUpTo` may be
 * missing from it. @throws SavedIndexError, and what the blocks throw
 */
export async function restoreIndex(
  blocks: AsyncIterable<Uint8Array>,
  { list, removedUpTo }: { readonly list: RowList; readonly removedUpTo: Revision },
  slicer: Slicer,
  onKeys: (keys: number) => void,
  onLease: OnLease,
): Promise<BuiltTree> {
  const builder = new TreeBuilder();
  let keys = 0;
  let rows = 0;
  let digest = 0;
  const takes: TakesChange = (quads, at) => {
    const main = quads[at] as number;
    const sub = quads[at + 1] as number;
    if (main <= removedUpTo && !list.has(main, sub)) return false;
    rows += 1;
    digest = (digest + positionHash(main, sub)) | 0;
    return true;
  };
  for await (const block of blocks) {
    const parts = partsOf(block);
    takeKeys(parts, takes, builder, onLease);
    keys += parts.lengths.length;
    onKeys(keys);
    if (slicer.due) await slicer.pause();
  }
  if (rows !== list.size || (digest & 0x7fffffff) !== list.digest) throw new SavedIndexError("does not match the rows of the store");
  return builder.end();
}

/** Called once for each change, unless a later one of its key was not taken. */
type TakesChange = (quads: Float64Array, at: number) => boolean;

type OnLease = (key: KeyString, lease: LeaseId) => void;

type Parts = ReturnType<typeof partsOf>;

function partsOf(block: Uint8Array) {
  // Views of numbers begin at multiples of their size.
  const bytes = block.byteOffset % 8 === 0 ? block : new Uint8Array(block);
  const { buffer, byteOffset, length } = bytes;
  if (length < HEAD_BYTES) throw new SavedIndexError("has a block without a header");
  const [keys = 0, earlier = 0, leases = 0, keyBytes = 0] = new Uint32Array(buffer, byteOffset, HEAD_BYTES / 4);
  const places = placesOf(keys, earlier, leases, keyBytes);
  if (places.end !== length) throw new SavedIndexError("has a block with a wrong length");
  return {
    bytes,
    keysFrom: places.keys,
    quads: new Float64Array(buffer, byteOffset + places.quads, keys * QUAD),
    earlier: new Float64Array(buffer, byteOffset + places.earlier, earlier * QUAD),
    leases: new BigInt64Array(buffer, byteOffset + places.leases, leases),
    leaseKeys: new Uint32Array(buffer, byteOffset + places.leaseKeys, leases),
    lengths: new Uint32Array(buffer, byteOffset + places.lengths, keys),
    counts: new Uint32Array(buffer, byteOffset + places.counts, keys),
  };
}

function takeKeys(parts: Parts, takes: TakesChange, builder: TreeBuilder, onLease: OnLease): void {
  const { bytes, quads, lengths, counts, leaseKeys } = parts;
  const earlier = parts.earlier.slice();
  setLeaseMarks(earlier, true);
  const leased = new Map<number, LeaseId>();
  for (let i = 0; i < leaseKeys.length; i += 1) leased.set(leaseKeys[i] as number, BigInt.asIntN(64, parts.leases[i] as bigint) as LeaseId);
  let from = parts.keysFrom;
  let past = 0;
  for (let n = 0; n < lengths.length; n += 1) {
    const to = from + (lengths[n] as number);
    const end = past + (counts[n] as number) * QUAD;
    // A compaction removes a key's changes oldest first, so its newest one is the last to go.
    if (takes(quads, n * QUAD)) {
      let first = end;
      while (first > past && takes(earlier, first - QUAD)) first -= QUAD;
      builder.add(bytes, from, to, quads, n * QUAD);
      if (first < end) builder.addHistory(earlier, first, (end - first) / QUAD);
      const lease = leased.size === 0 ? undefined : leased.get(n);
      if (lease !== undefined) {
        builder.markLease();
        onLease(keyStringIn(bytes, from, to), lease);
      }
    }
    from = to;
    past = end;
  }
}
