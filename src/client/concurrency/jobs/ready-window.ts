/**
 * A worker's copy of the front of a queue. Polling the range instead would be slow, because a range
 * request steps over every deleted key that has not been compacted.
 */
import type { KeyValue } from "../../coding.ts";
import { isNewRecord, type JobRecord, jobRecord, type QueueLayout } from "./layout.ts";

/** The number of jobs that the window is filled to. */
export const WINDOW_SIZE = 1024;
/** Bounds the time that each worker gets to claim a job before the next one in line may. */
const STEAL_STEP_MS = { min: 10, max: 100 } as const;
const STEAL_STEPS_MAX = 5;
const NEGLECTED_MS = STEAL_STEPS_MAX * STEAL_STEP_MS.max;
/** The front of the queue has this many jobs for each that the workers can run concurrently. */
const LOOK_AHEAD = 2;

export interface ReadyJob {
  readonly key: string;
  readonly id: string;
  readonly revision: number;
  readonly record: Uint8Array;
  readonly dueAt: number;
  readonly hash: number;
  /** Positive for a suspect, which must run in isolation. */
  readonly probationMs: number;
  /** When this worker first found the job due and near the front, in monotonic time. */
  seenMs: number | undefined;
  /** It is deleted, or this worker has tried to claim it and the watch will delete it. */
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
  readonly #probationOf: (record: JobRecord) => number;
  /** Also holds deleted jobs, until a quarter are deleted. Splicing out each one is slow. */
  #sorted: ReadyJob[] = [];
  readonly #jobs = new Map<string, ReadyJob>();
  /** The greatest key that the window covers, or undefined if it covers the whole queue. */
  last: string | undefined;

  constructor(layout: QueueLayout, probationOf: (record: JobRecord) => number = () => 0) {
    this.#probationOf = probationOf;
    this.#layout = layout;
    this.last = layout.ready;
  }

  get needsRefill(): boolean {
    return this.last !== undefined && this.#jobs.size < WINDOW_SIZE / 2;
  }

  /** Appends the keys that follow {@link last}. */
  extend(kvs: readonly KeyValue<Uint8Array>[], more: boolean): void {
    this.last = more ? kvs.at(-1)?.key : undefined;
    for (const kv of kvs) this.put(kv);
  }

  put({ key, value, modRevision }: KeyValue<Uint8Array>): void {
    if ((this.last !== undefined && key > this.last) || this.#jobs.get(key)?.revision === modRevision) return;
    const id = this.#layout.idOf(key);
    const dueAt = this.#layout.dueAtOf(key) || 0;
    const probationMs = isNewRecord(value) ? 0 : this.#probationOf(jobRecord(value));
    const job = { key, id, revision: modRevision, record: value, dueAt, hash: hashOf(id), probationMs, seenMs: undefined, tried: false };
    const index = this.#indexOf(key);
    this.#sorted.splice(index, this.#sorted[index]?.key === key ? 1 : 0, job);
    this.#jobs.set(key, job);
    if (this.#jobs.size <= 2 * WINDOW_SIZE) return;
    this.#dropDeleted();
    for (const dropped of this.#sorted.splice(WINDOW_SIZE)) this.#jobs.delete(dropped.key);
    this.last = this.#sorted.at(-1)?.key;
  }

  delete(key: string): void {
    const job = this.#jobs.get(key);
    if (job === undefined) return;
    job.tried = true;
    this.#jobs.delete(key);
    if (4 * this.#jobs.size < 3 * this.#sorted.length) this.#dropDeleted();
  }

  #dropDeleted(): void {
    this.#sorted = this.#sorted.filter((job) => !job.tried || this.#jobs.has(job.key));
  }

  /**
   * Chooses jobs to claim, and says in how many milliseconds more of them may become available.
   *
   * If all workers tried the first job, all but one would waste a write. The hash of its ID
   * therefore assigns each job to one worker. A worker takes its own jobs near the front first. If
   * there are too few, it takes those of other workers: first the ones that have waited long, whose
   * worker is busy or dead, and then the newest, because their workers are claiming the oldest. This
   * only affects efficiency and order: the claim's transaction decides who runs a job. The first
   * suspect is returned separately.
   */
  choose(demand: Demand): { readonly jobs: readonly ReadyJob[]; readonly suspect: ReadyJob | undefined; readonly waitMs: number } {
    const { count, rank, workers, held, wallMs, monotonicMs } = demand;
    const own: ReadyJob[] = [];
    const neglected: ReadyJob[] = [];
    const others: ReadyJob[] = [];
    let suspect: ReadyJob | undefined;
    let waitMs = Number.POSITIVE_INFINITY;
    let lookAhead = LOOK_AHEAD * demand.capacity * workers;
    // A claim may wait for the worker's current write before it is sent.
    const stepMs = Math.min(Math.max(2 * demand.writeMs, STEAL_STEP_MS.min), STEAL_STEP_MS.max);
    for (const job of this.#sorted) {
      if (job.tried) continue;
      if (job.dueAt > wallMs) waitMs = Math.min(waitMs, job.dueAt - wallMs);
      if (job.dueAt > wallMs || own.length === count || lookAhead === 0) break;
      if (held.has(job.id)) continue;
      if (job.probationMs > 0) {
        suspect ??= job;
        continue;
      }
      job.seenMs ??= monotonicMs;
      lookAhead -= 1;
      const distance = (job.hash + rank) % workers;
      const waitedMs = monotonicMs - job.seenMs;
      const leftMs = Math.min(distance, STEAL_STEPS_MAX) * stepMs - waitedMs;
      if (distance === 0) own.push(job);
      else if (waitedMs >= NEGLECTED_MS) neglected.push(job);
      else if (leftMs <= 0) others.push(job);
      else waitMs = Math.min(waitMs, leftMs);
    }
    return { jobs: own.concat(neglected, others.reverse()).slice(0, count), suspect, waitMs };
  }

  /** The index of the first job whose key is not less than `key`. */
  #indexOf(key: string): number {
    const sorted = this.#sorted;
    if (sorted.length === 0 || (sorted[sorted.length - 1] as ReadyJob).key < key) return sorted.length;
    let low = 0;
    for (let high = sorted.length; low < high; ) {
      const middle = (low + high) >> 1;
      if ((sorted[middle] as ReadyJob).key < key) low = middle + 1;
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
