/** Waits that end on a result, a deadline or an abort signal, whichever comes first. */

import type { Clock, Timer } from "../clock.ts";
import { type AnySignal, addAbortListener, removeAbortListener } from "./abort-listeners.ts";

/** Creates the error for an aborted wait. */
export type AbortedError = (signal: AbortSignal) => unknown;

const reasonOf: AbortedError = (signal) => signal.reason;

const SETTLED = Promise.resolve();

/**
 * Like `queueMicrotask`, but without the async resource that Node creates each time. `fn` must not
 * throw.
 */
export function soon(fn: () => void): void {
  void SETTLED.then(fn);
}

/** Resolves after `ms`; rejects when the signal is aborted before. */
export function pause(clock: Pick<Clock, "timer">, ms: number, signal: AbortSignal | undefined, aborted = reasonOf): Promise<void> {
  if (signal?.aborted === true) return Promise.reject(aborted(signal));
  let timer: Timer | undefined;
  const over = new Promise<void>((resolve) => {
    timer = clock.timer(ms, resolve);
  });
  return unlessAborted(over, signal, aborted).finally(() => timer?.cancel());
}

/** Resolves after `ms`, or as soon as the signal is aborted. The caller checks the signal. */
export function pauseUnlessAborted(clock: Pick<Clock, "timer">, ms: number, signal: AbortSignal | undefined): Promise<void> {
  if (signal?.aborted === true) return Promise.resolve();
  return new Promise((resolve) => {
    const done = (): void => {
      timer.cancel();
      removeAbortListener(signal, done);
      resolve();
    };
    const timer = clock.timer(ms, done);
    addAbortListener(signal, done);
  });
}

/** Returns true if `promise` resolves or rejects within `ms`. A timeout does not cancel it. */
export function settlesWithin(clock: Pick<Clock, "timer">, ms: number, promise: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = clock.timer(ms, () => resolve(false));
    const settled = (): void => {
      timer.cancel();
      resolve(true);
    };
    promise.then(settled, settled);
  });
}

/**
 * Returns the result of `promise`, or rejects if the signal is aborted first. The promise is not
 * cancelled, and its later outcome is ignored.
 */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined, aborted = reasonOf): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(aborted(signal));
    if (signal.aborted) onAbort();
    else addAbortListener(signal, onAbort);
    promise.then(
      (value) => {
        removeAbortListener(signal, onAbort);
        resolve(value);
      },
      (error: unknown) => {
        removeAbortListener(signal, onAbort);
        reject(error);
      },
    );
  });
}

/** Creates the errors for an expired or aborted {@link Deadline}. */
export interface DeadlineErrors<E extends Error> {
  readonly expired: () => E;
  readonly aborted: (signal: AnySignal) => E;
}

/** Ends a multi-step call at its deadline or on its caller's signal, whichever comes first. */
export class Deadline<E extends Error> {
  /** Aborted with the error that ends the call. */
  readonly signal: AbortSignal;
  protected readonly controller = new AbortController();
  readonly #clock: Clock;
  readonly #errors: DeadlineErrors<E>;
  readonly #endsMs: number;
  readonly #timer: Timer | undefined;
  readonly #source: AnySignal | undefined;

  /** @param timeoutMs undefined: no deadline. Call {@link done} in any case. */
  constructor(clock: Clock, timeoutMs: number | undefined, source: AnySignal | undefined, errors: DeadlineErrors<E>) {
    this.#clock = clock;
    this.#errors = errors;
    this.signal = this.controller.signal;
    this.#source = source;
    this.#endsMs = timeoutMs === undefined ? Number.POSITIVE_INFINITY : clock.monotonicMs() + timeoutMs;
    this.#timer = timeoutMs === undefined ? undefined : clock.timer(timeoutMs, () => this.controller.abort(errors.expired()));
    if (source?.aborted === true) this.#onAbort();
    else addAbortListener(source, this.#onAbort);
  }

  /** The remaining time, or undefined without a deadline. */
  get leftMs(): number | undefined {
    return this.#endsMs === Number.POSITIVE_INFINITY ? undefined : Math.max(0, this.#endsMs - this.#clock.monotonicMs());
  }

  /** The error that ended the call, if it has ended. */
  get error(): E | undefined {
    return this.signal.aborted ? (this.signal.reason as E) : undefined;
  }

  throwIfOver(): void {
    const { error } = this;
    if (error !== undefined) throw error;
  }

  /** Resolves after `ms`; rejects when the call ends before. */
  pause(ms: number): Promise<void> {
    return pause(this.#clock, ms, this.signal);
  }

  /** Returns the result of `promise`, or rejects if the call ends first. */
  race<T>(promise: Promise<T>): Promise<T> {
    return unlessAborted(promise, this.signal);
  }

  /** Releases the timer and the abort listener. */
  done(): void {
    this.#timer?.cancel();
    removeAbortListener(this.#source, this.#onAbort);
  }

  readonly #onAbort = (): void => this.controller.abort(this.#errors.aborted(this.#source as AnySignal));
}
