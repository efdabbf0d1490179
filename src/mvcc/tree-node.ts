/**
 * The nodes of the tree index, with search and key movement. `tree-index.ts` explains the tree.
 *
 * A leaf concatenates its keys into one string. A million separate strings would fill most of the
 * heap, and every full garbage collection would visit them all. It also makes a substring search
 * one call per leaf (`tree-search.ts`).
 *
 * The "head" of a key is the six bytes after the node's common prefix, as a number. A search
 * compares the heads, which are contiguous in memory, and reads a key only when two heads are
 * equal. Each string comparison costs a cache miss and a call, and a lookup among a million keys
 * would need twenty.
 */
import { bytesOfKey, type KeyString, keyStringIn } from "../base/bytes/bytes.ts";
import { undoubled } from "../base/collections/undoubled.ts";
import { type KeyHistory, QUAD } from "./key-index.ts";

export const LEAF_KEYS_MAX = 128;
export const INNER_CHILDREN_MAX = 128;
/**
 * A node that shrinks below a quarter is joined with a neighbour if both then fill at most three
 * quarters.
 */
export const LEAF_KEYS_LOW = LEAF_KEYS_MAX / 4;
const LEAF_KEYS_JOINED = (LEAF_KEYS_MAX * 3) / 4;
/**
 * Bounds a leaf's text, which every insertion copies. Only a leaf with one or two keys may exceed
 * it.
 */
export const LEAF_TEXT_MAX = 64 * 1024;
export const INNER_CHILDREN_LOW = INNER_CHILDREN_MAX / 4;
export const INNER_CHILDREN_JOINED = (INNER_CHILDREN_MAX * 3) / 4;

/** Column offsets of slot 0 in a leaf. Quads have the same field order as in a KeyHistory. */
export const MAIN = LEAF_KEYS_MAX;
export const SUB = LEAF_KEYS_MAX + 1;
export const CREATE = LEAF_KEYS_MAX + 2;
export const VERSION = LEAF_KEYS_MAX + 3;
/**
 * Offset of slot 0's place: the location of its newest change in the `WireCache`, or 0 for none.
 */
export const PLACE = LEAF_KEYS_MAX * (1 + QUAD);
/**
 * Offset of the number that says where slot 0's key ends in the leaf's text. The number before it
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
  readonly columns: Float64Array;
  readonly base: number;
}

/**
 * Allocates the columns of leaves from shared arrays. A typed array per leaf would cost more to
 * create than to fill, and its header would add a cache miss. Freed pieces are reused.
 */
export class ColumnStore {
  readonly #free: Columns[] = [];
  #columns: Float64Array = new Float64Array(0);
  #used = 0;
  #leaves = CHUNK_LEAVES_MIN / 2;

  /** A piece of zeros. */
  take(): Columns {
    const free = this.#free.pop();
    if (free !== undefined) return free;
    if (this.#used === this.#columns.length) {
      this.#leaves = Math.min(this.#leaves * 2, CHUNK_LEAVES_MAX);
      this.#columns = new Float64Array(this.#leaves * LEAF_COLUMNS);
      this.#used = 0;
    }
    const base = this.#used;
    this.#used += LEAF_COLUMNS;
    return { columns: this.#columns, base };
  }

  /** The leaf is not used any more. */
  give({ columns, base }: Columns): void {
    columns.fill(0, base, base + LEAF_COLUMNS);
    this.#free.push({ columns, base });
  }
}

export class Leaf {
  readonly isLeaf = true;
  /** All keys, ascending; {@link keyAt} gives one. */
  text = "";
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
  histories: (KeyHistory | undefined)[] | undefined = undefined;
  size = 0;
  live = 0;
  /** At least the newest `main` in this leaf. */
  lastMain = 0;
  next: Leaf | undefined = undefined;
  previous: Leaf | undefined = undefined;

