import type { Clock, Timer } from "../../base/clock.ts";
import { CopyTooSlowError } from "./errors.ts";

export interface WatchedCopy {
  /** True while a compaction waits for the end of the copy. */
  readonly holdsUp: boolean;
  close(reason?: Error): void;
}

/** The window over which throughput is measured while a compaction waits. */
const WINDOW_MS = 60_000;
/** The minimum average throughput, the same as for snapshots between members. */
const BYTES_PER_SECOND_MIN = 64 * 1024;
const CHECKS_PER_WINDOW = 6;

/**
 * Aborts a snapshot for a member that receives it so slowly that it would block a compaction
 * indefinitely. While no compaction waits, a copy costs almost nothing and has no time limit.
 */
export class SlowCopyWatchdog {
  readonly #clock: Clock;
  readonly #copy: WatchedCopy;
  #timer: Timer;
  /** The start of the current window. Undefined while no compaction waits. */
  #sinceMs: number | undefined;
  #movedBytes = 0;

  constructor(clock: Clock, copy: WatchedCopy) {
    this.#clock = clock;
    this.#copy = copy;
    this.#timer = this.#arm();
  }

  /** Records bytes consumed by the reader. */
  moved(bytes: number): void {
    this.#movedBytes += bytes;
  }

  stop(): void {
    this.#timer.cancel();
  }

  #arm(): Timer {
    return this.#clock.timer(WINDOW_MS / CHECKS_PER_WINDOW, () => {
      if (this.#check()) this.#timer = this.#arm();
      else this.#copy.close(new CopyTooSlowError());
    });
  }

  #check(): boolean {
    const now = this.#clock.monotonicMs();
    if (!this.#copy.holdsUp) {
      this.#sinceMs = undefined;
      return true;
    }
    if (this.#sinceMs !== undefined && now - this.#sinceMs < WINDOW_MS) return true;
    const isFast = this.#sinceMs === undefined || (this.#movedBytes * 1000) / (now - this.#sinceMs) >= BYTES_PER_SECOND_MIN;
    this.#sinceMs = now;
    this.#movedBytes = 0;
    return isFast;
  }
}
