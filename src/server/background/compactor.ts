/**
 * Physical compaction in the background, and the automatic compaction of the leader
 * (docs/reference/semantics.md, "Compaction").
 */

import * as api from "../../api/index.ts";
import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import type { Revision } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { State } from "../state/state.ts";

export interface CompactionRunnerOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  state(): State;
  readonly batchRevisions: number;
  readonly sleepMs: number;
  onFatal(error: Error): void;
  /** For metrics: the duration of a slice, and of the whole compaction including pauses. */
  onTimed?(work: "compaction-slice" | "compaction-pause" | "compaction", milliseconds: number): void;
  /** For metrics: the number of revisions removed. */
  onRemoved?(rows: number): void;
}

/** Removes compacted rows slice by slice, with pauses, so that other work continues. */
export class CompactionRunner {
  readonly #options: CompactionRunnerOptions;
  #running = false;
  #stopped = false;
  #paused = false;
  #isReclaiming = false;
  #reclaimsAgain = false;
  /** The slice under way; never rejects. */
  #current: Promise<void> = Promise.resolve();
  #timer: Timer | undefined;
  /** Identifies the current wait for readers or the store. Replacing or clearing it cancels it. */
  #wait: object | undefined;
  #startedMs = 0;
  #waiters: { resolve: () => void; reject: (error: EtcdError) => void }[] = [];

  constructor(options: CompactionRunnerOptions) {
    this.#options = options;
  }

