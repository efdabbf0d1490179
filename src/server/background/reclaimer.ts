/** Runs the store's reclaims one at a time, and through them its conversion to format 3. */

import { pause } from "../../base/async/waiting.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { State } from "../state/state.ts";
import { UpkeepThrottle } from "./upkeep-throttle.ts";

/** A conversion that made no progress is tried again after this time. */
const RETRY_MS = 5000;
/** Examining dictionaries reads every segment, so it waits this long while the member starts. */
const START_MS = 5000;

export interface ReclaimerOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  state(): State;
  /** See `staggerMsOf`. Default: 0. */
  staggerMs?(): number;
  /** True while the member stops, or replaces its state. */
  isHalted(): boolean;
  /** A segment that is rewritten during a compaction would need it again. */
  isCompacting(): boolean;
}

function unconvertedBytes(backend: State["backend"]): number {
  return backend.formatStatus?.().brotliBytes ?? 0;
}

export class Reclaimer {
  readonly #options: ReclaimerOptions;
  #running: Promise<void> | undefined;
  #runsAgain = false;
  #retry: Timer | undefined;
  #startTimer: Timer | undefined;
  #isStarting = true;
  #seenState: State | undefined;
  #seenCheckpoint = 0;
  /** What the log last said about the conversion. */
  #conversion: "none" | "running" | "waiting" = "none";

  constructor(options: ReclaimerOptions) {
    this.#options = options;
  }

  /** Defined while disk space is being returned, and resolves afterwards. */
  get running(): Promise<void> | undefined {
    return this.#running;
  }

  /**
   * Reclaims once per checkpoint, when the store asks for it, and when it is found to need a
   * conversion. Leases and failed transactions leave garbage without ever causing a compaction.
   */
  consider(): void {
    const state = this.#options.state();
    const { checkpointSequence } = state.writer;
    const mayConvert = state !== this.#seenState && unconvertedBytes(state.backend) > 0;
    const isDue = mayConvert || checkpointSequence !== this.#seenCheckpoint || state.backend.isReclaimDue?.() === true;
    if (isDue && !this.#mayStart) return;
    this.#seenState = state;
    if (!isDue) return;
    this.#seenCheckpoint = checkpointSequence;
    this.start();
  }

  get #mayStart(): boolean {
    return !this.#options.isHalted() && !this.#options.isCompacting();
  }

  start(): void {
    if (this.#options.isHalted()) return;
    if (this.#running !== undefined) {
      this.#runsAgain = true;
      return;
    }
    const { clock, logger, isHalted } = this.#options;
    const { backend, writer, store } = this.#options.state();
    if (backend.reclaim === undefined) return;
    this.#runsAgain = false;
    this.#retry?.cancel();
    this.#startTimer ??= clock.timer(START_MS, () => {
      this.#isStarting = false;
      if (this.#mayStart) this.start();
    });
    const throttle = new UpkeepThrottle(this.#options.staggerMs?.());
    const bytesBefore = unconvertedBytes(backend);
    if (bytesBefore > 0 && this.#conversion === "none") {
      this.#conversion = "running";
      logger.info({ "unconverted-bytes": bytesBefore }, "converting the store to format 3");
    }
    this.#running = backend
      .reclaim((busyMs, { bytes }) => {
        const pauseMs = throttle.pauseMs(busyMs, bytes, store.appended.bytes);
        return pauseMs > 0 ? pause(clock, pauseMs, undefined) : undefined;
      }, this.#isStarting)
      .catch((error: unknown) => {
        // A store that has failed reports that by itself.
        if (!isHalted() && writer.failed === undefined)
          logger.warn({ error: String(error) }, "failed to return the disk space of deleted rows");
      })
      .then(() => {
        this.#running = undefined;
        if (isHalted()) return;
        this.#continueConversion(bytesBefore);
        if (this.#runsAgain) this.start();
      });
  }

  cancelTimers(): void {
    this.#retry?.cancel();
    this.#startTimer?.cancel();
  }

  /** Each reclaim converts one segment. While a compaction runs, its end starts the next. */
  #continueConversion(bytesBefore: number): void {
    const { clock, logger } = this.#options;
    const status = this.#options.state().backend.formatStatus?.();
    if (this.#conversion === "none" || status === undefined) return;
    const { brotliBytes, awaitedFreeBytes } = status;
    if (brotliBytes === 0) {
      this.#conversion = "none";
      logger.info({}, "converted the store to format 3");
      return;
    }
    const conversion = awaitedFreeBytes === undefined ? "running" : "waiting";
    if (conversion === "waiting" && this.#conversion !== conversion) {
      const fields = { "needed-free-bytes": awaitedFreeBytes, "unconverted-bytes": brotliBytes };
      logger.warn(fields, "the conversion to store format 3 waits for disk space; free some, and it resumes by itself");
    } else if (this.#conversion !== conversion) logger.info({}, "resumed the conversion to store format 3");
    this.#conversion = conversion;
    if (brotliBytes < bytesBefore) this.#runsAgain ||= this.#mayStart;
    else {
      this.#retry = clock.timer(RETRY_MS, () => {
        if (this.#mayStart) this.start();
      });
    }
  }
}
