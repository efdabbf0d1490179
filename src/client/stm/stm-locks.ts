/**
 * Keeps one connection's `stm` retries from conflicting with each other again. A retry waits while
 * another one runs that writes a key that it uses, or reads a key that it writes.
 *
 * A retry takes all of its locks or none, so a waiting retry blocks no other. Correctness does not
 * depend on the locks. If a holder stalls, as in an outage or on a nested `stm` that needs its keys,
 * the retries that wait for it all run without locks.
 */
import type { Clock } from "../../base/clock.ts";
import { unfakedTimer } from "../clock.ts";
import { unlessAborted } from "../deadline.ts";

/** The keys that a transaction used in its last run. */
export type Footprint = ReadonlyMap<string, "read" | "write">;

const STALL_MS = 1000;

interface Retry {
  readonly footprint: Footprint;
  readonly start: () => void;
  /** Leaves the queue that it is in, or releases its locks. */
  leave?: (() => void) | undefined;
}

interface Lock {
  holders: number;
  readonly isExclusive: boolean;
  readonly waiting: Set<Retry>;
}

const locksByConnection = new WeakMap<object, RetryLocks>();

export function retryLocksOf(client: { readonly cluster: object; readonly clock: Clock }): RetryLocks {
  const locks = locksByConnection.get(client.cluster) ?? new RetryLocks(client.clock);
  locksByConnection.set(client.cluster, locks);
  return locks;
}

class RetryLocks {
  readonly #clock: Clock;
  /** Only the locks that are held. */
  readonly #locks = new Map<string, Lock>();
  /** The queues of released locks, which the next holder takes over. */
  readonly #queues = new Map<string, Set<Retry>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Resolves to the function that releases the locks.
   * @throws the signal's error, after leaving the queue
   */
  async take(footprint: Footprint, signal: AbortSignal): Promise<() => void> {
    let start = (): void => undefined;
    const started = new Promise<void>((resolve) => {
      start = resolve;
    });
    const retry: Retry = { footprint, start };
    this.#admit(retry);
    try {
      await unlessAborted(started, signal);
    } catch (error) {
      retry.leave?.();
      throw error;
    }
    return () => retry.leave?.();
  }

  #admit(retry: Retry): void {
    for (const [key, access] of retry.footprint) {
      const lock = this.#locks.get(key);
      if (lock === undefined || (access === "read" && !lock.isExclusive)) continue;
      lock.waiting.add(retry);
      retry.leave = () => lock.waiting.delete(retry);
      return;
    }
    for (const [key, access] of retry.footprint) {
      const lock = this.#locks.get(key) ?? { holders: 0, isExclusive: access === "write", waiting: this.#queues.get(key) ?? new Set() };
      lock.holders += 1;
      this.#locks.set(key, lock);
    }
    const stall = unfakedTimer(this.#clock, STALL_MS, () => this.#release(retry, true));
    retry.leave = () => {
      stall.cancel();
      this.#release(retry, false);
    };
    retry.start();
  }

  #release(holder: Retry, hasStalled: boolean): void {
    holder.leave = undefined;
    for (const key of holder.footprint.keys()) {
      const lock = this.#locks.get(key) as Lock;
      lock.holders -= 1;
      if (hasStalled) {
        for (const retry of lock.waiting) retry.start();
        lock.waiting.clear();
      }
      if (lock.holders > 0) continue;
      this.#locks.delete(key);
      this.#queues.set(key, lock.waiting);
    }
    for (const [key, waiting] of this.#queues) {
      for (const retry of waiting) {
        const lock = this.#locks.get(key);
        if (lock !== undefined && (lock.isExclusive || retry.footprint.get(key) === "write")) break;
        waiting.delete(retry);
        this.#admit(retry);
      }
    }
    this.#queues.clear();
  }
}