  /** There may be something to remove. */
  kick(): void {
    if (this.#running || this.#stopped || this.#paused) return;
    if (!this.#options.state().store.compactionPending) {
      this.#finished();
      return;
    }
    this.#running = true;
    this.#startedMs = this.#options.clock.monotonicMs();
    this.#slice();
  }

  /** Resolves when nothing is left to remove and the removal is in the store. */
  finished(signal: AbortSignal | undefined): Promise<void> {
    if (this.#stopped) return Promise.reject(rpcError("server-stopped"));
    // While the state is replaced the new one is waited for.
    if (!this.#running && !this.#paused && !this.#options.state().store.compactionPending) return this.#options.state().writer.flushed();
    return new Promise((resolve, reject) => {
      const waiter = {
        resolve: (): void => {
          removeAbortListener(signal, onAbort);
          resolve();
        },
        reject,
      };
      const onAbort = (): void => {
        this.#waiters = this.#waiters.filter((one) => one !== waiter);
        reject(abortError(signal as AbortSignal));
      };
      addAbortListener(signal, onAbort);
      this.#waiters.push(waiter);
    });
  }

  /**
   * Resolves when no slice is running. None starts until {@link resume}. Used for snapshot
   * installation, so it does not wait for readers of the old state.
   */
  async pause(): Promise<void> {
    this.#paused = true;
    this.#wait = undefined;
    this.#timer?.cancel();
    await this.#current;
    this.#running = false;
  }

  resume(): void {
    this.#paused = false;
    this.kick();
  }

  stop(): void {
    this.#stopped = true;
    this.#wait = undefined;
    this.#timer?.cancel();
    for (const waiter of this.#waiters) waiter.reject(rpcError("server-stopped"));
    this.#waiters = [];
  }

  #slice(): void {
    const state = this.#options.state();
    // Deletions count as unwritten bytes. If they kept coming, the apply loop would never resume.
    const heldUp = state.store.removalHeldUp ?? (state.writer.applyMayProceed ? undefined : state.writer.drained());
    if (heldUp !== undefined) {
      this.#after(heldUp, () => this.#slice());
      return;
    }
    const { clock } = this.#options;
    const startMs = clock.monotonicMs();
    this.#current = state.store
      .compactSlice(() => state.batchForRemoval(), this.#options.batchRevisions)
      .then(
        (done) => {
          if (this.#stopped) return;
          const now = clock.monotonicMs();
          const { rows, pauseMs } = state.store.lastCompactionSlice;
          this.#options.onTimed?.("compaction-slice", now - startMs);
          this.#options.onTimed?.("compaction-pause", pauseMs);
          this.#options.onRemoved?.(rows);
          if (done) this.#options.onTimed?.("compaction", now - this.#startedMs);
          state.writer.touch();
          if (this.#paused) return;
          if (!done) {
            // A slice that removed nothing may be waiting for rows that are not written yet.
            if (rows === 0) this.#after(state.writer.flushed(), () => this.#sleep());
            else this.#sleep();
            return;
          }
          this.#running = false;
          state.writer.flushed().then(
            () => {
              if (!this.#stopped && !this.#paused && state.store.compactionPending) this.#reclaim();
              this.kick();
            },
            // The writer has already reported the failure.
            () => undefined,
          );
        },
        (error: unknown) => {
          if (!this.#stopped) this.#options.onFatal(error instanceof Error ? error : new Error(String(error)));
        },
      );
  }

  #sleep(): void {
    this.#timer = this.#options.clock.timer(this.#options.sleepMs, () => this.#slice());
  }

  #after(event: Promise<void>, resume: () => void): void {
    const wait = {};
    this.#wait = wait;
    event.then(
      () => {
        if (this.#wait === wait) resume();
      },
      // The writer has already reported the failure.
      () => undefined,
    );
  }

  #finished(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const waiter of waiters) waiter.resolve();
    this.#reclaim();
  }

  /** Only now, because a segment that is rewritten during a compaction would need it again. */
  #reclaim(): void {
    if (this.#isReclaiming) {
      this.#reclaimsAgain = true;
      return;
    }
    const { backend, writer } = this.#options.state();
    if (backend.reclaim === undefined) return;
    this.#isReclaiming = true;
    this.#reclaimsAgain = false;
    void backend
      .reclaim()
      .catch((error: unknown) => {
        // A store that has failed reports that by itself.
        if (this.#stopped || this.#paused || writer.failed !== undefined) return;
        this.#options.logger.warn({ error: String(error) }, "failed to return the disk space of compacted revisions");
      })
      .then(() => {
        this.#isReclaiming = false;
        if (this.#reclaimsAgain && !this.#stopped && !this.#paused) this.#reclaim();
      });
  }
}

export interface AutoCompactorOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly mode: "periodic" | "revision";
  /** Milliseconds or revisions; 0 = off. */
  readonly retention: number;
  isLeader(): boolean;
  revision(): Revision;
  compact(request: api.CompactionRequest): Promise<unknown>;
}

const HOUR_MS = 3_600_000;
const REVISION_MODE_MS = 300_000;
const SAMPLES_PER_PERIOD = 10;

export class AutoCompactor {
  readonly #options: AutoCompactorOptions;
  readonly #intervalMs: number;
  #timer: Timer | undefined;
  #samples: Revision[] = [];
  #lastMs: number;
  #compacted = 0;
  #stopped = false;

  constructor(options: AutoCompactorOptions) {
    this.#options = options;
    this.#intervalMs = options.mode === "periodic" ? Math.min(options.retention, HOUR_MS) / SAMPLES_PER_PERIOD : REVISION_MODE_MS;
    this.#lastMs = options.clock.monotonicMs();
  }

  start(): void {
    if (this.#options.retention > 0) this.#arm();
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #arm(): void {
    if (this.#stopped) return;
    this.#timer = this.#options.clock.timer(this.#intervalMs, () => {
      const target = this.#options.mode === "periodic" ? this.#periodicTarget() : this.#options.revision() - this.#options.retention;
      this.#compact(target).then(
        () => this.#arm(),
        () => this.#arm(),
      );
    });
  }

  /** The revision seen one retention ago, once per period; 0 when it is not time. */
  #periodicTarget(): Revision {
    const { retention, clock } = this.#options;
    this.#samples.push(this.#options.revision());
    const kept = Math.floor(retention / this.#intervalMs) + 1;
    while (this.#samples.length > kept) this.#samples.shift();
    const now = clock.monotonicMs();
    const due = this.#compacted === 0 && this.#samples.length < kept ? retention : Math.min(retention, HOUR_MS);
    if (now - this.#lastMs < due || this.#samples.length < kept) return 0;
    return this.#samples[0] as Revision;
  }

  async #compact(target: Revision): Promise<void> {
    const { logger, clock } = this.#options;
    if (target <= 0 || target === this.#compacted || !this.#options.isLeader()) return;
    logger.info({ revision: target, "compact-mode": this.#options.mode }, "starting auto compaction");
    try {
      await this.#options.compact(api.CompactionRequest.create({ revision: target }));
    } catch (error) {
      if (!(EtcdError.is(error) && error.reason === "compacted")) {
        logger.warn({ revision: target, error: String(error) }, "failed auto compaction");
        return;
      }
    }
    this.#compacted = target;
    this.#lastMs = clock.monotonicMs();
    logger.info({ revision: target, "compact-mode": this.#options.mode }, "completed auto compaction");
  }
}
