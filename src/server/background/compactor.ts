/** Physical compaction in the background (docs/reference/semantics.md, "Compaction"). */

import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { formatDurationMs } from "../../base/text/go-duration.ts";
import type { State } from "../state/state.ts";
import { Reclaimer } from "./reclaimer.ts";
import { UpkeepThrottle } from "./upkeep-throttle.ts";

const REMOVED_PER_WRITTEN = 3;

export interface CompactionRunnerOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  state(): State;
  /** For the merges that follow. See `staggerMsOf`. Default: 0. */
  staggerMs?(): number;
  readonly batchRevisions: number;
  readonly sleepMs: number;
  onFatal(error: Error): void;
  /** For metrics: the duration of a slice, and of the whole compaction including pauses. */
  onTimed?(work: "compaction-slice" | "compaction-pause" | "compaction", milliseconds: number): void;
  /** A slice has removed this many revisions. */
  onRemoved?(rows: number): void;
}

/**
 * A batch and its pause are split into up to this many slices, of at least SLICE_ROWS_MIN rows. A
 * write waits for several event-loop iterations, and so for several slices.
 */
const SLICES_PER_BATCH = 4;
const SLICE_ROWS_MIN = 250;

/** Removes compacted rows slice by slice, with pauses, so that other work continues. */
export class CompactionRunner {
  readonly #options: CompactionRunnerOptions;
  readonly #slices: number;
  #throttle = new UpkeepThrottle();
  #running = false;
  #stopped = false;
  #paused = false;
  readonly #reclaimer: Reclaimer;
  /** The slice under way; never rejects. */
  #current: Promise<void> = Promise.resolve();
  #timer: Timer | undefined;
  /** Identifies the current wait for readers or the store. Replacing or clearing it cancels it. */
  #wait: object | undefined;
  #startedMs = 0;
  #removedRows = 0;
  /** The store's count of written rows at the previous slice. */
  #appendedRows = 0;
  #waiters: { resolve: () => void; reject: (error: EtcdError) => void }[] = [];

  constructor(options: CompactionRunnerOptions) {
    this.#options = options;
    this.#reclaimer = new Reclaimer({ ...options, isHalted: () => this.#stopped || this.#paused, isCompacting: () => this.#running });
    this.#slices = Math.max(1, Math.min(SLICES_PER_BATCH, Math.floor(options.batchRevisions / SLICE_ROWS_MIN)));
  }

  /** Defined while disk space is being returned, and resolves afterwards. */
  get reclaiming(): Promise<void> | undefined {
    return this.#reclaimer.running;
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
    this.#removedRows = 0;
    this.#throttle = new UpkeepThrottle();
    this.#appendedRows = this.#options.state().store.appended.rows;
    this.#slice();
  }

  /** Called after applying entries. */
  considerReclaim(): void {
    this.#reclaimer.consider();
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
    this.#reclaimer.cancelTimers();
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
      .compactSlice(() => state.writer.batch, this.#sliceRows(state))
      .then(
        (done) => {
          if (this.#stopped) return;
          const now = clock.monotonicMs();
          const { rows, hashedRows, pauseMs, awaitsWrite } = state.store.lastCompactionSlice;
          this.#options.onTimed?.("compaction-slice", now - startMs);
          this.#options.onTimed?.("compaction-pause", pauseMs);
          this.#options.onRemoved?.(rows);
          this.#removedRows += rows;
          if (done) this.#report(state, now - this.#startedMs);
          state.writer.touch();
          if (this.#paused) return;
          if (!done) {
            const busyMs = hashedRows > 0 ? now - startMs : pauseMs;
            // Not after other slices: each batch adds links, which the next compaction must remove.
            if (awaitsWrite) this.#after(state.writer.flushed(), () => this.#sleep(0));
            else this.#sleep(this.#throttle.pauseMs(busyMs, rows + hashedRows, state.store.appended.rows));
            return;
          }
          this.#running = false;
          state.writer.flushed().then(
            () => {
              if (!this.#stopped && !this.#paused && state.store.compactionPending) this.#reclaimer.start();
              this.kick();
            },
            // The writer has already reported the failure.
            () => undefined,
          );
        },
        (error: unknown) => {
          if (!this.#stopped) this.#options.onFatal(Error.isError(error) ? error : new Error(String(error)));
        },
      );
  }

  /** On a busy event loop, small slices would remove fewer rows than are written between them. */
  #sliceRows({ store }: State): number {
    const { batchRevisions } = this.#options;
    const written = store.appended.rows - this.#appendedRows;
    this.#appendedRows += written;
    return Math.min(batchRevisions, Math.max(Math.floor(batchRevisions / this.#slices), REMOVED_PER_WRITTEN * written));
  }

  #sleep(leastMs: number): void {
    this.#timer = this.#options.clock.timer(Math.max(leastMs, this.#options.sleepMs / this.#slices), () => this.#slice());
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

  #report({ store, sizeInUse }: State, tookMs: number): void {
    this.#options.onTimed?.("compaction", tookMs);
    const fields = { "compact-revision": store.compactRevision, took: formatDurationMs(Math.round(tookMs)) };
    this.#options.logger.info(
      { ...fields, "removed-revisions": this.#removedRows, "current-db-size-in-use-bytes": sizeInUse },
      "finished scheduled compaction",
    );
  }

  #finished(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const waiter of waiters) waiter.resolve();
    this.#reclaimer.start();
  }
}
