/**
 * The nodes of the tree index, with search and key movement. `tree-index.ts` explains the tree.
 *
 * A leaf concatenates its keys in one byte array, outside the JavaScript heap. As strings they
 * would limit the index to the size of the heap, and each insertion would leave a copy of its leaf
 * to the garbage collector.
 *
 * The "head" of a key is the six bytes after the node's common prefix, as a number. A search
 * compares the heads, which are contiguous in memory, and reads a key only when two heads are
 * equal. Each string comparison costs a cache miss and a call, and a lookup among a million keys
 * would need twenty.
 */
import { bytesOfKey, EMPTY_BYTES, type KeyString, keyStringIn } from "../../base/bytes/bytes.ts";
import { undoubled } from "../../base/collections/undoubled.ts";
import { HistoryPool } from "./history-pool.ts";
import { QUAD } from "./key-index.ts";
import { LeafHistories } from "./leaf-histories.ts";

export const LEAF_KEYS_MAX = 128;
export const INNER_CHILDREN_MAX = 128;
/**
 * A node that shrinks below a quarter is joined with a neighbour if both then fill at most three
 * quarters.
 */
export const LEAF_KEYS_LOW = LEAF_KEYS_MAX / 4;
const LEAF_KEYS_JOINED = (LEAF_KEYS_MAX * 3) / 4;
/**
 * Bounds the bytes of a leaf's keys, which an insertion moves. Only a leaf with one or two keys may exceed
 * it.
 */
export const LEAF_BYTES_MAX = 64 * 1024;
export const INNER_CHILDREN_LOW = INNER_CHILDREN_MAX / 4;
export const INNER_CHILDREN_JOINED = (INNER_CHILDREN_MAX * 3) / 4;

/** Column offsets of slot 0 in a leaf. Quads have the same field order as in a history. */
export const MAIN = LEAF_KEYS_MAX;
export const SUB = LEAF_KEYS_MAX + 1;
export const CREATE = LEAF_KEYS_MAX + 2;
export const VERSION = LEAF_KEYS_MAX + 3;
/**
 * Offset of slot 0's place: the location of its newest change in the `RangeCache`, or 0 for none.
 * A deleted key uses this and its quad differently (`key-changes.ts`).
 */
export const PLACE = LEAF_KEYS_MAX * (1 + QUAD);
/**
 * Offset of the number that says where slot 0's key ends in the leaf's keys. The number before it
 * is always 0, the start of that key.
 */
const END = PLACE + LEAF_KEYS_MAX + 1;
/** Offset of child 0's live key count in the columns of an inner node. */
export const LIVE = INNER_CHILDREN_MAX;

/** Numbers per leaf. */
const LEAF_COLUMNS = END + LEAF_KEYS_MAX;
/** Leaves that share one column array. The first array is small, to keep a small store small. */
const CHUNK_LEAVES_MIN = 4;
const CHUNK_LEAVES_MAX = 128;

interface Columns {
  readonly memory: ColumnStore;
  readonly columns: Float64Array;
  readonly base: number;
}

/**
 * Allocates the columns of leaves from shared arrays. A typed array per leaf would cost more to
 * create than to fill, and its header would add a cache miss. Freed pieces are reused, and an array
 * is released with its last piece.
 */
export class ColumnStore {
  readonly histories = new HistoryPool();
  /** The arrays that have free pieces, with the bases of those. */
  readonly #free = new Map<Float64Array, number[]>();
  #leaves = 0;
  /** The length of the leaves' key arrays, with their spare capacity. */
  keyCapacity = 0;
  /** Of the leaves' `LeafHistories`. */
  historySlotBytes = 0;

  /** Without the keys. */
  get bytes(): number {
    return this.#leaves * LEAF_COLUMNS * Float64Array.BYTES_PER_ELEMENT + this.histories.bytes + this.historySlotBytes;
  }

