/**
 * ReadIndex for linearizable reads and leadership confirmation. Concurrent readers share one round,
 * and a round's context is never reused (test/failure-catalogue.md: BR15). A reader that
 * arrives during a round joins the next one, because the running round may have been confirmed
 * before the reader arrived.
 */

import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { type AnySignal, addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { LogIndex } from "../../base/ids.ts";
import type { ReadState } from "../../raft/index.ts";
import type { RequestIdGenerator } from "./request-id.ts";

export interface ReadBarrierOptions {
  readonly clock: Clock;
  readonly ids: RequestIdGenerator;
  readonly requestTimeoutMs: number;
  /** Maximum number of waiting readers. */
  readonly waitersMax: number;
  requestReadIndex(context: bigint): void;
  appliedIndex(): LogIndex;
  onSlow?: () => void;
  onFailed?: () => void;
}

interface Waiter {
  /** True if the waiter also waits until the read index is applied. */
  readonly reads: boolean;
  readonly resolve: () => void;
  readonly reject: (error: EtcdError) => void;
  detach: (() => void) | undefined;
  done: boolean;
}

interface Round {
  readonly waiters: Waiter[];
  /**
   * Any of the contexts sent for this round is good: all were sent after its last reader had
   * arrived.
   */
  readonly contexts: bigint[];
  readonly startedMs: number;
  index: LogIndex | undefined;
  /** While confirmed: ends the wait for the applier. */
  timer: Timer | undefined;
}

const RETRY_MS = 500;

export class ReadBarrier {
  readonly #options: ReadBarrierOptions;
  #next: Waiter[] = [];
  /** The round that awaits confirmation. */
  #round: Round | undefined;
  /** Confirmed, waiting for the applier; ascending by index. */
  #confirmed: Round[] = [];
  #timer: Timer | undefined;
  #stopped: EtcdError | undefined;
  #waiting = 0;

  constructor(options: ReadBarrierOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the local state includes everything that was committed when the call was made.
   */
  wait(signal?: AnySignal): Promise<void> {
    return this.#join(true, this.#options.waitersMax, signal);
  }

  /**
   * Resolves when a quorum has confirmed the leader after the call was made. Does not wait for the
   * apply loop. Its limit is higher than that of readers, because lease keep-alives depend on it.
   */
  confirm(signal?: AnySignal): Promise<void> {
    return this.#join(false, 2 * this.#options.waitersMax, signal);
  }

  #join(reads: boolean, waitingMax: number, signal: AnySignal | undefined): Promise<void> {
    if (this.#stopped !== undefined) return Promise.reject(this.#stopped);
    if (signal?.aborted === true) return Promise.reject(abortError(signal));
    if (this.#waiting >= waitingMax) return Promise.reject(rpcError("too-many-requests"));
    return new Promise<void>((resolve, reject) => {
      const waiter: Waiter = { reads, resolve, reject, detach: undefined, done: false };
      if (signal !== undefined) {
        const onAbort = (): void => this.#finish(waiter, abortError(signal));
        addAbortListener(signal, onAbort);
        waiter.detach = () => removeAbortListener(signal, onAbort);
      }
      this.#waiting++;
      this.#next.push(waiter);
      if (this.#round === undefined) this.#begin();
    });
  }

  onReadStates(states: readonly ReadState[]): void {
    for (const state of states) {
      const round = this.#round;
      if (round === undefined || !round.contexts.includes(state.context)) {
        this.#options.onSlow?.();
        continue;
      }
      round.index = state.index;
      this.#round = undefined;
      this.#timer?.cancel();
      for (const waiter of round.waiters) if (!waiter.reads) this.#finish(waiter);
      this.#confirmed.push(round);
      this.onApplied();
      if (this.#confirmed.includes(round)) {
        round.timer = this.#options.clock.timer(this.#options.requestTimeoutMs, () => this.#expireConfirmed(round));
      }
      if (this.#next.length > 0) this.#begin();
    }
  }

  /** The applier has moved on. */
  onApplied(): void {
    if (this.#confirmed.length === 0) return;
    const applied = this.#options.appliedIndex();
    this.#confirmed = this.#confirmed.filter((round) => {
      if ((round.index as LogIndex) > applied) return true;
      round.timer?.cancel();
      for (const waiter of round.waiters) this.#finish(waiter);
      return false;
    });
  }

  /**
   * Fails the unconfirmed round immediately, because it may never be confirmed after a leader
   * change.
   */
  onLeaderChanged(): void {
    const round = this.#round;
    if (round !== undefined) {
      this.#round = undefined;
      this.#timer?.cancel();
      this.#options.onFailed?.();
      for (const waiter of round.waiters) this.#finish(waiter, rpcError("leader-changed"));
    }
    if (this.#next.length > 0) this.#begin();
  }

  /**
   * Resends the request without waiting for the retry timer, once the leader has committed in its
   * term.
   */
  retryNow(): void {
    if (this.#round !== undefined) this.#requestReadIndex(this.#round);
  }

  /** Fails the readers that wait now. Later ones are served. */
  rejectReaders(error: EtcdError): void {
    for (const waiter of this.#waiters()) if (waiter.reads) this.#finish(waiter, error);
  }

  stop(error: EtcdError): void {
    if (this.#stopped !== undefined) return;
    this.#stopped = error;
    this.#timer?.cancel();
    for (const round of this.#confirmed) round.timer?.cancel();
    const all = this.#waiters();
    this.#next = [];
    this.#round = undefined;
    this.#confirmed = [];
    for (const waiter of all) this.#finish(waiter, error);
  }

  #waiters(): Waiter[] {
    return [...this.#next, ...(this.#round?.waiters ?? []), ...this.#confirmed.flatMap((round) => round.waiters)];
  }

  #begin(): void {
    const round: Round = {
      waiters: this.#next,
      contexts: [],
      startedMs: this.#options.clock.monotonicMs(),
      index: undefined,
      timer: undefined,
    };
    this.#next = [];
    this.#round = round;
    this.#requestReadIndex(round);
  }

  #requestReadIndex(round: Round): void {
    const context = this.#options.ids.next();
    round.contexts.push(context);
    this.#timer?.cancel();
    this.#timer = this.#options.clock.timer(RETRY_MS, () => this.#retry(round));
    this.#options.requestReadIndex(context);
  }

  #retry(round: Round): void {
    if (this.#round !== round) return;
    if (this.#options.clock.monotonicMs() - round.startedMs >= this.#options.requestTimeoutMs) {
      this.#round = undefined;
      this.#options.onFailed?.();
      for (const waiter of round.waiters) this.#finish(waiter, rpcError("timeout"));
      if (this.#next.length > 0) this.#begin();
      return;
    }
    this.#options.onSlow?.();
    this.#requestReadIndex(round);
  }

  /** Times out readers when the apply loop is stuck. */
  #expireConfirmed(round: Round): void {
    this.#confirmed = this.#confirmed.filter((one) => one !== round);
    this.#options.onFailed?.();
    for (const waiter of round.waiters) this.#finish(waiter, rpcError("timeout"));
  }

  #finish(waiter: Waiter, error?: EtcdError): void {
    if (waiter.done) return;
    waiter.done = true;
    waiter.detach?.();
    this.#waiting--;
    if (error === undefined) waiter.resolve();
    else waiter.reject(error);
  }
}
