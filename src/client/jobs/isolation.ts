/**
 * Runs a suspect, which is a job that may have crashed its process, apart from the other jobs of all
 * queues and schedules. During its probation, no other suspect starts.
 *
 * Invariant: a job's last redelivery runs beside no other suspect. So a job that keeps crashing
 * cannot make a dead letter of another. With one redelivery, a single crash therefore makes its jobs
 * run one at a time. Running them side by side would break this invariant or the user's limit.
 *
 * Other jobs also pause around the start of a suspect, so that they are not interrupted. Most
 * crashes have other causes and leave many suspects, so these pauses are short and rationed.
 *
 * A job is a suspect after two crashes. Its probation then lasts up to 1 s, and four times as long
 * after each further crash. That of a last redelivery lasts until it ends. The pauses of other jobs
 * take at most a tenth of the time.
 */
import { pause } from "../../base/async/waiting.ts";
import type { Clock, Timer } from "../../base/clock.ts";

/** For the wait before a suspect starts, and again for the time after that. */
const PAUSE_MS_MAX = 5000;
/** Beyond the first few seconds, pauses take a tenth of the time. */
const PAUSES_APART = 10;
const POLL_MS = 50;

export interface IsolatedWorker {
  /** The number of jobs that it is claiming, running or acknowledging. */
  readonly heldCount: number;
  dispatchSoon(): void;
}

export interface Suspect {
  /** Infinity for its last redelivery. */
  readonly probationMs: number;
}

export class Isolation {
  readonly #clock: Clock;
  readonly #workers = new Set<IsolatedWorker>();
  readonly #running = new Map<Suspect, IsolatedWorker>();
  #onProbation: Suspect | undefined;
  readonly #timers: Timer[] = [];
  #pausedSinceMs: number | undefined;
  /** When the pauses so far are made up for. */
  #evenAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** No job may be claimed. */
  get isPaused(): boolean {
    return this.#pausedSinceMs !== undefined;
  }

  admits({ probationMs }: Suspect): boolean {
    return Number.isFinite(probationMs) ? this.#onProbation === undefined : this.#running.size === 0;
  }

  add(worker: IsolatedWorker): void {
    this.#workers.add(worker);
  }

  /** The worker has lost its jobs. Its handlers may never end, so nothing waits for them. */
  remove(worker: IsolatedWorker): void {
    this.#workers.delete(worker);
    for (const [suspect, owner] of this.#running) if (owner === worker) this.release(suspect);
  }

  /**
   * Call it for a suspect that this {@link admits}, and that counts as held but is not claimed yet.
   * Resolves to true when the worker may claim it. Call {@link release} in either case.
   */
  async acquire(worker: IsolatedWorker, suspect: Suspect, isWanted: () => boolean): Promise<boolean> {
    const clock = this.#clock;
    const startedMs = clock.monotonicMs();
    const continues = (): boolean => this.#onProbation === suspect && isWanted();
    this.#onProbation = suspect;
    this.#running.set(suspect, worker);
    // The next suspect of another queue goes first.
    if (this.#workers.delete(worker)) this.#workers.add(worker);
    if (this.#evenAtMs - startedMs < PAUSES_APART * PAUSE_MS_MAX) this.#pausedSinceMs = startedMs;
    // Suspects that have outlasted their probation are long jobs, so waiting for them is futile.
    while (this.isPaused && continues() && this.#heldCount > this.#running.size && clock.monotonicMs() - startedMs < PAUSE_MS_MAX)
      await pause(clock, POLL_MS, undefined);
    if (!continues()) return false;
    this.#timers.push(clock.timer(PAUSE_MS_MAX, () => this.#resume()));
    if (Number.isFinite(suspect.probationMs)) this.#timers.push(clock.timer(suspect.probationMs, () => this.#endProbation()));
    return true;
  }

  release(suspect: Suspect): void {
    this.#running.delete(suspect);
    if (this.#onProbation === suspect || this.#running.size === 0) this.#endProbation();
  }

  get #heldCount(): number {
    return [...this.#workers].reduce((sum, { heldCount }) => sum + heldCount, 0);
  }

  #endProbation(): void {
    this.#onProbation = undefined;
    for (const timer of this.#timers.splice(0)) timer.cancel();
    this.#resume();
  }

  #resume(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#evenAtMs = Math.max(this.#evenAtMs, nowMs) + PAUSES_APART * (nowMs - (this.#pausedSinceMs ?? nowMs));
    this.#pausedSinceMs = undefined;
    for (const worker of this.#workers) worker.dispatchSoon();
  }
}
