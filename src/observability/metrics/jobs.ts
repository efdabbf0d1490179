/** The metrics of work queues and schedules. They are read from the store, so all members agree. */
import type { JobFolder } from "../../add-ons/jobs/index.ts";
import { Family, Gauge, type MetricFamily } from "./text.ts";

type Definition = readonly [name: string, help: string, read: (folder: JobFolder) => number];

const DEFINITIONS: readonly Definition[] = [
  ["holdfast_queue_waiting_jobs", "The queue's depth: jobs that are due and wait for a worker.", ({ waiting }) => waiting],
  ["holdfast_queue_delayed_jobs", "Jobs that wait for their delay or backoff.", ({ delayed }) => delayed],
  ["holdfast_queue_active_jobs", "Jobs that a worker has claimed.", ({ active }) => active],
  ["holdfast_queue_dead_jobs", "Dead letters.", ({ dead }) => dead],
  ["holdfast_queue_workers", "Processes that take the queue's jobs.", ({ workers }) => workers],
  ["holdfast_queue_oldest_job_age_seconds", "How long the oldest waiting job has been due.", ({ oldestMs }) => oldestMs / 1000],
  ["holdfast_queue_failures_total", "Failed attempts of jobs.", ({ failures }) => failures],
  ["holdfast_queue_completions_total", "Jobs that have succeeded.", ({ completions }) => completions],
  ["holdfast_queue_run_seconds_total", "The time that the successful attempts of jobs took.", ({ runMs }) => runMs / 1000],
  ["holdfast_queue_blocked_keys", "Keys whose next ordered job is delayed or dead.", ({ blockedKeys }) => blockedKeys],
  ["holdfast_queue_paused", "1 if the queue is paused.", ({ isPaused }) => Number(isPaused)],
  ["holdfast_schedule_failures_total", "Failed attempts of runs.", ({ failures }) => failures],
  ["holdfast_schedule_failing", "1 if the last finished run has used up its attempts.", ({ isFailing }) => Number(isFailing)],
  ["holdfast_schedule_missed_runs_total", "Scheduled times that did not run; up to 100 for each outage.", ({ missedRuns }) => missedRuns],
  ["holdfast_schedule_overdue_seconds", "How long the next run has been due.", ({ overdueMs }) => overdueMs / 1000],
];

class JobFamily extends Family<Gauge> {
  readonly #kind: JobFolder["kind"];
  readonly #read: Definition[2];
  readonly #refresh: () => Promise<void>;
  #names: readonly string[] = [];

  constructor([name, help, read]: Definition, refresh: () => Promise<void>) {
    const label = name.includes("_queue_") ? "queue" : "schedule";
    super({ name, help, type: name.endsWith("_total") ? "counter" : "gauge", labels: [label] }, () => new Gauge());
    this.#kind = `${label}s`;
    this.#read = read;
    this.#refresh = refresh;
  }

  /** Folders with one name are combined: durations by their maximum, and counts by their sum. */
  update(all: readonly JobFolder[]): void {
    const folders = all.filter(({ kind }) => kind === this.#kind);
    for (const name of this.#names) this.remove(name);
    this.#names = folders.map(({ name }) => name);
    for (const folder of folders) {
      const [gauge, value] = [this.series(folder.name), this.#read(folder)];
      gauge.set(this.name.endsWith("_seconds") ? Math.max(gauge.value, value) : gauge.value + value);
    }
  }

  override async get(): ReturnType<MetricFamily["get"]> {
    await this.#refresh();
    return super.get();
  }
}

export class JobMetrics {
  readonly #families: readonly JobFamily[];
  #source: (() => Promise<readonly JobFolder[]>) | undefined;

  constructor(register: <F extends MetricFamily>(family: F) => F) {
    this.#families = DEFINITIONS.map((definition) => register(new JobFamily(definition, () => this.refresh())));
  }

  bind(source: () => Promise<readonly JobFolder[]>): void {
    this.#source = source;
  }

  async refresh(): Promise<void> {
    const folders = (await this.#source?.()) ?? [];
    for (const family of this.#families) family.update(folders);
  }
}
