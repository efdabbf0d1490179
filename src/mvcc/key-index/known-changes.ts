/** History queries on the index: by key, by range and by revision. Each function does one slice. */
import type { KeyString } from "../../base/bytes/bytes.ts";
import { changeAt, changeCount } from "./key-changes.ts";
import { QUAD } from "./key-index.ts";
import { childSlot, firstKey, isLive, keyAt, type Leaf, lowerBound, MAIN, type Node, PLACE } from "./tree-node.ts";
import { walkLeaves } from "./tree-walks.ts";

/** One change. Version 0 is a deletion. */
export interface KnownChange {
  readonly key: KeyString;
  readonly main: number;
  readonly sub: number;
  readonly create: number;
  readonly version: number;
  /** The key-value's possible place in the range cache; 0 or absent for none. */
  readonly place?: number;
}

/** Changes above `after`, at or below `upTo`. */
export interface Span {
  readonly after: number;
  readonly upTo: number;
}

/** Visits the changes of the key at `slot`, newest first, until `visit` returns true. */
export function eachChange(
  leaf: Leaf,
  slot: number,
  visit: (main: number, sub: number, create: number, version: number, place: number) => boolean | undefined,
): void {
  let place = isLive(leaf, slot) ? (leaf.columns[leaf.base + PLACE + slot] as number) : 0;
  for (let n = changeCount(leaf, slot) - 1; n >= 0; n -= 1, place = 0) {
    const { main, sub, create, version } = changeAt(leaf, slot, n);
    if (visit(main, sub, Math.abs(create), version, place) === true) return;
  }
}

/** Whether the key at `slot` has changed after that revision. */
function isNewer({ base, columns }: Leaf, slot: number, after: number): boolean {
  return (columns[base + MAIN + slot * QUAD] as number) > after;
}

/** A deleted key. */
export interface DeletedKey {
  /** The revision that deleted it. */
  readonly deleted: number;
  /** The last version before the deletion. */
  readonly last: KnownChange;
}

/**
 * Appends up to `max` keys that are deleted at `span.upTo` and existed after `span.after`. Returns
 * the key to resume from.
 */
export function deletedKeys(
  root: Node,
  from: KeyString,
  to: KeyString | undefined,
  leavesMax: number,
  { after, upTo }: Span,
  into: DeletedKey[],
  max: number,
): KeyString | undefined {
  let stopped: KeyString | undefined;
  const next = walkLeaves(root, from, to, leavesMax, (leaf, begin, end) => {
    if (leaf.live === leaf.size && leaf.lastMain <= upTo) return undefined;
    for (let slot = begin; slot < end; slot += 1) {
      if (into.length === max) {
        stopped = keyAt(leaf, slot);
        return true;
      }
      let deleted = 0;
      eachChange(leaf, slot, (main, sub, create, version, place) => {
        if (main > upTo) return undefined;
        if (deleted === 0) {
          if (version !== 0 || main <= after) return true;
          deleted = main;
          return undefined;
        }
        // The deleting transaction itself put this version, so it was never visible.
        if (main === deleted) return undefined;
        if (version !== 0) into.push({ deleted, last: { key: keyAt(leaf, slot), main, sub, create, version, place } });
        return true;
      });
    }
    return undefined;
  });
  return stopped ?? next;
}

/**
 * Counts the span's changes into `bars`, each `width` revisions wide. Returns the key to resume
 * from.
 */
export function countChanges(
  root: Node,
  from: KeyString,
  to: KeyString | undefined,
  leavesMax: number,
  { after, upTo }: Span,
  width: number,
  bars: number[],
): KeyString | undefined {
  return walkLeaves(root, from, to, leavesMax, (leaf, begin, end) => {
    if (leaf.lastMain <= after) return undefined;
    for (let slot = begin; slot < end; slot += 1) {
      eachChange(leaf, slot, (main) => {
        if (main <= after) return true;
        if (main <= upTo) {
          const bar = Math.floor((main - after - 1) / width);
          bars[bar] = (bars[bar] ?? 0) + 1;
        }
        return undefined;
      });
    }
    return undefined;
  });
}

/** The changes of one revision, as far as they are listed. */
export interface ChangedTogether {
  readonly main: number;
  /** The total, including changes that are not listed. */
  count: number;
  readonly changes: KnownChange[];
}

