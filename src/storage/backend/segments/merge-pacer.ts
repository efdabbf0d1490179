/**
 * Decides how much a merge does between two pauses.
 *
 * A write waits for one step in each of its event-loop iterations, and a merge runs so rarely that
 * its code is ten times slower at first. So steps start small, and stay small while the throttle
 * pauses. They grow while it does not, because then no client writes, or the merge must catch up.
 */
import type { MergeStep, MergeThrottle } from "../backend.ts";

export const STEP_BYTES_MIN: number = 32 << 10;
export const STEP_BYTES_MAX: number = 512 << 10;
/** Sampling and compressing a byte takes about so many times as long as reading it. */
const COMPUTE_COST = 4;

/** A computation that yields the bytes that it has handled since its last yield. */
export type Work<Result> = Generator<number, Result, undefined>;

export interface MergePacerOptions {
  readonly nowMs: () => number;
  readonly yieldNow: () => Promise<void>;
  readonly throttle: MergeThrottle | undefined;
  /** Called after each pause. It may throw to end the merge. */
  readonly check: () => void;
}

export class MergePacer {
  readonly #options: MergePacerOptions;
  #stepBytes = STEP_BYTES_MIN;
  #startMs: number;

  constructor(options: MergePacerOptions) {
    this.#options = options;
    this.#startMs = options.nowMs();
  }

  /** The next read should get about so much. */
  get stepBytes(): number {
    return this.#stepBytes;
  }

  /** Ends a step. */
  async pause(step: MergeStep): Promise<void> {
    const { nowMs, yieldNow, throttle, check } = this.#options;
    const pause = throttle?.(nowMs() - this.#startMs, step);
    this.#stepBytes = pause === undefined ? Math.min(STEP_BYTES_MAX, 2 * this.#stepBytes) : STEP_BYTES_MIN;
    await (pause ?? yieldNow());
    check();
    this.#startMs = nowMs();
  }

  async run<Result>(work: Work<Result>): Promise<Result> {
    for (let bytes = 0; ;) {
      const next = work.next();
      if (next.done === true) return next.value;
      bytes += next.value;
      if (bytes * COMPUTE_COST < this.#stepBytes) continue;
      await this.pause({ kind: "plan", bytes });
      bytes = 0;
    }
  }
}
