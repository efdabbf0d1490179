/**
 * A worker's account of the `unsorted` folder. It chooses the jobs to sort next, and knows up to
 * which revision each line is sorted. So a line waits only for its own jobs, and not for an import
 * into another line.
 *
 * A window on the front of the folder would hide the lines behind an import. The worker therefore
 * counts every key, from one scan and then from its watch. It remembers the jobs of short backlogs,
 * and sorts those round-robin. It only counts the other jobs, which the window finds later.
 *
 * An import into many lines fills that memory, and makes a round long. The newest backlogs are
 * therefore always remembered, and get a share of each batch.
 */
import type { KeyValue } from "../values/coding.ts";
import { hashOf, type ReadyJob, readyJob } from "./choice.ts";
import type { QueueLayout } from "./layout.ts";
import { ReadyWindow } from "./ready-window.ts";

/** Lines with the same hash share a backlog, which bounds the memory. They wait for each other. */
const BACKLOGS_MAX = 2 ** 18;
const REMEMBERED_MAX = 8192;
/** One backlog may take this share of the free memory, which leaves some for the next one. */
const SHARE = 1 / 8;
/** The number of newest backlogs, and the jobs that each remembers even without free memory. */
const NEWEST = { backlogs: 256, jobs: 8 } as const;

interface Backlog {
  /** The remembered jobs, by key. */
  jobs: Map<string, ReadyJob> | undefined;
  /** The number of other jobs. None of them is older than `othersSince`, which is a revision. */
  others: number;
  othersSince: number;
}

export class UnsortedJobs {
  /** The caller fills it. */
  readonly window: ReadyWindow;
  readonly #layout: QueueLayout;
  readonly #backlogs = new Map<number, Backlog>();
  /** The `jobs` of all backlogs that have any. A backlog moves to the end when a job is sorted. */
  readonly #remembered = new Set<Map<string, ReadyJob>>();
  /** Oldest first. */
  readonly #newest = new Set<Backlog>();
  #rememberedJobs = 0;
  /** All events up to this revision are applied. */
  #revision = 0;
  #allSortedUpTo = 0;

  constructor(layout: QueueLayout) {
    this.#layout = layout;
    this.window = new ReadyWindow(layout, undefined, layout.unsorted);
  }

  /** Call it once for each key, from the scan or from its event. */
  add(kv: KeyValue<Uint8Array>): void {
    const slot = slotOf(this.#layout.lineOf(kv.key) as string);
    const backlog = this.#backlogs.get(slot) ?? { jobs: undefined, others: 0, othersSince: Number.POSITIVE_INFINITY };
    if (!this.#backlogs.has(slot)) this.#open(slot, backlog);
    if (backlog.jobs?.delete(kv.key) === true) this.#rememberedJobs -= 1;
    const jobsMax = Math.max(SHARE * (REMEMBERED_MAX - this.#rememberedJobs), this.#newest.has(backlog) ? NEWEST.jobs : 0);
    if (backlog.others === 0 && (backlog.jobs?.size ?? 0) < jobsMax) {
      const job = readyJob(this.#layout, kv, () => 0);
      backlog.jobs ??= new Map();
      this.#remembered.add(backlog.jobs.set(kv.key, job));
      this.#rememberedJobs += 1;
    } else {
      backlog.others += 1;
      backlog.othersSince = Math.min(backlog.othersSince, kv.modRevision);
    }
  }

  #open(slot: number, backlog: Backlog): void {
    this.#backlogs.set(slot, backlog);
    if (this.#newest.add(backlog).size <= NEWEST.backlogs) return;
    const oldest = this.#newest.values().next().value as Backlog;
    this.#newest.delete(oldest);
    if (oldest.jobs === undefined || this.#rememberedJobs <= REMEMBERED_MAX) return;
    for (const { revision } of oldest.jobs.values()) oldest.othersSince = Math.min(oldest.othersSince, revision);
    oldest.others += oldest.jobs.size;
    this.#rememberedJobs -= oldest.jobs.size;
    this.#remembered.delete(oldest.jobs);
    oldest.jobs = undefined;
  }

  delete(key: string): void {
    const slot = slotOf(this.#layout.lineOf(key) as string);
    const backlog = this.#backlogs.get(slot);
    if (backlog === undefined) return;
    if (backlog.jobs?.delete(key) === true) this.#rememberedJobs -= 1;
    else backlog.others -= 1;
    if (backlog.others === 0) backlog.othersSince = Number.POSITIVE_INFINITY;
    if (backlog.jobs !== undefined) this.#remembered.delete(backlog.jobs);
    if (backlog.jobs?.size === 0) backlog.jobs = undefined;
    if (backlog.jobs !== undefined) this.#remembered.add(backlog.jobs);
    if (backlog.jobs === undefined) this.#newest.delete(backlog);
    if (backlog.jobs === undefined && backlog.others === 0) this.#backlogs.delete(slot);
  }

  /** @param revision all events up to it are applied */
  advance(revision: number): void {
    this.#revision = revision;
    this.#allSortedUpTo = Math.max(this.#allSortedUpTo, Math.min(revision, this.window.oldestRevision - 1));
  }

  /** All jobs of the line up to the returned revision have left the folder. */
  sortedUpTo(line: string): number {
    const backlog = this.#backlogs.get(slotOf(line));
    let oldest = backlog?.othersSince ?? Number.POSITIVE_INFINITY;
    for (const { revision } of backlog?.jobs?.values() ?? []) oldest = Math.min(oldest, revision);
    return Math.max(this.#allSortedUpTo, Math.min(this.#revision, oldest - 1));
  }

  /** Up to `count` untried jobs. The front of the folder gets half, so that no job starves. */
  first(count: number): readonly ReadyJob[] {
    const front = this.window.first(count).flatMap((job) => {
      const same = this.#backlogs.get(slotOf(this.#layout.lineOf(job.key) as string))?.jobs?.get(job.key) ?? job;
      return same.tried ? [] : [same];
    });
    const chosen = new Set(front.slice(0, count >> 1));
    const newestEnd = chosen.size + (count >> 2);
    for (const { jobs } of newestEnd > chosen.size ? [...this.#newest].reverse() : []) {
      if (chosen.size >= newestEnd) break;
      const end = Math.min(newestEnd, chosen.size + NEWEST.jobs);
      for (const job of jobs?.values() ?? []) if (!job.tried && chosen.add(job).size === end) break;
    }
    const perBacklog = Math.ceil((count - chosen.size) / this.#remembered.size);
    for (const jobs of this.#remembered) {
      const end = Math.min(count, chosen.size + perBacklog);
      if (chosen.size === end) break;
      for (const job of jobs.values()) if (!job.tried && chosen.add(job).size === end) break;
    }
    return [...new Set([...chosen, ...front])].slice(0, count);
  }
}

function slotOf(line: string): number {
  return hashOf(line) % BACKLOGS_MAX;
}
