/**
 * A worker's copy of the front of a queue. Polling the range instead would be slow, because a range
 * request steps over every deleted key that has not been compacted.
 */
import type { KeyValue } from "../values/coding.ts";
import { type Choice, chooseAmong, type Demand, type ReadyJob, readyJob } from "./choice.ts";
import type { JobRecord } from "./job-record.ts";
import type { QueueLayout } from "./layout.ts";

/** The number of jobs that the window is filled to. */
export const WINDOW_SIZE = 1024;
/** The wall clock may be set while the worker waits for a delayed job. */
export const SLEEP_MAX_MS = 30_000;

/** Holds every key of its folder up to {@link last}, in key order. */
export class ReadyWindow {
  readonly folder: string;
  readonly #layout: QueueLayout;
  readonly #probationOf: (record: JobRecord) => number;
  /** Also holds deleted jobs, until a quarter are deleted. Splicing out each one is slow. */
  #sorted: ReadyJob[] = [];
  readonly #jobs = new Map<string, ReadyJob>();
  /** The greatest key that the window covers, or undefined if it covers the whole queue. */
  last: string | undefined;

  constructor(layout: QueueLayout, probationOf: (record: JobRecord) => number = () => 0, folder = layout.ready) {
    this.#probationOf = probationOf;
    this.#layout = layout;
    this.folder = folder;
    this.last = folder;
  }

  get needsRefill(): boolean {
    return this.last !== undefined && this.#jobs.size < WINDOW_SIZE / 2;
  }

  /** The least mod revision in the folder. 0 if the window does not cover the whole folder. */
  get oldestRevision(): number {
    let oldest = this.last === undefined ? Number.POSITIVE_INFINITY : 0;
    if (oldest > 0) for (const { revision } of this.#jobs.values()) oldest = Math.min(oldest, revision);
    return oldest;
  }

  /** Appends the keys that follow {@link last}. */
  extend(kvs: readonly KeyValue<Uint8Array>[], more: boolean): void {
    this.last = more ? kvs.at(-1)?.key : undefined;
    for (const kv of kvs) this.put(kv);
  }

  put(kv: KeyValue<Uint8Array>): void {
    const { key, modRevision } = kv;
    if ((this.last !== undefined && key > this.last) || this.#jobs.get(key)?.revision === modRevision) return;
    const job = readyJob(this.#layout, kv, this.#probationOf);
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

  choose(demand: Demand): Choice {
    return chooseAmong(this.#sorted, demand);
  }

  /** The first `count` jobs that this worker has not tried, due or not. */
  first(count: number): readonly ReadyJob[] {
    const jobs: ReadyJob[] = [];
    for (const job of this.#sorted) if (!job.tried && jobs.push(job) === count) break;
    return jobs;
  }

  /** The index of the first job whose key is not less than `key`. */
  #indexOf(key: string): number {
    const sorted = this.#sorted;
    if (sorted.length === 0 || (sorted[sorted.length - 1] as ReadyJob).key < key) return sorted.length;
    let low = 0;
    for (let high = sorted.length; low < high;) {
      const middle = (low + high) >> 1;
      if ((sorted[middle] as ReadyJob).key < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
