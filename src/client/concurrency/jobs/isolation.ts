/**
 * Runs a suspect, which is a job that may have crashed its process, apart from the other jobs of all
 * queues and schedules. During its probation, no other suspect starts.
 *
 * Invariant: a crash makes a dead letter of a suspect only if it ran beside no other suspect. So a
 * job that keeps crashing cannot make a dead letter of another.
 *
 * A last redelivery therefore runs alone, unless there has been only one crash. That mostly has
 * another cause, and running all its jobs one at a time would stall them. They start in quick
 * succession instead. If the process crashes again, each is delivered again: the one that started
 * last runs alone, and the bystanders get a longer probation. After a third crash, all run alone.
 *
 * After repeated crashes, other jobs also pause around the start of a suspect, so that they are not
 * interrupted. There may be many suspects, so these pauses are short and rationed.
 */
import { pause } from "../../../base/async/waiting.ts";
import type { Clock, Timer } from "../../../base/clock.ts";

/** For the wait before a suspect starts, and again for the time after that. */
const PAUSE_MS_MAX = 5000;
/** Beyond the first few seconds, pauses take a tenth of the time. */
const PAUSES_APART = 10;
const POLL_MS = 50;

export interface IsolatedWorker {
  /** The number of jobs that it is claiming, running or acknowledging. */
  readonly heldCount: number;
  /** The number of suspects that wait at the front of its queue. */
  readonly waitingSuspects: number;
  dispatchSoon(): void;
}

export interface Suspicion {
  /** Infinity if it runs alone. */
  readonly probationMs: number;
  /** It has no redelivery left after this one. */
  readonly isLast: boolean;
  readonly pausesOthers: boolean;
}

/** One attempt of a suspect. */
export type Suspect = Suspicion;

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

  /** Returns undefined if the suspect must wait. */
  admit(suspicion: Suspicion): Suspect | undefined {
    if (this.#running.size === 0 && (!Number.isFinite(suspicion.probationMs) || (suspicion.isLast && this.#waitingSuspects === 1)))
      return { ...suspicion, probationMs: Number.POSITIVE_INFINITY };
    return Number.isFinite(suspicion.probationMs) && this.#onProbation === undefined ? { ...suspicion } : undefined;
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
   * Call it for a suspect from {@link admit} that counts as held but is not claimed yet.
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
    if (suspect.pausesOthers && this.#evenAtMs - startedMs < PAUSES_APART * PAUSE_MS_MAX) this.#pausedSinceMs = startedMs;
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

  get #waitingSuspects(): number {
    return [...this.#workers].reduce((sum, { waitingSuspects }) => sum + waitingSuspects, 0);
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
