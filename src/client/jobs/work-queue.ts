/** A durable job queue with acknowledgements, retries, delays and dead letters. */
import { isRpcError } from "../../api/index.ts";
import { copyBytes, EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import type { EtcdClient } from "../client.ts";
import { JobExistsError, QueueFullError } from "../concurrency/errors.ts";
import { callback, integer, milliseconds, oneOf, prefixOf } from "../concurrency/recipe-input.ts";
import { encodeRecord, type RecordClient } from "../concurrency/records.ts";
import { enlist } from "../concurrency/replacement.ts";
import type { WaitOptions } from "../concurrency/session.ts";
import { type CallOptions, Deadline } from "../deadline.ts";
import { InvalidUseError } from "../errors.ts";
import { compare, type Op, op } from "../kv/txn.ts";
import { vetoed } from "../kv/txn-veto.ts";
import { CALL_NAMES, CALL_OPTIONS, OptionNames, WAIT_NAMES } from "../option-names.ts";
import type { AnyTransaction } from "../stm/stm-scope.ts";
import { type ValueInput, verbatim } from "../values/coding.ts";
import { cancelLine } from "./cancel-line.ts";
import { cancellation, rescheduling } from "./changes.ts";
import { countJobs, type QueueCounts } from "./counts.ts";
import { type CloseOptions, Dispatcher, type Worker } from "./dispatcher.ts";
import { type DueOptions, requiredDueTime } from "./due-time.ts";
import { withStack } from "./error-text.ts";
import { isInHandlerOf, runAsHandler } from "./handler-context.ts";
import { decodeId, encodeId, encodeLine, JOB_NAMES, JOB_OPTIONS, jobInput } from "./job-input.ts";
import { type DeadRecord, jobRecord, type Origin } from "./job-record.ts";
import { JobTransaction } from "./job-transaction.ts";
import type {
  DeadLetter,
  DeadLetterOptions,
  Job,
  JobOptions,
  JobOrigin,
  JobStatus,
  ListOptions,
  QueueTransaction,
  RescheduleAtOptions,
  RescheduleOptions,
  WorkOptions,
  WorkQueueOptions,
} from "./job-types.ts";
import { QueueLayout, type Writes } from "./layout.ts";
import { LineMap } from "./line-map.ts";
import { type JobFilter, type JobReader, listJobs } from "./listing.ts";
import { type FoundJob, JobLookup, type JobState } from "./lookup.ts";
import { checkedRateLimit, type QueueRateLimit } from "./permits.ts";
import { type JobKind, JobPolicy, RETRY_NAMES } from "./policy.ts";
import { type DuplicateCheck, type NewJob, Producer } from "./producer.ts";
import { STATES, stateOf } from "./states.ts";
import { Totals } from "./totals.ts";

const QUEUE_OPTIONS = new OptionNames<WorkQueueOptions>({ ...RETRY_NAMES, rateLimit: true });
const ADD_OPTIONS = new OptionNames<JobOptions & WaitOptions>({ ...JOB_NAMES, ...WAIT_NAMES });
const WORK_OPTIONS = new OptionNames<WorkOptions>({ concurrency: true, timeoutMs: true, replace: true });
const RESCHEDULE_OPTIONS = new OptionNames<CallOptions & DueOptions>({ ...CALL_NAMES, runAt: true, delayMs: true });
const DEAD_LETTER_OPTIONS = new OptionNames<DeadLetterOptions>({ ...CALL_NAMES, limit: true, after: true });
const LIST_OPTIONS = new OptionNames<ListOptions>({ ...CALL_NAMES, state: true, key: true });
/** Dead letters that are retried within this time share a due time, and so sort by place. */
const RETRY_GROUP_MS = 10_000;

/**
 * A queue whose jobs stay in the store until a handler has finished them. Values use the client's
 * codec.
 *
 * A job is delivered at least once. The writes passed to `job.finish` are committed at most once,
 * together with the acknowledgement. Any other effect of a handler can happen again.
 */
export class WorkQueue<V = string, K = string> {
  readonly name: string;
  readonly #client: EtcdClient<V, K>;
  readonly #records: RecordClient;
  readonly #layout: QueueLayout;
  readonly #policy: JobPolicy;
  readonly #producer: Producer;
  readonly #lookup: JobLookup;
  readonly #reader: JobReader;
  readonly #rateLimit: QueueRateLimit | undefined;
  #dispatcher: Dispatcher<V, K> | undefined;
  #retriedAtMs = Number.NEGATIVE_INFINITY;

  constructor(client: EtcdClient<V, K>, name: string, options: WorkQueueOptions<NoInfer<V>, NoInfer<K>> = {}) {
    QUEUE_OPTIONS.check("WorkQueue", options);
    const layout = new QueueLayout(prefixOf("queues", name));
    const kind: JobKind = {
      title: `queue ${name}`,
      describe: decodeId,
      succeeded: () => [],
      exhausted: (job, record) => [op.put(layout.deadKey(job), encodeRecord({ ...record, line: job.line }))],
    };
    this.name = name;
    this.#client = client;
    this.#records = client.raw().withTextKeys();
    this.#layout = layout;
    this.#policy = new JobPolicy(layout, kind, options);
    this.#rateLimit = options?.rateLimit === undefined ? undefined : checkedRateLimit(options.rateLimit);
    this.#lookup = new JobLookup(this.#records, layout);
    this.#reader = { client: this.#records, layout, lines: new LineMap(this.#records, layout) };
    this.#producer = new Producer(this.#records, layout);
  }

  /**
   * Adds a job and returns its ID. The request is retried for 15 s during an outage, and never adds
   * the job twice. A rejected call may still have added it: see `mayHaveHappened`.
   * If an unfinished job has the ID, that job stands for this one, and nothing is added.
   * @throws QueueFullError if the store is nearly full
   * @throws JobExistsError if the job with the ID is dead, or the call comes from its handler
   */
  async add(value: ValueInput<V>, options: JobOptions & WaitOptions = {}): Promise<string> {
    ADD_OPTIONS.check("add", options);
    const { id } = options;
    const job = this.#job(this.#client.encodeValue(value), options);
    const isOwn = id !== undefined && isInHandlerOf(this.#records, this.#layout.jobs + job.id);
    if (await this.#add(job, id === undefined ? "skip" : isOwn ? "any" : "dead", options)) return id ?? job.id;
    throw this.#existsError(job.id, isOwn);
  }

  #existsError(id: string, isOwn: boolean): JobExistsError {
    const why = isOwn
      ? "is the one that this handler runs; to add a successor, call job.finish(queue.addOp(value, { id: job.id }))"
      : "is dead; discard or retry it first";
    return new JobExistsError(`queue ${this.name}: nothing was added, because the job with the ID ${JSON.stringify(decodeId(id))} ${why}`);
  }

  /**
   * Like {@link add}, but returns whether the job was added. False means that an unfinished or dead
   * job has this ID, and keeps its value.
   */
  async tryAdd(value: ValueInput<V>, options: JobOptions & WaitOptions & { readonly id: string }): Promise<boolean> {
    ADD_OPTIONS.check("tryAdd", options);
    if (options?.id === undefined) throw new InvalidUseError("tryAdd needs the option id; a job without one is never a duplicate");
    return this.#add(this.#job(this.#client.encodeValue(value), options), "any", options);
  }

  /**
   * Returns an operation that adds a job, for `txn().do()` or `finish()`. The job is then added
   * atomically with other writes. The transaction may have another namespace, if its client and the
   * queue's are derived from one client. In `finish`, the new job may have the ID of the finished
   * one. It adds nothing if an unfinished job has the ID. Where {@link add} throws `JobExistsError`,
   * the whole transaction is rejected with that error.
   */
  addOp(value: ValueInput<V>, options: JobOptions = {}): Op<never, never> {
    JOB_OPTIONS.check("addOp", options);
    // The caller may commit the operation more than once.
    const { id, operation } = this.#producer.job(verbatim(copyBytes(this.#client.encodeValue(value))), jobInput(options), true);
    // The hint must not make the caller's transaction too long. Without it, the claim clears an abort.
    const [payload, ready, hint] = operation.do as Op[];
    const { coding, caller } = this.#records;
    const addition = { ...operation, do: [payload, ready, { ...hint, isOptional: true }], origin: { coding, caller } };
    const key = this.#layout.jobs + id;
    const isOwn = isInHandlerOf(this.#records, key);
    const unless = isOwn ? [compare.absent(key)] : this.#layout.isNotDead(id);
    // An encoded ID has no slash.
    return vetoed(addition, `${key}/`, { unless, error: () => this.#existsError(id, isOwn) });
  }

  /** The queue inside an `stm` function or `finishWith`, whose writes commit together. */
  in(transaction: AnyTransaction): QueueTransaction<V> {
    return new JobTransaction<V>(
      {
        name: this.name,
        records: this.#records,
        layout: this.#layout,
        lookup: this.#lookup,
        producer: this.#producer,
        encode: (value) => this.#client.encodeValue(value),
        statusOf: (job) => this.#statusOf(job, this.#client.clock.wallMs()),
      },
      transaction,
    );
  }

  /**
   * Calls `handler` for jobs until the worker or the client is closed. A job is acknowledged when
   * the handler returns, and retried if it throws. The worker outlasts outages.
   */
  work(handler: (job: Job<V, K>) => unknown, options: WorkOptions = {}): Worker {
    WORK_OPTIONS.check("work", options);
    callback("the handler", handler);
    const concurrency = integer("concurrency", options.concurrency ?? 1, 1);
    const timeoutMs = milliseconds("timeoutMs", options.timeoutMs ?? 0);
    const forget = enlist(this.#client, "worker", this.name, options, () => void close());
    if (this.#dispatcher?.stopped !== false)
      this.#dispatcher = new Dispatcher(this.#client, this.#policy, {
        totals: new Totals(this.#records, this.#layout),
        rateLimit: this.#rateLimit,
      });
    const dispatcher = this.#dispatcher;
    const worker = dispatcher.start({
      handler: (attempt) => {
        const { id, key, line, record } = attempt.job;
        const value = this.#client.decodeValue(attempt.payload);
        const job = attempt.context({ id: decodeId(id), value, ...jobOrigin(line, this.#layout.isOrdered(key), record) });
        return runAsHandler({ client: this.#records, key: this.#layout.jobs + id, isHeld: () => dispatcher.holds(id) }, () => handler(job));
      },
      concurrency,
      timeoutMs,
      isExclusive: false,
    });
    const close = (closing?: CloseOptions): Promise<void> => {
      forget();
      return worker.close(closing);
    };
    return { ready: worker.ready, close, [Symbol.asyncDispose]: () => close() };
  }

  /**
   * Looks a job up. Undefined if it has finished or never existed. Its cost does not depend on the
   * queue's length, nor does that of {@link cancel} and {@link reschedule}.
   */
  async get(id: string, options?: CallOptions): Promise<JobStatus<V> | undefined> {
    CALL_OPTIONS.check("get", options);
    const job = await this.#lookup.find(encodeId(id), options);
    return job && this.#statusOf(job, this.#client.clock.wallMs());
  }

  /**
   * Lists the jobs as they were at the first read: the active ones, then the dead, the delayed and
   * the waiting ones. Dead jobs come in their original order.
   * @throws `compacted` if the loop outlasts a compaction of that revision
   */
  list(options: ListOptions = {}): AsyncIterable<JobStatus<V>> {
    LIST_OPTIONS.check("list", options);
    const { state, key, ...call } = options;
    if (state !== undefined) oneOf("state", state, [...STATES, "blocking"]);
    return this.#list({ state, line: key === undefined ? undefined : encodeLine(key) }, call);
  }

  /**
   * Deletes a job, so that no further attempt starts. False if it is active or does not exist. If
   * the job has blocked its key, the later jobs run. To delete those too, call {@link cancelKey}.
   */
  async cancel(id: string, options?: CallOptions): Promise<boolean> {
    CALL_OPTIONS.check("cancel", options);
    return this.#lookup.change(encodeId(id), cancellation(this.#layout), options);
  }

  /**
   * Deletes the waiting, delayed and dead jobs of a key, and returns their number. No job runs
   * without its predecessors meanwhile. A running job and jobs that are added during the call stay.
   * After an error, call it again for the remaining jobs.
   *
   * The first `cancelKey` or `list({ key })` on a `WorkQueue` object scans all delayed and dead
   * jobs with keys, and keeps about 15 bytes for each. Later calls read only new jobs and those
   * near their key's, until an election, or a compaction past the previous call. etcd still scans
   * on the server.
   */
  async cancelKey(key: string, options?: CallOptions): Promise<number> {
    CALL_OPTIONS.check("cancelKey", options);
    return cancelLine(this.#reader, encodeLine(key), options ?? {});
  }

  /**
   * Aborts the signal of a running job, which then becomes a dead letter. No further attempt starts
   * until {@link retry}, but an attempt that completes first may still commit. False if the job is
   * not active.
   */
  async abort(id: string, options?: CallOptions): Promise<boolean> {
    CALL_OPTIONS.check("abort", options);
    const plan = ({ folder, entry }: FoundJob): Writes | undefined =>
      folder === "active" ? this.#layout.abort(entry.key, entry.modRevision) : undefined;
    return this.#lookup.change(encodeId(id), plan, options);
  }

  /**
   * Keeps all workers from claiming jobs until {@link resume}. Running jobs continue, and jobs can
   * still be added.
   */
  async pause(options?: CallOptions): Promise<void> {
    CALL_OPTIONS.check("pause", options);
    await this.#records.put(this.#layout.paused, EMPTY_BYTES, options);
  }

  /** Ends a {@link pause}. */
  async resume(options?: CallOptions): Promise<void> {
    CALL_OPTIONS.check("resume", options);
    await this.#records.delete(this.#layout.paused, options);
  }

  async isPaused(options?: CallOptions): Promise<boolean> {
    CALL_OPTIONS.check("isPaused", options);
    return (await this.#records.get(this.#layout.paused, options)) !== undefined;
  }

  /** Gives a job a new due time. False unless it is delayed, or waiting and not ordered. */
  reschedule(id: string, options: RescheduleOptions | RescheduleAtOptions): Promise<boolean>;
  async reschedule(id: string, options: CallOptions & DueOptions): Promise<boolean> {
    RESCHEDULE_OPTIONS.check("reschedule", options);
    const { delayMs, runAt, ...call } = { ...options };
    const name = encodeId(id);
    const nowMs = this.#client.clock.wallMs();
    const dueAt = requiredDueTime({ delayMs, runAt }, nowMs);
    return this.#lookup.change(name, rescheduling(this.#layout, dueAt, nowMs), call);
  }

  /** Counts the jobs in each state, at one revision. */
  async counts(options?: CallOptions): Promise<QueueCounts> {
    CALL_OPTIONS.check("counts", options);
    return countJobs(this.#records, this.#layout, options);
  }

  /**
   * Lists dead letters by ID, which is the order of addition for generated IDs. {@link list} has
   * that order for any IDs. They stay in the store until they are retried or discarded.
   */
  async deadLetters(options: DeadLetterOptions = {}): Promise<DeadLetter<V>[]> {
    DEAD_LETTER_OPTIONS.check("deadLetters", options);
    const { limit = 100, after, ...call } = options;
    const { dead, deadKeyed, deadOrdered, jobs } = this.#layout;
    const first = after === undefined ? "" : `${encodeId(after)}\0`;
    const page = { ...call, limit: integer("limit", limit, 1) };
    const { kvs: keyless, revision } = await this.#records.range(dead + first, { ...page, end: `${dead}\x7f` });
    const read = (folder: string) => this.#records.range(folder + first, { ...page, end: `${folder}\x7f`, revision });
    const inLines = await Promise.all([deadKeyed, deadOrdered].map(read));
    const kvs = [...keyless, ...inLines.flatMap((result) => result.kvs)]
      .sort((a, b) => (this.#layout.idOf(a.key) < this.#layout.idOf(b.key) ? -1 : 1))
      .slice(0, limit);
    const letters: DeadLetter<V>[] = [];
    for (const { key, value } of kvs) {
      const id = this.#layout.idOf(key);
      const record = jobRecord<DeadRecord>(value);
      const { attempt, error = "", failedAt = 0, stack } = record;
      const payload = await this.#records.get(jobs + id, { ...call, revision });
      const letter = { id: decodeId(id), value: this.#decoded(payload?.value), attempts: attempt, error, failedAt: new Date(failedAt) };
      const origin = jobOrigin(this.#layout.lineOf(key, value), this.#layout.isOrdered(key), record);
      letters.push(withStack({ ...letter, ...origin }, stack));
    }
    return letters;
  }

  /**
   * Returns a dead letter to the queue with all its attempts. False if there is no such letter.
   *
   * The job is due immediately. Calls on one `WorkQueue` object within ten seconds share the due
   * time of the first. Retries with the same due time start in the order in which their jobs first
   * waited, so the jobs that are still waiting regain their order.
   */
  async retry(letter: string | Pick<DeadLetter, "id">, options?: CallOptions): Promise<boolean> {
    CALL_OPTIONS.check("retry", options);
    const id = encodeId(letter);
    const nowMs = this.#client.clock.wallMs();
    if (nowMs < this.#retriedAtMs || nowMs > this.#retriedAtMs + RETRY_GROUP_MS) this.#retriedAtMs = nowMs;
    return this.#lookup.changeDead(id, ({ key, value }) => this.#layout.revive(key, value, this.#retriedAtMs), options);
  }

  /** Deletes a dead letter. False if there is no such letter. */
  async discard(letter: string | Pick<DeadLetter, "id">, options?: CallOptions): Promise<boolean> {
    CALL_OPTIONS.check("discard", options);
    const id = encodeId(letter);
    return this.#lookup.changeDead(id, ({ key, value }) => this.#layout.remove(key, value), options);
  }

  #job(payload: Uint8Array, options: JobOptions): NewJob {
    return this.#producer.job(payload, jobInput(options));
  }

  async #add(job: NewJob, check: DuplicateCheck, { signal, timeoutMs }: WaitOptions): Promise<boolean> {
    const deadline = signal === undefined && timeoutMs === undefined ? undefined : new Deadline(this.#client.clock, timeoutMs ?? 0, signal);
    try {
      deadline?.throwIfOver();
      const added = this.#producer.add(job, check);
      return await (deadline?.race(added) ?? added);
    } catch (error) {
      throw isRpcError(error, "no-space") ? new QueueFullError(this.name, { cause: error }) : error;
    } finally {
      deadline?.done();
    }
  }

  async *#list(filter: JobFilter, options: CallOptions): AsyncGenerator<JobStatus<V>> {
    const nowMs = this.#client.clock.wallMs();
    for await (const job of listJobs(this.#reader, filter, nowMs, options)) yield this.#statusOf(job, nowMs);
  }

  #statusOf({ entry: { key, value }, payload, isAborted }: Omit<JobState, "folder">, nowMs: number): JobStatus<V> {
    const layout = this.#layout;
    const record = jobRecord(value);
    const state = stateOf(layout, key, nowMs);
    const dueAt = state === "waiting" || state === "delayed" ? new Date(layout.dueAtOf(key)) : undefined;
    const status = {
      id: decodeId(layout.idOf(key)),
      value: this.#decoded(payload),
      attempts: record.attempt,
      error: record.error,
      state,
      dueAt,
      ...(isAborted && state !== "dead" && { aborting: true }),
    };
    return withStack({ ...status, ...jobOrigin(layout.lineOf(key, value), layout.isOrdered(key), record) }, record.stack);
  }

  #decoded(payload: Uint8Array | undefined): V | undefined {
    try {
      return payload === undefined ? undefined : this.#client.decodeValue(payload);
    } catch {
      return undefined; // This may be the reason why the job is dead.
    }
  }
}

function jobOrigin(line: string | undefined, isOrdered: boolean, { createdAt, metadata }: Origin): JobOrigin {
  return {
    ...(line !== undefined && { key: decodeId(line) }),
    ...(isOrdered && { ordered: true }),
    // A copy, because the worker stores the original again if the attempt fails.
    ...(metadata !== undefined && { metadata: { ...metadata } }),
    ...(typeof createdAt === "number" && { createdAt: new Date(createdAt) }),
  };
}
