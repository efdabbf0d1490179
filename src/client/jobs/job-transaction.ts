/**
 * Changes jobs inside `stm`, so that a job and its record change together, and a job that was
 * changed never finishes in its old form.
 *
 * Invariants:
 * 1. The commit compares the payload and the `ready`, `active` or `dead` key of each job that was
 *    looked up. A claim deletes that key, so either the claim or the change comes first.
 * 2. The claim of a live worker is never changed: see invariant 3 in layout.ts. A worker whose
 *    claim has gone takes that for the commit of its own `finish`, in every release.
 * 3. Every change rewrites or deletes the payload. A worker that has lost its lease acknowledges a
 *    job late by the payload's revision, and so cannot acknowledge the changed one.
 */
import { copyBytes } from "../../base/bytes/bytes.ts";
import { TextMap } from "../../base/collections/text-map.ts";
import { JobRunningError } from "../concurrency/errors.ts";
import type { RecordClient } from "../concurrency/records.ts";
import { InvalidUseError } from "../errors.ts";
import type { Op } from "../kv/txn.ts";
import { OptionNames } from "../option-names.ts";
import { type AnyTransaction, StmScope } from "../stm/stm-scope.ts";
import type { ValueInput } from "../values/coding.ts";
import { claimFinishedBy } from "./attempt.ts";
import { cancellation, type Plan, rescheduling } from "./changes.ts";
import { type DueOptions, requiredDueTime } from "./due-time.ts";
import { decodeId, encodeId, JOB_OPTIONS, jobInput } from "./job-input.ts";
import { type ActiveRecord, jobRecord } from "./job-record.ts";
import type { JobOptions, JobStatus, QueueTransaction } from "./job-types.ts";
import type { QueueLayout, Writes } from "./layout.ts";
import type { JobLookup, JobState } from "./lookup.ts";
import type { Producer } from "./producer.ts";

const DUE_OPTIONS = new OptionNames<DueOptions>({ runAt: true, delayMs: true });

/** The parts of a `WorkQueue`. */
export interface QueueParts<V> {
  readonly name: string;
  readonly records: RecordClient;
  readonly layout: QueueLayout;
  readonly lookup: JobLookup;
  readonly producer: Producer;
  encode(value: ValueInput<V>): Uint8Array;
  statusOf(job: JobState): JobStatus<V>;
}

/**
 * The jobs as a run of an `stm` function has left them, by the stored key of their payload. Several
 * `WorkQueue` objects can stand for one queue.
 */
const jobsOfRuns = new WeakMap<object, TextMap<string, { job: JobState | undefined }>>();

export class JobTransaction<V> implements QueueTransaction<V> {
  readonly #queue: QueueParts<V>;
  readonly #scope: StmScope;

  constructor(queue: QueueParts<V>, transaction: AnyTransaction) {
    this.#queue = queue;
    this.#scope = new StmScope(transaction, queue.records);
  }

