/**
 * Ends a call when its signal is aborted, its deadline passes or the client closes, whichever is
 * first.
 */

import { rpcError } from "../api/index.ts";
import { addAbortListener, removeAbortListener } from "../base/async/abort-listeners.ts";
import * as waiting from "../base/async/waiting.ts";
import type { Clock } from "../base/clock.ts";
import type { EtcdError } from "../base/errors.ts";
import type { EndSignal } from "./end-signal.ts";
import { canceledError } from "./errors.ts";

/** Options accepted by every asynchronous call. */
export interface CallOptions {
  /** Cancels the call, which then rejects with `canceled` and the signal's reason as the cause. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Milliseconds until the call rejects with `deadline-exceeded`. Default: the client's
   * `timeoutMs`. 0 disables the timeout.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * The retry policy.
   * - "safe" (default): retry reads, and writes that certainly did not reach the cluster.
   * - "always": also retry other writes, which may then be applied twice. Use it for idempotent
   *   writes.
   * - "never": reject on the first failure.
   */
  readonly retry?: "safe" | "always" | "never" | undefined;
  /** Makes a member without a leader reject the call immediately instead of waiting for one. */
  readonly requireLeader?: boolean | undefined;
}

const ERRORS: waiting.DeadlineErrors<EtcdError> = { expired: () => rpcError("deadline-exceeded"), aborted: canceledError };

export class Deadline extends waiting.Deadline<EtcdError> {
  readonly #release: readonly (() => void)[];

  /**
   * Always call {@link done} afterward.
   * @param timeoutMs 0 or less for no deadline
   */
  constructor(clock: Clock, timeoutMs: number, source: AbortSignal | undefined, ...endings: readonly EndSignal[]) {
    super(clock, timeoutMs > 0 ? timeoutMs : undefined, source, ERRORS);
    for (const { error } of endings) if (error !== undefined) this.controller.abort(error);
    this.#release = endings.map((ending) => ending.onEnd((error) => this.controller.abort(error)));
  }

  override done(): void {
    super.done();
    for (const release of this.#release) release();
  }
}

/**
 * Returns a signal that is aborted when any of `signals` is, with the same reason. Call `done` to
 * remove the listeners.
 */
export function linked(...signals: readonly (AbortSignal | undefined)[]): { readonly signal: AbortSignal; done(): void } {
  const controller = new AbortController();
  const releases: (() => void)[] = [];
  for (const signal of signals) {
    if (signal === undefined) continue;
    const onAbort = (): void => controller.abort(signal.reason);
    if (signal.aborted) onAbort();
    addAbortListener(signal, onAbort);
    releases.push(() => removeAbortListener(signal, onAbort));
  }
  return {
    signal: controller.signal,
    done: () => {
      for (const release of releases) release();
    },
  };
}

/** Resolves after `ms`, or rejects with the signal's error if it is aborted first. */
export function pause(clock: Clock, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return waiting.pause(clock, ms, signal, canceledError);
}

/**
 * Settles like `promise`, or rejects with the signal's error if it is aborted first. The promise
 * then keeps running and its result is ignored.
 */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return waiting.unlessAborted(promise, signal, canceledError);
}
