/**
 * Tracks the writes in flight that a limit admitted on a guess: that a comparison keeps its result,
 * that a deletion still finds its keys, or that a key has an update left. The index does not show
 * their changes yet, so a write that relies on the same keys must wait for them.
 *
 * Invariant: no later write overtakes the oldest waiting one with a change that it would wait for.
 */
import type { KeyInterval } from "../../auth/index.ts";
import type { KeyString } from "../../base/bytes/bytes.ts";

export class GuessedWrites {
  /** The number of writes that change each key. */
  readonly #keys = new Map<KeyString, number>();
  /** Ranges are rare, so they are searched one by one. */
  readonly #ranges = new Set<KeyInterval>();
  #oldest: { readonly ticket: number; readonly relied: readonly KeyInterval[] } | undefined;

  /** Tickets ascend in the order of arrival. After true, the caller must finally call {@link endWait}. */
  mustWait(ticket: number, relied: readonly KeyInterval[], changed: readonly KeyInterval[]): boolean {
    const older = this.#oldest !== undefined && this.#oldest.ticket < ticket ? this.#oldest : undefined;
    if (older?.relied.some((one) => changed.some((other) => overlap(one, other)))) return true;
    if (!relied.some((interval) => this.#changes(interval))) return false;
    if (older === undefined) this.#oldest = { ticket, relied };
    return true;
  }

  endWait(ticket: number): void {
    if (this.#oldest?.ticket === ticket) this.#oldest = undefined;
  }

  add(changed: readonly KeyInterval[]): void {
    for (const interval of changed) {
      if (isOneKey(interval)) this.#keys.set(interval.start, (this.#keys.get(interval.start) ?? 0) + 1);
      else this.#ranges.add(interval);
    }
  }

  /** Takes the same objects as {@link add}. */
  remove(changed: readonly KeyInterval[]): void {
    for (const interval of changed) {
      if (!isOneKey(interval)) this.#ranges.delete(interval);
      else if (this.#keys.get(interval.start) === 1) this.#keys.delete(interval.start);
      else this.#keys.set(interval.start, (this.#keys.get(interval.start) as number) - 1);
    }
  }

  #changes(interval: KeyInterval): boolean {
    const { start, end } = interval;
    for (const range of this.#ranges) if (overlap(range, interval)) return true;
    if (isOneKey(interval)) return this.#keys.has(start);
    for (const key of this.#keys.keys()) if (start <= key && key < end) return true;
    return false;
  }
}

function overlap(one: KeyInterval, other: KeyInterval): boolean {
  return one.start < other.end && other.start < one.end;
}

function isOneKey({ start, end }: KeyInterval): boolean {
  return end === `${start}\0`;
}
