/**
 * Runs a suspect, which is a job that may have crashed its process, apart from the other jobs.
 *
 * Invariant: a process runs one suspect at a time, over all its queues and schedules. A job becomes
 * a suspect before its last redelivery. So a job that keeps crashing cannot use up the redeliveries
 * of another.
 *
 * Other jobs also pause around a suspect, so that they are not interrupted. That pause is bounded,
 * because any job may run for hours or wait for another one.
 */
import { pause } from "../../../base/async/waiting.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import { nextIteration } from "../../clock.ts";

const DRAIN_MS = 10_000;
const ALONE_MS = 10_000;
const POLL_MS = 50;

export interface IsolatedWorker {
  /** The number of jobs that it is claiming, running or acknowledging. */
  readonly heldCount: number;
  dispatchSoon(): void;
}

export class Isolation {
  /** No job may be claimed. */
  isPaused = false;
  readonly #clock: Clock;
  readonly #workers = new Set<IsolatedWorker>();
  #holder: IsolatedWorker | undefined;
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isFree(): boolean {
    return this.#holder === undefined;
  }

  add(worker: IsolatedWorker): void {
    this.#workers.add(worker);
  }

  /** The worker has lost its jobs. Its handlers may never end, so nothing waits for them. */
  remove(worker: IsolatedWorker): void {
    this.#workers.delete(worker);
    this.release(worker);
  }

  /**
   * Call it while {@link isFree}, with the suspect counted as held but not yet claimed. Resolves to
   * true when the worker may claim it. Call {@link release} in either case.
   */
  async acquire(worker: IsolatedWorker, isWanted: () => boolean): Promise<boolean> {
    const continues = (): boolean => this.#holder === worker && isWanted();
    const deadlineMs = this.#clock.monotonicMs() + DRAIN_MS;
    this.#holder = worker;
    // Every worker can claim once between two suspects, so that many of them starve no queue.
    await nextIteration(this.#clock);
    this.isPaused ||= continues();
    while (continues() && this.#heldCount > 1 && this.#clock.monotonicMs() < deadlineMs) await pause(this.#clock, POLL_MS, undefined);
    if (!continues()) return false;
    this.#timer = this.#clock.timer(ALONE_MS, () => this.#resume());
    return true;
  }

  release(worker: IsolatedWorker): void {
    if (this.#holder !== worker) return;
    this.#holder = undefined;
    this.#timer?.cancel();
    // The next suspect of another queue goes first.
    if (this.#workers.delete(worker)) this.#workers.add(worker);
    this.#resume();
  }

  get #heldCount(): number {
    return [...this.#workers].reduce((sum, { heldCount }) => sum + heldCount, 0);
  }

  #resume(): void {
    this.isPaused = false;
    for (const worker of this.#workers) worker.dispatchSoon();
  }
}