/** The newest changes of a span, and the revision down to which they are complete. */
export interface Newest {
  /** Newest first, each in the order of the transaction. */
  readonly groups: readonly ChangedTogether[];
  /** Revisions at or below it have not been gathered. */
  readonly reached: number;
}

/**
 * The first leaf with keys at or above `from` that has changed after that revision; undefined if
 * there is none before `to`.
 */
function changedLeaf(node: Node, from: KeyString, to: KeyString | undefined, after: number): Leaf | undefined {
  if (node.lastMain <= after) return undefined;
  if (node.isLeaf) return node;
  const last = to === undefined ? node.children.length - 1 : childSlot(node, to);
  for (let slot = childSlot(node, from); slot <= last; slot += 1) {
    const found = changedLeaf(node.children[slot] as Node, from, to, after);
    if (found !== undefined) return found;
  }
  return undefined;
}

function later(from: KeyString, leaf: Leaf): KeyString {
  const first = firstKey(leaf);
  return first !== undefined && first > from ? first : from;
}

/** The probe settles for its result after examining this many changes. */
const PROBED_CHANGES = 4096;
/** The cost of scanning a mostly unchanged leaf, in changes examined. */
const LEAF_WORK = 8;

/** Keeps the `max` greatest numbers added. */
class Greatest {
  readonly #max: number;
  /** Ascending. */
  readonly #numbers: number[] = [];

  constructor(max: number) {
    this.#max = max;
  }

  /** Undefined until `max` numbers have been added. */
  get least(): number | undefined {
    return this.#numbers.length < this.#max ? undefined : this.#numbers[0];
  }

  add(number: number): void {
    const numbers = this.#numbers;
    let at = numbers.length;
    while (at > 0 && (numbers[at - 1] as number) > number) at -= 1;
    numbers.splice(at, 0, number);
    if (numbers.length > this.#max) numbers.shift();
  }
}

/**
 * Finds the newest changes of a span without a full scan, using the newest revision that each tree
 * node records. The result is a revision that at least `changesMax` changes follow. If there are
 * fewer, or the work budget runs out, it is an earlier revision.
 */
export class NewestProbe {
  readonly #from: KeyString;
  readonly #to: KeyString | undefined;
  readonly #span: Span;
  readonly #changesMax: number;
  #after: number;
  #found: KnownChange[] = [];
  #left = PROBED_CHANGES;

  constructor(from: KeyString, to: KeyString | undefined, span: Span, changesMax: number) {
    this.#from = from;
    this.#to = to;
    this.#span = span;
    this.#changesMax = changesMax;
    this.#after = span.after;
  }

  after(root: Node): number {
    // Each leaf's `lastMain` shows where to search. It may be too high, so the search may find
    // fewer changes than expected.
    const { after, upTo } = this.#span;
    const ofLeaves = new Greatest(this.#changesMax + Math.ceil(this.#changesMax / 4));
    this.#visitNewLeaves(root, ({ lastMain }) => this.#seen(ofLeaves, lastMain <= upTo ? lastMain : 0));
    if (this.#gather(root) < this.#changesMax && this.#after > after) {
      this.#after = after;
      this.#gather(root);
    }
    return this.#after;
  }

  /** Returns the number of changes found. */
  #gather(root: Node): number {
    this.#found = [];
    this.#left = PROBED_CHANGES;
    const newest = new Greatest(this.#changesMax);
    this.#visitNewLeaves(root, (leaf) => this.#gatherIn(newest, leaf));
    return this.#found.length;
  }

  /**
   * All changes after the probed revision, and some before. Undefined if the work budget ran out.
   */
  get found(): readonly KnownChange[] | undefined {
    return this.#left > 0 ? this.#found : undefined;
  }

  #seen(newest: Greatest, main: number): void {
    newest.add(main);
    this.#after = Math.max(this.#after, (newest.least ?? 0) - 1);
  }

