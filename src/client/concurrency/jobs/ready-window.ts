/**
 * A worker's copy of the front of a queue. Polling the range instead would be slow, because a range
 * request steps over every deleted key that has not been compacted.
 */
import type { KeyValue } from "../../coding.ts";
import type { QueueLayout } from "./layout.ts";

/** The number of jobs that the window is filled to. */
export const WINDOW_SIZE = 1024;
/** Bounds the time that each worker gets to claim a job before the next one in line may. */
const STEAL_STEP_MS = { min: 10, max: 100 } as const;
const STEAL_STEPS_MAX = 5;

export interface ReadyJob {
  readonly key: string;
  readonly id: string;
  readonly revision: number;
  readonly record: Uint8Array;
  readonly dueAt: number;
  readonly hash: number;
  /** When this worker learned of the job, in monotonic time. */
  readonly seenMs: number;
  /** This worker has tried to claim it. The watch will remove it, whichever worker won. */
  tried: boolean;
}

export interface Demand {
  /** The number of jobs wanted now, and the most that this worker runs concurrently. */
  readonly count: number;
  readonly capacity: number;
  /** This worker's position among all workers, and their number. */
  readonly rank: number;
  readonly workers: number;
  /** The IDs of jobs that this worker is claiming or running. */
  readonly held: ReadonlySet<string>;
  /** How long this worker's last write took. */
  readonly writeMs: number;
  readonly wallMs: number;
  readonly monotonicMs: number;
}

/** Holds every `ready` key up to {@link last}, in key order. */
export class ReadyWindow {
  readonly #layout: QueueLayout;
  readonly #jobs: ReadyJob[] = [];
  /** The greatest key that the window covers, or undefined if it covers the whole queue. */
  last: string | undefined;

  constructor(layout: QueueLayout) {
    this.#layout = layout;
    this.last = layout.ready;
  }

  get needsRefill(): boolean {
    return this.last !== undefined && this.#jobs.length < WINDOW_SIZE / 2;
  }

  /** Appends the keys that follow {@link last}. */
  extend(kvs: readonly KeyValue<Uint8Array>[], more: boolean, monotonicMs: number): void {
    this.last = more ? kvs.at(-1)?.key : undefined;
    for (const kv of kvs) this.put(kv, monotonicMs);
  }

  put({ key, value, modRevision }: KeyValue<Uint8Array>, monotonicMs: number): void {
    if (this.last !== undefined && key > this.last) return;
    const index = this.#indexOf(key);
    const present = this.#jobs[index]?.key === key ? this.#jobs[index] : undefined;
    if (present?.revision === modRevision) return;
    const id = this.#layout.idOf(key);
    const dueAt = this.#layout.dueAtOf(key) || 0;
    const job = { key, id, revision: modRevision, record: value, dueAt, hash: hashOf(id), seenMs: monotonicMs, tried: false };
    this.#jobs.splice(index, present === undefined ? 0 : 1, job);
    if (this.#jobs.length <= 2 * WINDOW_SIZE) return;
    this.#jobs.length = WINDOW_SIZE;
    this.last = this.#jobs.at(-1)?.key;
  }

  delete(key: string): void {
    const index = this.#indexOf(key);
    if (this.#jobs[index]?.key === key) this.#jobs.splice(index, 1);
  }

  /**
   * Chooses jobs to claim, and says in how many milliseconds more of them may become available.
   *
   * If all workers tried the first job, all but one would waste a write. The hash of its ID
   * therefore assigns each job to one worker. A worker takes its own jobs near the front first. If
   * there are too few, it takes the oldest jobs of other workers, which may be busy or dead. This
   * only affects efficiency and order: the claim's transaction decides who runs a job.
   */
  choose(demand: Demand): { readonly jobs: readonly ReadyJob[]; readonly waitMs: number } {
    const { count, rank, workers, held, wallMs, monotonicMs } = demand;
    const own: ReadyJob[] = [];
    const others: ReadyJob[] = [];
    let waitMs = Number.POSITIVE_INFINITY;
    let lookAhead = 2 * demand.capacity * workers;
    // A claim may wait for the worker's current write before it is sent.
    const stepMs = Math.min(Math.max(2 * demand.writeMs, STEAL_STEP_MS.min), STEAL_STEP_MS.max);
    for (const job of this.#jobs) {
      if (job.dueAt > wallMs) waitMs = Math.min(waitMs, job.dueAt - wallMs);
      if (job.dueAt > wallMs || own.length === count || lookAhead === 0) break;
      if (job.tried || held.has(job.id)) continue;
      lookAhead -= 1;
      const distance = (job.hash + rank) % workers;
      const leftMs = Math.min(distance, STEAL_STEPS_MAX) * stepMs - Math.min(monotonicMs - job.seenMs, wallMs - job.dueAt);
      if (distance === 0) own.push(job);
      else if (leftMs <= 0) others.push(job);
      else waitMs = Math.min(waitMs, leftMs);
    }
    return { jobs: own.concat(others.slice(0, count - own.length)), waitMs };
  }

  /** The index of the first job whose key is not less than `key`. */
  #indexOf(key: string): number {
    let low = 0;
    for (let high = this.#jobs.length; low < high; ) {
      const middle = (low + high) >> 1;
      if ((this.#jobs[middle] as ReadyJob).key < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** FNV-1a without its low bits, which mix poorly. */
function hashOf(id: string): number {
  let hash = 0x811c9dc5;
  for (let index = 0; index < id.length; index += 1) hash = Math.imul(hash ^ id.charCodeAt(index), 0x01000193);
  return hash >>> 4;
}
