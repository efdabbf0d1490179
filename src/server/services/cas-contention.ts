/**
 * Reduces compare-and-swap contention on hot keys.
 *
 * Of all clients that read the same value, only one can win. The others must read again, so with
 * many clients nearly all transactions are wasted. On a contended key, the losers therefore wait in
 * a queue. After each change, one of them receives its failure response with the new value and is
 * expected to write next. One client at a time holds the key's write slot.
 *
 * Correctness does not depend on this. Every wait is bounded, and a client that does not retry
 * delays the others only briefly.
 */

import { abortError } from "../../api/rpc-errors.ts";
import { type AnySignal, addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import type { KeyString } from "../../base/bytes/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { TextMap } from "../../base/collections/text-map.ts";

/** This many failed transactions within a second make a key contended. */
const LOSSES_MIN = 8;
const LOSSES_WITHIN_MS = 1000;
/** How long the queue waits for the retry of the client that received the new value. */
const RETRY_WAIT_MS = 20;
/** The queue is dissolved after this many clients in a row did not retry. */
const ABSENT_MAX = 3;
const KEYS_MAX = 1024;
/** Per key. */
const WAITING_MAX = 10_000;

interface Waiter {
  readonly resolve: (hasSlot: boolean) => void;
  readonly timer: Timer;
  readonly detach: () => void;
}

export class ContentionTracker {
  readonly #clock: Clock;
  readonly #keys = new TextMap<KeyString, KeyQueue>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** False while no failures are tracked, which lets transactions skip the lookup. */
  get any(): boolean {
    return this.#keys.size > 0;
  }

  /** The key's queue, if the key is contended. */
  at(key: KeyString): KeyQueue | undefined {
    const queue = this.#keys.get(key);
    return queue?.isContended === true ? queue : undefined;
  }

  /** Records a failed transaction. Returns the key's queue if the key is now contended. */
  recordFailure(key: KeyString): KeyQueue | undefined {
    let queue = this.#keys.get(key);
    if (queue === undefined) {
      if (this.#keys.size >= KEYS_MAX) this.#forget();
      if (this.#keys.size >= KEYS_MAX) return undefined;
      queue = new KeyQueue(this.#clock);
      this.#keys.set(key, queue);
    }
    queue.recordFailure();
    return queue.isContended ? queue : undefined;
  }

  #forget(): void {
    for (const [key, queue] of this.#keys) if (queue.isOver) this.#keys.delete(key);
  }
}

export class KeyQueue {
  readonly #clock: Clock;
  /** First come, first served. */
  readonly #waiting = new Set<Waiter>();
  #losses = 0;
  #countedFromMs = Number.NEGATIVE_INFINITY;
  #contendedUntilMs = Number.NEGATIVE_INFINITY;
  #taken = false;
  /** Set while the queue waits for the retry of the client that received the new value. */
  #retryTimer: Timer | undefined;
  #absent = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isContended(): boolean {
    return this.#waiting.size > 0 || this.#clock.monotonicMs() < this.#contendedUntilMs;
  }

  get isOver(): boolean {
    return !this.isContended && !this.#taken && this.#clock.monotonicMs() - this.#countedFromMs > LOSSES_WITHIN_MS;
  }

  recordFailure(): void {
    const now = this.#clock.monotonicMs();
    if (now - this.#countedFromMs > LOSSES_WITHIN_MS) {
      this.#countedFromMs = now;
      this.#losses = 0;
    }
    this.#losses += 1;
    if (this.#losses >= LOSSES_MIN || now < this.#contendedUntilMs) this.#contendedUntilMs = now + LOSSES_WITHIN_MS;
  }

  /**
   * Takes the write slot for a client that knows the latest value. False if another client is
   * writing.
   */
  tryTake(): boolean {
    if (this.#taken) return false;
    this.#taken = true;
    this.#retryTimer?.cancel();
    this.#retryTimer = undefined;
    this.#absent = 0;
    return true;
  }

  /**
   * Resolves with true when the caller holds the write slot, which it must release, or with false
   * after `waitMs`. Rejects if the signal aborts.
   */
  wait(waitMs: number, signal: AnySignal | undefined): Promise<boolean> {
    if (signal?.aborted === true) return Promise.reject(abortError(signal));
    if (waitMs <= 0 || this.#waiting.size >= WAITING_MAX) return Promise.resolve(false);
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        if (this.#remove(waiter)) reject(abortError(signal as AnySignal));
      };
      const waiter: Waiter = {
        resolve,
        timer: this.#clock.timer(waitMs, () => {
          if (this.#remove(waiter)) resolve(false);
        }),
        detach: () => removeAbortListener(signal, onAbort),
      };
      addAbortListener(signal, onAbort);
      this.#waiting.add(waiter);
      this.#next();
    });
  }

  /** Releases the slot after a write or an error. */
  release(): void {
    this.#taken = false;
    this.#next();
  }

  /** Releases the slot after the client was sent the latest value, and waits for its retry. */
  awaitRetry(): void {
    this.#taken = false;
    this.#retryTimer = this.#clock.timer(RETRY_WAIT_MS, () => {
      this.#retryTimer = undefined;
      this.#absent += 1;
      if (this.#absent >= ABSENT_MAX) this.#dissolve();
      else this.#next();
    });
  }

  #next(): void {
    if (this.#taken || this.#retryTimer !== undefined) return;
    for (const waiter of this.#waiting) {
      this.#remove(waiter);
      this.#taken = true;
      waiter.resolve(true);
      return;
    }
  }

  #dissolve(): void {
    this.#absent = 0;
    this.#losses = 0;
    this.#contendedUntilMs = Number.NEGATIVE_INFINITY;
    for (const waiter of [...this.#waiting]) if (this.#remove(waiter)) waiter.resolve(false);
  }

  #remove(waiter: Waiter): boolean {
    if (!this.#waiting.delete(waiter)) return false;
    waiter.timer.cancel();
    waiter.detach();
    return true;
  }
}