  /** A piece of zeros. */
  take(): Columns {
    if (this.#free.size === 0) this.#grow();
    const [columns, bases] = this.#free.entries().next().value as [Float64Array, number[]];
    if (bases.length === 1) this.#free.delete(columns);
    return { memory: this, columns, base: bases.pop() as number };
  }

  /** The leaf is empty, and not used any more. */
  give({ columns, base, keys }: Leaf): void {
    this.keyCapacity -= keys.length;
    columns.fill(0, base, base + LEAF_COLUMNS);
    const bases = this.#free.get(columns) ?? [];
    bases.push(base);
    this.#free.set(columns, bases);
    if (bases.length * LEAF_COLUMNS < columns.length || this.#free.size === 1) return;
    this.#free.delete(columns);
    this.#leaves -= bases.length;
  }

  #grow(): void {
    const leaves = Math.min(this.#leaves + CHUNK_LEAVES_MIN, CHUNK_LEAVES_MAX);
    const bases = Array.from({ length: leaves }, (_, i) => (leaves - 1 - i) * LEAF_COLUMNS);
    this.#free.set(new Float64Array(leaves * LEAF_COLUMNS), bases);
    this.#leaves += leaves;
  }
}

export class Leaf {
  readonly isLeaf = true;
  /** All keys, ascending, and spare capacity. {@link keyAt} gives one. */
  keys: Uint8Array = EMPTY_BYTES;
  /** Names these keys for {@link textOf}; 0 after they have changed. */
  textId = 0;
  /** The name of a substring that no key contains (`tree-search.ts`). Reset when a key is added. */
  lacks: string | undefined = undefined;
  /**
   * Shared with other leaves. From `base`: the heads, a quad per key, the places, and the key ends.
   */
  readonly columns: Float64Array;
  readonly base: number;
  /** Every key begins with this. */
  prefix = "";
  prefixLength = 0;
  /** Earlier changes by slot; absent while no key of the leaf has any. */
  histories: LeafHistories | undefined = undefined;
  size = 0;
  live = 0;
  /** At least the newest `main` in this leaf. */
  lastMain = 0;
  next: Leaf | undefined = undefined;
  previous: Leaf | undefined = undefined;
  readonly memory: ColumnStore;

  constructor({ memory, columns, base }: Columns) {
    this.memory = memory;
    this.columns = columns;
    this.base = base;
  }
}

export class Inner {
  readonly isLeaf = false;
  readonly children: Node[] = [];
  /**
   * `keys[i]`, a separator, is above every key of `children[i]` and at or below every key of
   * `children[i + 1]`.
   */
  readonly keys: KeyString[] = [];
  /**
   * The heads of the separators; then, from LIVE on, the numbers of living keys below each child.
   */
  readonly columns: Float64Array = new Float64Array(2 * INNER_CHILDREN_MAX);
  /** What all separators begin with. */
  prefix = "";
  prefixLength = 0;
  live = 0;
  lastMain = 0;
}

export type Node = Leaf | Inner;

/** The last result of `textOf`. It names its leaf by a number, so as not to keep a tree alive. */
let lastText = "";
let lastTextId = 0;

/** All keys as one string. Walks take many keys of a leaf, and slicing is faster than decoding. */
export function textOf(leaf: Leaf): string {
  if (leaf.textId !== lastTextId || leaf.textId === 0) {
    lastText = keyStringIn(leaf.keys, 0, keyBytesOf(leaf));
    lastTextId += 1;
    leaf.textId = lastTextId;
  }
  return lastText;
}

/** The key at a used slot. It may reference all keys, so use {@link ownKeyAt} to retain it. */
export function keyAt(leaf: Leaf, slot: number): KeyString {
  return textOf(leaf).slice(beginAt(leaf, slot), endAt(leaf, slot)) as KeyString;
}

/** As `keyAt`, but copied. It is also faster for a single key. */
export function ownKeyAt(leaf: Leaf, slot: number): KeyString {
  return keyStringIn(leaf.keys, beginAt(leaf, slot), endAt(leaf, slot));
}

/** False if the key's newest change is a deletion. */
export function isLive({ columns, base }: Leaf, slot: number): boolean {
  return (columns[base + VERSION + slot * QUAD] as number) > 0;
}

/** The length of all keys. */
export function keyBytesOf(leaf: Leaf): number {
  return beginAt(leaf, leaf.size);
}

/** The length of the live keys below the node. This visits every leaf. */
export function liveKeyBytesOf(node: Node): number {
  if (!node.isLeaf) return node.children.reduce((sum, child) => sum + liveKeyBytesOf(child), 0);
  if (node.live === node.size) return keyBytesOf(node);
  let bytes = 0;
  for (let slot = 0; slot < node.size; slot += 1) {
    if (isLive(node, slot)) bytes += endAt(node, slot) - beginAt(node, slot);
  }
  return bytes;
}

/** The first key; undefined if there is none. */
export function firstKey(leaf: Leaf): KeyString | undefined {
  return leaf.size === 0 ? undefined : ownKeyAt(leaf, 0);
}

/** Where in the keys of its leaf the key at `slot` begins. */
export function beginAt({ columns, base }: Leaf, slot: number): number {
  return (columns[base + END + slot - 1] as number) | 0;
}

/** Where it ends. */
export function endAt({ columns, base }: Leaf, slot: number): number {
  return (columns[base + END + slot] as number) | 0;
}

export function setKeys(leaf: Leaf, keys: Uint8Array): void {
  leaf.memory.keyCapacity += keys.length - leaf.keys.length;
  leaf.keys = keys;
}

/** Prepares the leaf's keys for a change that makes them `length` bytes long. */
function resizeKeys(leaf: Leaf, length: number): Uint8Array {
  const { keys } = leaf;
  leaf.textId = 0;
  if (length > keys.length || 2 * length < keys.length) {
    setKeys(leaf, new Uint8Array(Math.ceil(length * 1.5)));
    leaf.keys.set(keys.subarray(0, Math.min(length, keys.length)));
  }
  return leaf.keys;
}

/** Sets where the key at `slot` ends, for a leaf that is being built. */
export function setEnd(leaf: Leaf, slot: number, end: number): void {
  leaf.columns[leaf.base + END + slot] = end;
}

/** Puts a key between the `size` others. */
export function insertKey(leaf: Leaf, slot: number, size: number, key: KeyString): void {
  const { columns } = leaf;
  const { length } = key;
  const ends = leaf.base + END;
  const begin = beginAt(leaf, slot);
  const total = beginAt(leaf, size);
  const keys = resizeKeys(leaf, total + length);
  leaf.lacks = undefined;
  if (begin < total) keys.copyWithin(begin + length, begin, total);
  for (let i = 0; i < length; i += 1) keys[begin + i] = key.charCodeAt(i);
  for (let i = size; i > slot; i -= 1) columns[ends + i] = (columns[ends + i - 1] as number) + length;
  columns[ends + slot] = begin + length;
}

/** Takes one of `size` keys out. */
export function cutKey(leaf: Leaf, slot: number, size: number): void {
  const { columns } = leaf;
  const ends = leaf.base + END;
  const begin = beginAt(leaf, slot);
  const end = endAt(leaf, slot);
  const total = beginAt(leaf, size);
  leaf.keys.copyWithin(begin, end, total);
  resizeKeys(leaf, total - (end - begin));
  for (let i = slot; i < size - 1; i += 1) columns[ends + i] = (columns[ends + i + 1] as number) - (end - begin);
  columns[ends + size - 1] = 0;
}

const HEAD_BYTES = 6;

/** Six bytes of `text` from `from` on, as a number. Missing bytes count as 0. */
export function headOf(text: string, from: number): number {
  const end = text.length;
  // Two 24-bit halves: shifts work on 32 bits.
  let high = 0;
  let low = 0;
  if (from + HEAD_BYTES <= end) {
    high = (text.charCodeAt(from) << 16) | (text.charCodeAt(from + 1) << 8) | text.charCodeAt(from + 2);
    low = (text.charCodeAt(from + 3) << 16) | (text.charCodeAt(from + 4) << 8) | text.charCodeAt(from + 5);
  } else {
    for (let i = 0; i < 3; i += 1) {
      high = (high << 8) | (from + i < end ? text.charCodeAt(from + i) : 0);
      low = (low << 8) | (from + 3 + i < end ? text.charCodeAt(from + 3 + i) : 0);
    }
  }
  return high * 0x1000000 + low;
}

/** As `headOf`, for the key that ends at `end`. */
function headIn(keys: Uint8Array, from: number, end: number): number {
  let head = 0;
  for (let at = from; at < from + HEAD_BYTES; at += 1) head = head * 256 + (at < end ? (keys[at] as number) : 0);
  return head;
}

/** Three times as fast as `startsWith`, for which V8 checks the string types at every character. */
export function hasPrefix(key: string, prefix: string): boolean {
  return key.substring(0, prefix.length) === prefix;
}

function commonLength(a: string, b: string): number {
  const end = Math.min(a.length, b.length);
  let i = 0;
  while (i < end && a.charCodeAt(i) === b.charCodeAt(i)) i += 1;
  return i;
}

/**
 * Sets the prefix of a node's `size` keys, or separators, to the longest one, and the heads to
 * match.
 */
export function setHeads(node: Node, size: number): void {
  node.prefix = "";
  node.prefixLength = 0;
  if (size === 0) return;
  const keyOf = (slot: number): KeyString => (node.isLeaf ? ownKeyAt(node, slot) : (node.keys[slot] as KeyString));
  const first = keyOf(0);
  const length = commonLength(first, keyOf(size - 1));
  // A slice would point to its source, and be slower to compare.
  node.prefix = keyStringIn(bytesOfKey(first), 0, length);
  node.prefixLength = length;
  const { columns } = node;
  if (!node.isLeaf) {
    for (let i = 0; i < size; i += 1) columns[i] = headOf(node.keys[i] as KeyString, length);
    return;
  }
  for (let i = 0; i < size; i += 1) columns[node.base + i] = headIn(node.keys, beginAt(node, i) + length, endAt(node, i));
}

/**
 * Sets the head of `key`, just inserted at `slot` of a node that now has `size` keys. The other
 * heads must already be shifted.
 */
export function headArrived(node: Node, slot: number, size: number, key: KeyString): void {
  if (size > 1 && hasPrefix(key, node.prefix)) node.columns[(node.isLeaf ? node.base : 0) + slot] = headOf(key, node.prefixLength);
  else setHeads(node, size);
}

/** True if the last `searchLeaf` found a key that is equal after the prefix. */
let isMet = false;

/**
 * Slot of the first key at or above `key`, if the key begins with the leaf's prefix; otherwise any
 * slot, but never that of an equal key.
 */
export function searchLeaf(leaf: Leaf, key: KeyString): number {
  const { columns, base } = leaf;
  const head = headOf(key, leaf.prefixLength);
  let low = 0;
  let high = leaf.size;
  isMet = false;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const other = columns[base + middle] as number;
    const order = other === head ? compareTails(leaf, middle, key) : other - head;
    if (order === 0) {
      isMet = true;
      return middle;
    }
    if (order < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * Negative if the key at `slot` is below `key`, which has the same prefix and head; 0 if they are
 * equal.
 */
function compareTails({ keys, columns, base, prefixLength }: Leaf, slot: number, key: KeyString): number {
  const begin = (columns[base + END + slot - 1] as number) | 0;
  const length = ((columns[base + END + slot] as number) | 0) - begin;
  const common = Math.min(length, key.length);
  for (let i = prefixLength + HEAD_BYTES; i < common; i += 1) {
    const difference = (keys[begin + i] as number) - key.charCodeAt(i);
    if (difference !== 0) return difference;
  }
  return length - key.length;
}

/** Call directly after `searchLeaf`. True if `key` is at the returned slot. */
export function isFound({ prefix }: Leaf, key: KeyString): boolean {
  return isMet && hasPrefix(key, prefix);
}

/** Slot of the first key at or above `key`. */
export function lowerBound(leaf: Leaf, key: KeyString): number {
  const { prefix } = leaf;
  if (!hasPrefix(key, prefix)) return key < prefix ? 0 : leaf.size;
  return searchLeaf(leaf, key);
}

/** Which child holds `key`. */
export function childSlot(inner: Inner, key: KeyString): number {
  const { keys, columns, prefix, prefixLength } = inner;
  if (!hasPrefix(key, prefix)) return key < prefix ? 0 : keys.length;
  const head = headOf(key, prefixLength);
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const other = columns[middle] as number;
    if (other < head || (other === head && (keys[middle] as KeyString) <= key)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Creates the leaf's histories if necessary. */
export function historiesOf(leaf: Leaf): LeafHistories {
  if (leaf.histories === undefined) {
    leaf.histories = new LeafHistories(leaf.memory.histories, LEAF_KEYS_MAX);
    leaf.memory.historySlotBytes += leaf.histories.bytes;
  }
  return leaf.histories;
}

export function forgetEmptyHistories(leaf: Leaf): void {
  if (leaf.histories?.isEmpty !== true) return;
  leaf.memory.historySlotBytes -= leaf.histories.bytes;
  leaf.histories = undefined;
}

/** True if two leaves may become one. */
export function fitTogether(left: Leaf, right: Leaf): boolean {
  return left.size + right.size <= LEAF_KEYS_JOINED && keyBytesOf(left) + keyBytesOf(right) <= LEAF_BYTES_MAX / 2;
}

/** Living keys in the slots [from, to). */
export function liveIn(leaf: Leaf, from: number, to: number): number {
  if (leaf.live === leaf.size) return to > from ? to - from : 0;
  let live = 0;
  for (let slot = from; slot < to; slot += 1) if (isLive(leaf, slot)) live += 1;
  return live;
}

export function sum(inner: Inner): void {
  let live = 0;
  for (let i = 0; i < inner.children.length; i += 1) live += inner.columns[LIVE + i] as number;
  inner.live = undoubled(live);
}

/** `right` was split off `left`, the child at `slot`. The total does not change. */
export function insertBeside(parent: Inner, slot: number, left: Node, separator: KeyString, right: Node): void {
  const count = parent.children.length;
  parent.children.splice(slot + 1, 0, right);
  parent.keys.splice(slot, 0, separator);
  parent.columns.copyWithin(slot + 1, slot, count - 1);
  headArrived(parent, slot, count, separator);
  parent.columns.copyWithin(LIVE + slot + 2, LIVE + slot + 1, LIVE + count);
  parent.columns[LIVE + slot] = left.live;
  parent.columns[LIVE + slot + 1] = right.live;
}

/** Appends the slots of `source` from `from` on to `target`, and updates both live key counts. */
export function moveSlots(source: Leaf, from: number, target: Leaf): void {
  const to = source.size;
  const moved = to - from;
  const live = liveIn(source, from, to);
  const base = target.size;
  const begin = beginAt(source, from);
  const end = keyBytesOf(source);
  const shift = keyBytesOf(target) - begin;
  target.lacks = undefined;
  resizeKeys(target, end + shift).set(source.keys.subarray(begin, end), begin + shift);
  resizeKeys(source, begin);
  const ends = source.base + END;
  for (let i = 0; i < moved; i += 1) target.columns[target.base + END + base + i] = (source.columns[ends + from + i] as number) + shift;
  source.columns.fill(0, ends + from, ends + to);
  const quads = source.base + MAIN;
  target.columns.set(source.columns.subarray(quads + from * QUAD, quads + to * QUAD), target.base + MAIN + base * QUAD);
  source.columns.fill(0, quads + from * QUAD, quads + to * QUAD);
  const places = source.base + PLACE;
  target.columns.set(source.columns.subarray(places + from, places + to), target.base + PLACE + base);
  source.columns.fill(0, places + from, places + to);
  source.histories?.moveTo(historiesOf(target), from, to, base);
  forgetEmptyHistories(source);
  forgetEmptyHistories(target);
  target.size = base + moved;
  target.live += live;
  source.size = from;
  source.live -= live;
  setHeads(target, target.size);
  setHeads(source, from);
}
