/**
 * The leases that have a deadline, grouped by its second. Every member keeps this index, so that it
 * can find the keys that are past their deadline but not deleted yet.
 */
import { STEP_ITEMS, type Steps, sortedInSteps } from "../base/async/steps.ts";
import type { KeyString } from "../base/bytes/bytes.ts";
import type { Lease } from "./lease-clocks.ts";

interface Group {
  readonly leases: Set<Lease>;
  /** Sorted on the first search, and dropped when a key is attached. It keeps detached keys. */
  keys: readonly KeyString[] | undefined;
  attachments: number;
}

export class DeadlineIndex {
  /** By the deadline, rounded up to whole seconds. */
  readonly #groups = new Map<number, Group>();
  #size = 0;
  #storedCount = 0;
  /** The lowest key of `#groups`. Undefined if it must be searched again. */
  #firstSecond: number | undefined;

  get size(): number {
    return this.#size;
  }

  /** The leases whose deadline has a row. */
  get storedCount(): number {
    return this.#storedCount;
  }

  /** Ignores a lease without a deadline, as `delete` and `onAttached` do. */
  add(lease: Lease): void {
    const second = secondOf(lease);
    if (second === undefined) return;
    const group = this.#groups.getOrInsertComputed(second, () => ({ leases: new Set(), keys: undefined, attachments: 0 }));
    group.leases.add(lease);
    this.#size += 1;
    if (lease.storedDeadlineMs !== undefined) this.#storedCount += 1;
    if (this.#firstSecond !== undefined) this.#firstSecond = Math.min(this.#firstSecond, second);
    this.onAttached(lease);
  }

  /** Call it before the lease's deadline changes. */
  delete(lease: Lease): void {
    const second = secondOf(lease);
    const leases = second === undefined ? undefined : this.#groups.get(second)?.leases;
    if (second === undefined || leases?.delete(lease) !== true) return;
    this.#size -= 1;
    if (lease.storedDeadlineMs !== undefined) this.#storedCount -= 1;
    if (leases.size > 0) return;
    this.#groups.delete(second);
    if (second === this.#firstSecond) this.#firstSecond = undefined;
  }

  onAttached(lease: Lease): void {
    const group = this.#size === 0 ? undefined : this.#groups.get(secondOf(lease) ?? 0);
    if (group === undefined) return;
    group.keys = undefined;
    group.attachments += 1;
  }

  clear(): void {
    this.#groups.clear();
    this.#size = 0;
    this.#storedCount = 0;
    this.#firstSecond = undefined;
  }

  *leases(): Generator<Lease, void, undefined> {
    for (const { leases } of this.#groups.values()) yield* leases;
  }

  /** False if no deadline is at or before that time. True may come up to a second early. */
  mayHaveOverdue(wallMs: number): boolean {
    if (this.#firstSecond === undefined) {
      this.#firstSecond = Number.POSITIVE_INFINITY;
      for (const second of this.#groups.keys()) this.#firstSecond = Math.min(this.#firstSecond, second);
    }
    return this.#firstSecond <= Math.ceil(wallMs / 1000);
  }

  /**
   * Shows `visit` every key of the range whose deadline is at or before that time, until it returns
   * false. It also shows other keys, so `visit` must check each.
   */
  *search(from: KeyString, to: KeyString, wallMs: number, visit: (key: KeyString) => boolean): Steps<void> {
    let visited = 0;
    for (const [second, group] of this.#groups) {
      if (++visited % STEP_ITEMS === 0) yield;
      if (second > Math.ceil(wallMs / 1000)) continue;
      const keys = group.keys ?? (yield* sortKeys(group));
      for (let at = firstFrom(keys, from); at < keys.length && (keys[at] as KeyString) < to; at += 1) {
        if (!visit(keys[at] as KeyString)) return;
        if (++visited % STEP_ITEMS === 0) yield;
      }
    }
  }
}

function secondOf({ deadlineMs }: Lease): number | undefined {
  return deadlineMs === undefined ? undefined : Math.ceil(deadlineMs / 1000);
}

function* sortKeys(group: Group): Steps<readonly KeyString[]> {
  const { attachments } = group;
  const all = [...group.leases].flatMap(({ keys }) => (typeof keys === "string" ? keys : (keys?.allKeys() ?? [])));
  const sorted = yield* sortedInSteps(all, (a, b) => (a < b ? -1 : a > b ? 1 : 0));
  if (group.attachments === attachments) group.keys = sorted;
  yield;
  return sorted;
}

function firstFrom(keys: readonly KeyString[], from: KeyString): number {
  let low = 0;
  for (let high = keys.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] as KeyString) < from) low = middle + 1;
    else high = middle;
  }
  return low;
}