  /** The leaves with something new, the newest ones first. */
  #visitNewLeaves(node: Node, visit: (leaf: Leaf) => void): void {
    if (node.isLeaf) {
      this.#left -= LEAF_WORK;
      visit(node);
      return;
    }
    const last = this.#to === undefined ? node.children.length - 1 : childSlot(node, this.#to);
    const newer: Node[] = [];
    for (let slot = childSlot(node, this.#from); slot <= last; slot += 1) {
      const child = node.children[slot] as Node;
      if (child.lastMain > this.#after) newer.push(child);
    }
    for (const child of newer.sort((a, b) => b.lastMain - a.lastMain)) {
      if (this.#left <= 0 || child.lastMain <= this.#after) return;
      this.#visitNewLeaves(child, visit);
    }
  }

  #gatherIn(newest: Greatest, leaf: Leaf): void {
    const end = this.#to === undefined ? leaf.size : lowerBound(leaf, this.#to);
    for (let slot = lowerBound(leaf, this.#from); slot < end; slot += 1) {
      if (isNewer(leaf, slot, this.#after)) this.#gatherAt(newest, leaf, slot);
    }
  }

  /**
   * Separate from the loop over slots, which would otherwise allocate a closure context per slot.
   */
  #gatherAt(newest: Greatest, leaf: Leaf, slot: number): void {
    eachChange(leaf, slot, (main, sub, create, version, place) => {
      this.#left -= 1;
      if (main <= this.#after || this.#left < -PROBED_CHANGES) return true;
      if (main > this.#span.upTo) return undefined;
      this.#found.push({ key: keyAt(leaf, slot), main, sub, create, version, place });
      this.#seen(newest, main);
      return undefined;
    });
  }
}

/**
 * Gathers the newest revisions of a span that have `changesMax` changes together, or one revision
 * with more.
 */
export class NewestChanges {
  readonly #span: Span;
  readonly #changesMax: number;
  readonly #listedMax: number;
  readonly #revisions = new Map<number, ChangedTogether>();
  #after: number;
  #count = 0;
  /** Old revisions are dropped once this many changes are held. */
  #forgetFrom: number;

  /**
   * @param after revisions at or below it are already known to be too old
   * @param listedMax the most changes to list per revision
   */
  constructor(span: Span, after: number, changesMax: number, listedMax: number) {
    this.#span = span;
    this.#changesMax = changesMax;
    this.#listedMax = listedMax;
    this.#after = Math.max(after, span.after);
    this.#forgetFrom = 4 * changesMax;
  }

  /** Scans one slice of a range. Returns the key to resume from. */
  scanSlice(root: Node, from: KeyString, to: KeyString | undefined, leavesMax: number): KeyString | undefined {
    const { upTo } = this.#span;
    let next: KeyString | undefined = from;
    for (let looked = 0; looked < leavesMax && next !== undefined; looked += 1) {
      const leaf = changedLeaf(root, next, to, this.#after);
      if (leaf === undefined) return undefined;
      next = walkLeaves(root, later(next, leaf), to, 1, (found, begin, end) => {
        for (let slot = begin; slot < end; slot += 1) {
          if (!isNewer(found, slot, this.#after)) continue;
          eachChange(found, slot, (main, sub, create, version, place) => {
            if (main <= this.#after) return true;
            if (main <= upTo) this.add({ key: keyAt(found, slot), main, sub, create, version, place });
            return undefined;
          });
        }
        return undefined;
      });
    }
    return next;
  }

  /** Newest first, each in the order of the transaction. */
  get groups(): readonly ChangedTogether[] {
    this.#forgetOld();
    const groups = [...this.#revisions.values()].sort((a, b) => b.main - a.main);
    for (const { changes } of groups) changes.sort((a, b) => a.sub - b.sub);
    return groups;
  }

  /** Revisions at or below it have not been gathered; that of the span if all have. */
  get reached(): number {
    return this.#after;
  }

  /** A change of the span. What is too old is left out. */
  add(change: KnownChange): void {
    if (change.main <= this.#after) return;
    let group = this.#revisions.get(change.main);
    if (group === undefined) {
      group = { main: change.main, count: 0, changes: [] };
      this.#revisions.set(change.main, group);
    }
    group.count += 1;
    this.#count += 1;
    if (group.changes.length < this.#listedMax) group.changes.push(change);
    if (this.#count >= this.#forgetFrom) this.#forgetOld();
  }

  /** Drops revisions that are older than `changesMax` other changes. */
  #forgetOld(): void {
    let count = 0;
    let kept = 0;
    for (const main of [...this.#revisions.keys()].sort((a, b) => b - a)) {
      if (count >= this.#changesMax) {
        this.#revisions.delete(main);
        continue;
      }
      count += (this.#revisions.get(main) as ChangedTogether).count;
      kept = main;
    }
    // The remaining revisions are complete, so older ones can be skipped from now on.
    if (count >= this.#changesMax) this.#after = Math.max(this.#after, kept - 1);
    this.#count = count;
    this.#forgetFrom = 2 * count + 4 * this.#changesMax;
  }
}
