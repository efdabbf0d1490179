/** Moves the jobs of a folder into their lines when they are due, even if no handler is free. */
import type { Clock, Timer } from "../../base/clock.ts";
import type { ReadyJob } from "./choice.ts";
import { BATCH_MAX, type Moves } from "./moves.ts";
import { pollingClock } from "./polling-clock.ts";
import { type ReadyWindow, SLEEP_MAX_MS } from "./ready-window.ts";

/** Every worker would try each move, so those of higher rank wait for the others first. */
const STAGGER = { stepMs: 50, stepsMax: 5 } as const;

export class Promoter {
  readonly #clock: Clock;
  readonly #jobs: Pick<ReadyWindow, "first">;
  readonly #dueInMs: (job: ReadyJob) => number;
  readonly #moves: Moves;
  readonly #retired: AbortController;
  #timer: Timer | undefined;
  #isBusy = false;

  /** @param retired stops the promoter, which also aborts it when a move fails */
  constructor(clock: Clock, jobs: Pick<ReadyWindow, "first">, dueInMs: (job: ReadyJob) => number, moves: Moves, retired: AbortController) {
    this.#clock = clock;
    this.#jobs = jobs;
    this.#dueInMs = dueInMs;
    this.#moves = moves;
    this.#retired = retired;
  }

  /** Call it once `retired` is aborted. */
  stop(): void {
    this.#timer?.cancel();
  }

  /** Call it when the jobs or this worker's rank among all workers have changed. */
  wake(rank: number): void {
    this.#timer?.cancel();
    if (this.#isBusy || this.#retired.signal.aborted) return;
    const [next] = this.#jobs.first(1);
    if (next === undefined) return;
    const staggerMs = Math.min(Math.max(rank, 0), STAGGER.stepsMax) * STAGGER.stepMs;
    const waitMs = this.#dueInMs(next) + staggerMs;
    if (waitMs > 0) {
      this.#timer = pollingClock(this.#clock, SLEEP_MAX_MS).timer(Math.ceil(waitMs), () => this.wake(rank));
      return;
    }
    const due = this.#jobs.first(BATCH_MAX).filter((job) => this.#dueInMs(job) + staggerMs <= 0);
    for (const job of due) job.tried = true;
    this.#isBusy = true;
    Promise.all(due.map((job) => this.#moves.promote(job))).then(
      () => {
        this.#isBusy = false;
        this.wake(rank);
      },
      (error: unknown) => this.#retired.abort(error),
    );
  }
}
