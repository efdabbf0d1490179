/**
 * Feeds committed entries to the state machine in order, in slices short enough for the event loop.
 * It waits for rows that must be prefetched and for a lagging backend.
 */

import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { type AnySignal, addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { LogIndex } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { Entry } from "../../raft/index.ts";
import type { RaftRequest } from "../consensus/raft-request.ts";
import type { State } from "./state.ts";
import type { StateMachine } from "./state-machine.ts";

export interface ApplyLoopOptions {
  readonly stateMachine: StateMachine;
  state(): State;
  readonly clock: Clock;
  readonly defer: (fn: () => void) => void;
  readonly logger: Logger;
  /** Slower slices are logged. */
  readonly warningMs: number;
  onApplied(index: LogIndex): void;
  /** Resolves when watchers have received the applied events. Undefined if none are pending. */
  settled(): Promise<void> | undefined;
  /** For metrics: a slice took longer than that. */
  onSlow?(): void;
  onFatal(error: Error): void;
}

/** Entries per `execute` call. The elapsed time is checked between calls. */
const CHUNK = 256;
/** The loop yields to the event loop after this long. */
const SLICE_MS = 8;

export class ApplyLoop {
  readonly #options: ApplyLoopOptions;
  #queue: Entry[] = [];
  #at = 0;
  #busy = false;
  #long = false;
  #scheduled = false;
  #closed = false;
  readonly #closing = new AbortController();
  #paused = false;
  #idleWaiters: (() => void)[] = [];
  #indexWaiters: { index: LogIndex; resolve: () => void; reject: (error: EtcdError) => void }[] = [];

  constructor(options: ApplyLoopOptions) {
    this.#options = options;
  }

  /** A request is being executed in slices. */
  get appliesLongRequest(): boolean {
    return this.#long;
  }

  push(entries: readonly Entry[]): void {
    if (this.#closed) return;
    if (this.#at === this.#queue.length) {
      this.#queue = entries as Entry[];
      this.#at = 0;
    } else {
      this.#queue = this.#queue.slice(this.#at).concat(entries);
      this.#at = 0;
    }
    this.#run();
  }

  /**
   * Resolves when the applied index has reached `index`; rejects with timeout-waiting-applied after
   * `timeoutMs`.
   */
  waitFor(index: LogIndex, timeoutMs: number, signal: AnySignal | undefined): Promise<void> {
    if (this.#options.state().appliedIndex >= index) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const end = (error?: EtcdError): void => {
        timer.cancel();
        removeAbortListener(signal, onAbort);
        this.#indexWaiters = this.#indexWaiters.filter((one) => one !== waiter);
        if (error === undefined) resolve();
        else reject(error);
      };
      const onAbort = (): void => end(abortError(signal as AnySignal));
      const timer: Timer = this.#options.clock.timer(timeoutMs, () => end(rpcError("timeout-waiting-applied")));
      const waiter = { index, resolve: () => end(), reject: (error: EtcdError) => end(error) };
      addAbortListener(signal, onAbort);
      this.#indexWaiters.push(waiter);
    });
  }

  /**
   * Pauses after the current slice and drops entries up to `index`, which a snapshot covers.
   * Resolves when idle.
   */
  async pauseAt(index: LogIndex): Promise<void> {
    this.#paused = true;
    await this.#idle();
    this.#queue = this.#queue.slice(this.#at).filter((entry) => entry.index > index);
    this.#at = 0;
  }

  resume(): void {
    this.#paused = false;
    this.#wakeIndexWaiters();
    this.#run();
  }

  /** Nothing is applied any more; resolves when nothing runs. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#closing.abort(rpcError("server-stopped"));
    this.#queue = [];
    this.#at = 0;
    await this.#idle();
    for (const waiter of [...this.#indexWaiters]) waiter.reject(rpcError("server-stopped"));
  }

  #idle(): Promise<void> {
    return this.#busy ? new Promise((resolve) => this.#idleWaiters.push(resolve)) : Promise.resolve();
  }

  #run(): void {
    if (this.#busy || this.#scheduled || this.#paused || this.#closed) return;
    const { clock, stateMachine, warningMs } = this.#options;
    const started = clock.monotonicMs();
    while (this.#at < this.#queue.length) {
      const state = this.#options.state();
      if (!state.writer.applyMayProceed) {
        this.#await(state.writer.drained());
        return;
      }
      const end = Math.min(this.#queue.length, this.#at + CHUNK);
      let entries = this.#at === 0 && end === this.#queue.length ? this.#queue : this.#queue.slice(this.#at, end);
      try {
        let requests = stateMachine.decode(entries);
        const fitting = stateMachine.fitting(state, requests);
        if (fitting === 0) {
          this.#await(this.#executeLong(state, entries[0] as Entry, requests[0] as RaftRequest));
          return;
        }
        if (fitting < entries.length) {
          entries = entries.slice(0, fitting);
          requests = requests.slice(0, fitting);
        }
        const applied = stateMachine.execute(state, entries, requests, 0);
        if (applied === 0) {
          this.#await(this.#executeAfterPrefetch(state, entries, requests));
          return;
        }
        this.#applied(state, applied);
      } catch (error) {
        this.#fatal(error);
        return;
      }
      const settling = this.#options.settled();
      if (settling !== undefined) {
        this.#await(settling);
        return;
      }
      const took = clock.monotonicMs() - started;
      if (took > SLICE_MS) {
        this.#warn(took, warningMs, entries.length);
        if (this.#at < this.#queue.length) {
          this.#scheduled = true;
          this.#options.defer(() => {
            this.#scheduled = false;
            this.#run();
          });
          return;
        }
      }
    }
  }

  /**
   * Executes the head of the queue. Its offset may have changed during the prefetch, because `push`
   * rebuilds the queue.
   */
  async #executeAfterPrefetch(state: State, entries: readonly Entry[], requests: ReturnType<StateMachine["decode"]>): Promise<void> {
    const { stateMachine, settled } = this.#options;
    const isLoaded = await stateMachine.prefetch(state, requests, this.#closing.signal);
    if (this.#closed) return;
    if (!isLoaded) return this.#executeLong(state, entries[0] as Entry, requests[0] as RaftRequest);
    this.#applied(state, stateMachine.execute(state, entries, requests, 1));
    await settled();
  }

  async #executeLong(state: State, entry: Entry, request: RaftRequest): Promise<void> {
    const { stateMachine, clock, warningMs } = this.#options;
    const started = clock.monotonicMs();
    this.#long = true;
    await stateMachine.executeLong(state, entry, request, this.#closing.signal, () => this.#applied(state, 1));
    this.#long = false;
    this.#warn(clock.monotonicMs() - started, warningMs, 1);
  }

  /** Removes `count` applied entries from the queue. */
  #applied(state: State, count: number): void {
    this.#at += count;
    if (this.#at === this.#queue.length) {
      this.#queue = [];
      this.#at = 0;
    }
    this.#options.onApplied(state.appliedIndex);
    this.#wakeIndexWaiters();
  }

  #warn(took: number, warningMs: number, entries: number): void {
    if (took <= warningMs) return;
    this.#options.logger.warn({ took: `${took.toFixed(1)}ms`, entries }, "apply request took too long");
    this.#options.onSlow?.();
  }

  #await(work: Promise<unknown>): void {
    this.#busy = true;
    work.then(
      () => {
        this.#busy = false;
        const waiters = this.#idleWaiters;
        this.#idleWaiters = [];
        for (const wake of waiters) wake();
        this.#run();
      },
      (error: unknown) => {
        this.#busy = false;
        for (const wake of this.#idleWaiters.splice(0)) wake();
        this.#fatal(error);
      },
    );
  }

  #fatal(error: unknown): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#options.onFatal(Error.isError(error) ? error : new Error(String(error)));
  }

  #wakeIndexWaiters(): void {
    if (this.#indexWaiters.length === 0) return;
    const { appliedIndex } = this.#options.state();
    for (const waiter of [...this.#indexWaiters]) if (waiter.index <= appliedIndex) waiter.resolve();
  }
}