  constructor(memory: Columns) {
    this.columns = memory.columns;
    this.base = memory.base;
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

/**
 * The key at a used slot. It may reference the leaf's text, so use {@link ownKeyAt} to retain it.
 */
export function keyAt({ text, columns, base }: Leaf, slot: number): KeyString {
  const end = base + END + slot;
  return text.slice(columns[end - 1], columns[end]) as KeyString;
}

/** As `keyAt`, but copied. */
export function ownKeyAt(leaf: Leaf, slot: number): KeyString {
  return compact(keyAt(leaf, slot));
}

/** The first key; undefined if there is none. */
export function firstKey(leaf: Leaf): KeyString | undefined {
  return leaf.size === 0 ? undefined : keyAt(leaf, 0);
}

/** Where in the text of its leaf the key at `slot` begins. */
export function beginAt({ columns, base }: Leaf, slot: number): number {
  return columns[base + END + slot - 1] as number;
}

/** Where it ends. */
export function endAt({ columns, base }: Leaf, slot: number): number {
  return columns[base + END + slot] as number;
}

/** Copies a string. V8's slices and concatenations only point to their sources. */
function compact<Text extends string>(text: Text): Text {
  return keyStringIn(bytesOfKey(text as string as KeyString), 0, text.length) as string as Text;
}

/** Makes the keys of an empty leaf. */
export function setKeys(leaf: Leaf, keys: readonly KeyString[]): void {
  leaf.text = compact(keys.join(""));
  let end = 0;
  for (let slot = 0; slot < keys.length; slot += 1) {
    end += (keys[slot] as KeyString).length;
    leaf.columns[leaf.base + END + slot] = end;
  }
}

/** Puts a key between the `size` others. */
export function insertKey(leaf: Leaf, slot: number, size: number, key: KeyString): void {
  const { text, columns } = leaf;
  const { length } = key;
  const ends = leaf.base + END;
  const begin = columns[ends + slot - 1] as number;
  leaf.lacks = undefined;
  leaf.text = slot === size ? text + key : text.slice(0, begin) + key + text.slice(begin);
  for (let i = size; i > slot; i -= 1) columns[ends + i] = (columns[ends + i - 1] as number) + length;
  columns[ends + slot] = begin + length;
}

/** Takes one of `size` keys out. */
export function cutKey(leaf: Leaf, slot: number, size: number): void {
  const { text, columns } = leaf;
  const ends = leaf.base + END;
  const begin = columns[ends + slot - 1] as number;
  const end = columns[ends + slot] as number;
  leaf.text = text.slice(0, begin) + text.slice(end);
  for (let i = slot; i < size - 1; i += 1) columns[ends + i] = (columns[ends + i + 1] as number) - (end - begin);
  columns[ends + size - 1] = 0;
}

const HEAD_BYTES = 6;

/**
 * Six bytes of `text` from `from` on, as a number; bytes that do not come before `end` count as 0.
 */
export function headOf(text: string, from: number, end = text.length): number {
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
  const keyOf = (slot: number): KeyString => (node.isLeaf ? keyAt(node, slot) : (node.keys[slot] as KeyString));
  const first = keyOf(0);
  const length = commonLength(first, keyOf(size - 1));
  node.prefix = compact(first.slice(0, length));
  node.prefixLength = length;
  const { columns } = node;
  if (!node.isLeaf) {
    for (let i = 0; i < size; i += 1) columns[i] = headOf(node.keys[i] as KeyString, length);
    return;
  }
  const { text, base } = node;
  for (let i = 0; i < size; i += 1)
    columns[base + i] = headOf(text, (columns[base + END + i - 1] as number) + length, columns[base + END + i]);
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
function compareTails({ text, columns, base, prefixLength }: Leaf, slot: number, key: KeyString): number {
  const begin = (columns[base + END + slot - 1] as number) | 0;
  const length = ((columns[base + END + slot] as number) | 0) - begin;
  const common = Math.min(length, key.length);
  for (let i = prefixLength + HEAD_BYTES; i < common; i += 1) {
    const difference = text.charCodeAt(begin + i) - key.charCodeAt(i);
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

/** True if two leaves may become one. */
export function fitTogether(left: Leaf, right: Leaf): boolean {
  return left.size + right.size <= LEAF_KEYS_JOINED && left.text.length + right.text.length <= LEAF_TEXT_MAX / 2;
}

/** Living keys in the slots [from, to). */
export function liveIn(leaf: Leaf, from: number, to: number): number {
  if (leaf.live === leaf.size) return to > from ? to - from : 0;
  let live = 0;
  for (let slot = from; slot < to; slot += 1) if (leaf.columns[leaf.base + slot * QUAD + VERSION] !== 0) live += 1;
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
  const begin = source.columns[source.base + END + from - 1] as number;
  const shift = target.text.length - begin;
  target.lacks = undefined;
  target.text = compact(target.text + source.text.slice(begin));
  source.text = compact(source.text.slice(0, begin));
  const ends = source.base + END;
  for (let i = 0; i < moved; i += 1) target.columns[target.base + END + base + i] = (source.columns[ends + from + i] as number) + shift;
  source.columns.fill(0, ends + from, ends + to);
  const quads = source.base + MAIN;
  target.columns.set(source.columns.subarray(quads + from * QUAD, quads + to * QUAD), target.base + MAIN + base * QUAD);
  source.columns.fill(0, quads + from * QUAD, quads + to * QUAD);
  const places = source.base + PLACE;
  target.columns.set(source.columns.subarray(places + from, places + to), target.base + PLACE + base);
  source.columns.fill(0, places + from, places + to);
  if (source.histories !== undefined) {
    target.histories ??= new Array<KeyHistory | undefined>(LEAF_KEYS_MAX).fill(undefined);
    for (let i = 0; i < moved; i += 1) {
      target.histories[base + i] = source.histories[from + i];
      source.histories[from + i] = undefined;
    }
  }
  target.size = base + moved;
  target.live += live;
  source.size = from;
  source.live -= live;
  setHeads(target, target.size);
  setHeads(source, from);
}