  get(id: string): Promise<JobStatus<V> | undefined> {
    return this.#scope.inOrder(async () => {
      const { job } = await this.#find(encodeId(id));
      return job && this.#queue.statusOf(job);
    });
  }

  cancel(id: string): Promise<boolean> {
    return this.#scope.inOrder(() => this.#change(encodeId(id), cancellation(this.#queue.layout)));
  }

  reschedule(id: string, options: DueOptions): Promise<boolean> {
    return this.#scope.inOrder(async () => {
      DUE_OPTIONS.check("reschedule", options);
      const { layout, records } = this.#queue;
      const [name, nowMs] = [encodeId(id), records.clock.wallMs()];
      if (!(await this.#change(name, rescheduling(layout, requiredDueTime({ ...options }, nowMs), nowMs)))) return false;
      const { job } = await this.#find(name);
      if (job !== undefined) this.#scope.put(layout.jobs + name, job.payload);
      return true;
    });
  }

  setValue(id: string, value: ValueInput<V>): Promise<boolean> {
    return this.#scope.inOrder(async () => {
      const [name, payload] = [encodeId(id), copyBytes(this.#queue.encode(value))];
      const known = await this.#findUnlessRunning(name);
      if (known.job === undefined) return false;
      this.#scope.put(this.#queue.layout.jobs + name, payload);
      known.job = { ...known.job, payload };
      return true;
    });
  }

  replace(value: ValueInput<V>, options: JobOptions & { readonly id: string }): Promise<boolean> {
    return this.#scope.inOrder(async () => {
      JOB_OPTIONS.check("replace", options);
      if (options?.id === undefined) throw new InvalidUseError("replace needs the option id, which names the job to replace");
      const { producer, layout } = this.#queue;
      const payload = copyBytes(this.#queue.encode(value));
      const { id, operation } = producer.job(payload, jobInput(options));
      const existed = await this.#change(id, cancellation(layout));
      const known = await this.#find(id);
      known.job = this.#write(operation.do as Writes, payload);
      return existed;
    });
  }

  /** Writes nothing if it returns false or throws. */
  async #change(id: string, plan: Plan): Promise<boolean> {
    const known = await this.#findUnlessRunning(id);
    if (known.job === undefined) return false;
    const { payload, folder, isAborted } = known.job;
    const returning = folder === "active" ? this.#returnOf(known.job) : [];
    const returned = this.#stateAfter(returning, payload);
    const job = returned === undefined ? known.job : { ...returned, isAborted };
    const writes = plan(job);
    if (writes === undefined) return false;
    this.#write(returning, payload);
    known.job = writes.length === 0 ? job : this.#write(writes, payload);
    return true;
  }

  /** Returns the job of a dead worker to the queue. No worker may be left to do that. */
  #returnOf({ entry: { key, value } }: JobState): Writes {
    const { layout } = this.#queue;
    const { dueAt = 0, from = 0, ...record } = jobRecord<ActiveRecord>(value);
    const claim = { id: layout.idOf(key), line: layout.lineOf(key), key, revision: 0, record: { ...record, dueAt, from } };
    return [...layout.release(claim), ...layout.hinted(layout.frontKey(claim), record)];
  }

  /** The transaction keeps only the last write of each key. Returns the job's new state. */
  #write(writes: Writes, payload: Uint8Array): JobState | undefined {
    const { coding, caller } = this.#queue.records;
    for (const one of writes as readonly Op<Uint8Array, string>[]) {
      if (one.op === "put") this.#scope.put(one.key as string, one.value);
      else if (one.op === "delete") this.#scope.delete(one.key as string);
      else if (one.op === "txn") this.#scope.attempt.do({ ...one, origin: { coding, caller } });
    }
    return this.#stateAfter(writes, payload);
  }

  /** Undefined unless the writes put a `ready` key. */
  #stateAfter(writes: Writes, payload: Uint8Array): JobState | undefined {
    for (const one of writes as readonly Op<Uint8Array, string>[]) {
      if (one.op === "put" && this.#queue.layout.folderOf(one.key as string) !== undefined)
        return { folder: "ready", entry: { key: one.key as string, value: one.value }, payload, isAborted: false };
    }
    return undefined;
  }

  async #findUnlessRunning(id: string): Promise<{ job: JobState | undefined }> {
    const known = await this.#find(id);
    if (known.job?.folder !== "active") return known;
    const { records, layout, name } = this.#queue;
    // It needs no comparison, because a worker's key never returns.
    const worker = await records.get(layout.workerKeyOf(known.job.entry.key), { signal: this.#scope.attempt.signal });
    if (worker !== undefined) throw new JobRunningError({ queue: name, id: decodeId(id) });
    return known;
  }

  async #find(id: string): Promise<{ job: JobState | undefined }> {
    const { layout, lookup, records } = this.#queue;
    const { attempt } = this.#scope;
    if (attempt.extraOps.some((one) => layout.additionIn(one, id, records.coding.prefix) !== undefined)) {
      const problem = `the job ${JSON.stringify(decodeId(id))} was added with addOp, which later calls of its transaction cannot see`;
      throw new InvalidUseError(`queue ${this.#queue.name}: ${problem}; add it with in(tx).replace instead`);
    }
    const jobs = jobsOfRuns.get(attempt) ?? new TextMap<string, { job: JobState | undefined }>();
    jobsOfRuns.set(attempt, jobs);
    const name = this.#scope.nameOf(layout.jobs + id);
    let known = jobs.get(name);
    if (known !== undefined) return known;
    const { job, payloadRevision } = await attempt.pinned((options) => lookup.findAt(id, options));
    this.#scope.requireRevision(layout.jobs + id, payloadRevision);
    if (job !== undefined) this.#scope.requireRevision(job.entry.key, job.entry.modRevision);
    // The commit of `finishWith` deletes its own job.
    const own = claimFinishedBy(attempt);
    known = { job: own !== undefined && job?.entry.key === own.key && job.entry.modRevision === own.revision ? undefined : job };
    jobs.set(name, known);
    return known;
  }
}
