/**
 * Claims and runs jobs for the lifetime of one lease.
 *
 * Invariant: each `active` key of this worker belongs to a running `#process` call, or the session
 * is retired. A retired session claims nothing more and revokes its lease when its jobs have ended.
 * Any write whose outcome stays unknown retires the session, so a job cannot get stuck with a live
 * worker that does not know about it.
 */
import { soon } from "../../../base/async/waiting.ts";
import type { Timer } from "../../../base/clock.ts";
import type { EtcdClient } from "../../client.ts";
import type { KeyValue } from "../../coding.ts";
import { type CallOptions, linked } from "../../deadline.ts";
import { LeaseLostError } from "../../lease.ts";
import { compare, op, type TxnOp } from "../../txn.ts";
import type { WatchEvent } from "../../watch.ts";
import { Batcher } from "../batcher.ts";
import { untilAnswered } from "../outages.ts";
import { encodeRecord, type RecordClient } from "../records.ts";
import type { Session } from "../session.ts";
import { Attempt, type AttemptHost } from "./attempt.ts";
import type { Consumer } from "./consumer.ts";
import { type ActiveJob, type ActiveRecord, jobRecord, type QueueLayout } from "./layout.ts";
import type { JobPolicy } from "./policy.ts";
import { type ReadyJob, ReadyWindow, WINDOW_SIZE } from "./ready-window.ts";

/** Moves per transaction. With their nested operations, they fit the default limit of 128. */
const BATCH_MAX = 96;
/** The wall clock may be set while the worker waits for a delayed job. */
const SLEEP_MAX_MS = 30_000;

interface MoveResult {
  readonly succeeded: boolean;
  readonly results: readonly unknown[];
  /** The revision of the whole batch. */
  readonly revision: number;
}

export class WorkerSession<V, K> implements AttemptHost<V, K> {
  readonly client: EtcdClient<V, K>;
  readonly policy: JobPolicy;
  readonly workerKey: string;
  readonly stopped: AbortSignal;
  readonly #session: Session<V, K>;
  readonly #records: RecordClient;
  readonly #layout: QueueLayout;
  readonly #consumers: ReadonlySet<Consumer<V, K>>;
  readonly #onFree: () => void;
  readonly #window: ReadyWindow;
  readonly #moves: Batcher<TxnOp, MoveResult>;
  readonly #retired = new AbortController();
  /** The keys of all live workers, sorted. */
  #workers: string[] = [];
  readonly #held = new Set<string>();
  readonly #attempts = new Set<Attempt<V, K>>();
  #writeMs = 0;
  #dispatchDue = false;
  #timer: Timer | undefined;

  /** @param onFree called when a consumer can take another job, which a later session may supply */
  constructor(session: Session<V, K>, policy: JobPolicy, consumers: ReadonlySet<Consumer<V, K>>, stopped: AbortSignal, onFree: () => void) {
    this.client = session.client;
    this.policy = policy;
    this.stopped = stopped;
    this.workerKey = policy.layout.workers + session.suffix;
    this.#session = session;
    this.#records = session.raw.withTextKeys();
    this.#layout = policy.layout;
    this.#consumers = consumers;
    this.#onFree = onFree;
    this.#window = new ReadyWindow(policy.layout);
    this.#moves = new Batcher({ share: () => 1 / BATCH_MAX, send: (moves) => this.#send(moves), clock: this.client.clock });
    session.over.onEnd((error) => this.#lose(error));
  }

  /** Follows the queue until the session is retired, and rejects with the reason. */
  async run(onReady: () => void): Promise<never> {
    const { signal, done } = linked(this.#retired.signal, this.stopped, this.#session.lost);
    try {
      const fromRevision = (await this.#register(signal)) + 1;
      // This range contains `ready/` and `workers/`, but not the payloads or the `active` keys.
      const watch = this.#records.watch(this.#layout.ready, { end: `${this.#layout.workers}\x7f`, fromRevision, signal });
      await this.#reclaim(this.#layout.active, signal);
      await this.#refill(signal);
      onReady();
      for await (const { events } of watch) {
        for (const event of events) {
          const gone = this.#apply(event);
          if (gone !== undefined) await this.#reclaim(`${this.#layout.active}${gone}/`, signal);
        }
        if (this.#window.needsRefill) await this.#refill(signal);
        this.dispatchSoon();
      }
      throw new LeaseLostError({ lease: this.#session.lease.id, end: "closed" });
    } finally {
      this.#retired.abort();
      this.#timer?.cancel();
      done();
      this.#endIfDrained();
    }
  }

  /** Revokes the lease, even if jobs are still held. Other workers then take them. */
  end(): Promise<void> {
    return this.#session.end();
  }

  dispatchSoon(): void {
    if (this.#dispatchDue) return;
    this.#dispatchDue = true;
    soon(() => this.#dispatch());
  }

  /** Returns the revision at which the list of workers was read. */
  async #register(signal: AbortSignal): Promise<number> {
    const record = encodeRecord({ startedAt: Math.floor(this.client.clock.wallMs()) });
    const txn = this.#records
      .txn()
      .do(op.put(this.workerKey, record, { lease: this.#session.lease.id }), op.range(this.#layout.workers, { prefix: true }));
    const { results, revision } = await this.#request(signal, (options) => txn.commit(options));
    this.#workers = results[1]?.kvs.map(({ key }) => key) ?? [];
    return revision;
  }

  /** Returns the name of the worker that the event removes, if any. */
  #apply(event: WatchEvent<Uint8Array>): string | undefined {
    const { key } = event;
    if (key.startsWith(this.#layout.ready)) {
      if (event.type === "put") this.#window.put(event.kv);
      else this.#window.delete(key);
    } else if (key.startsWith(this.#layout.workers)) {
      this.#workers = this.#workers.filter((other) => other !== key);
      if (event.type === "put") this.#workers = [...this.#workers, key].sort();
      else if (key === this.workerKey) this.#lose(new LeaseLostError({ lease: this.#session.lease.id, end: "expired" }));
      else return key.slice(this.#layout.workers.length);
    }
    return undefined;
  }

  /**
   * Events are not applied during the read, so none that follows it is dropped for lying past the
   * window. Events that precede it are applied again, which ends in the same state.
   */
  async #refill(signal: AbortSignal): Promise<void> {
    const range = { end: `${this.#layout.ready}\x7f`, limit: WINDOW_SIZE };
    const { kvs, more } = await this.#request(signal, (options) => this.#records.range(`${this.#window.last}\0`, { ...options, ...range }));
    this.#window.extend(kvs, more);
    this.dispatchSoon();
  }

  /** Returns the jobs of dead workers under `prefix` to the queue. Every live worker tries this. */
  async #reclaim(prefix: string, signal: AbortSignal): Promise<void> {
    const { kvs } = await this.#request(signal, (options) => this.#records.range(prefix, { ...options, prefix: true }));
    const moves = kvs.flatMap(({ key, value, modRevision }) => {
      const worker = this.#layout.workers + key.slice(this.#layout.active.length, key.lastIndexOf("/"));
      if (this.#workers.includes(worker)) return [];
      const record = { dueAt: 0, from: 0, ...jobRecord<ActiveRecord>(value) };
      const job = { id: this.#layout.idOf(key), key, revision: modRevision, record };
      const move = this.#layout.leave(job, this.policy.interrupted(job, this.client.clock.wallMs()));
      return [this.#moves.submit({ ...move, if: [...move.if, compare.absent(worker)] })];
    });
    await Promise.all(moves);
  }

  #dispatch(): void {
    this.#dispatchDue = false;
    this.#timer?.cancel();
    const rank = this.#workers.indexOf(this.workerKey);
    if (this.#retired.signal.aborted || this.stopped.aborted || rank < 0) return;
    let count = 0;
    let capacity = 0;
    for (const consumer of this.#consumers) {
      count += consumer.free;
      capacity += consumer.options.concurrency;
    }
    if (count === 0) return;
    const { clock } = this.client;
    const workers = this.#workers.length;
    const times = { writeMs: this.#writeMs, wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() };
    const demand = { count, capacity, rank, workers, held: this.#held, ...times };
    const { jobs, waitMs } = this.#window.choose(demand);
    let next = 0;
    for (const consumer of this.#consumers)
      for (; consumer.free > 0 && next < jobs.length; next += 1) void this.#process(jobs[next] as ReadyJob, consumer);
    if (jobs.length < count && waitMs !== Number.POSITIVE_INFINITY)
      this.#timer = clock.timer(Math.min(Math.ceil(waitMs), SLEEP_MAX_MS), () => this.#dispatch());
  }

  async #process(ready: ReadyJob, consumer: Consumer<V, K>): Promise<void> {
    ready.tried = true;
    this.#held.add(ready.id);
    consumer.begin();
    try {
      let move: TxnOp | undefined;
      try {
        const claimed = await this.#claim(ready);
        if (claimed !== undefined) move = await this.#attempt(claimed.job, claimed.payload, consumer);
      } finally {
        // The next claim can share a transaction with this job's last move.
        consumer.busy -= 1;
        this.#onFree();
      }
      if (move !== undefined) await this.#moves.submit(move);
    } catch (error) {
      this.#retired.abort(error);
    }
    this.#held.delete(ready.id);
    consumer.settle();
    this.dispatchSoon();
    this.#endIfDrained();
  }

  /** Returns undefined if another worker was first. */
  async #claim(ready: ReadyJob): Promise<{ readonly job: ActiveJob; readonly payload: Uint8Array | undefined } | undefined> {
    const { id, dueAt, revision: from } = ready;
    const { attempt, failures, error } = jobRecord(ready.record);
    const record: ActiveRecord = { attempt: attempt + 1, failures, error, dueAt, from };
    const key = `${this.#layout.active}${this.#session.suffix}/${id}`;
    const payloadKey = this.#layout.jobs + id;
    const { succeeded, results, revision } = await this.#moves.submit(
      op.txn({
        if: [compare.modRevision(ready.key, "=", from), compare.exists(this.workerKey)],
        do: [op.get(payloadKey), op.delete(ready.key), op.put(key, encodeRecord(record))],
        else: [op.get(key)],
      }),
    );
    const found = results[0] as KeyValue<Uint8Array> | undefined;
    if (succeeded) return { job: { id, key, revision, record }, payload: found?.value };
    if (found === undefined || jobRecord<ActiveRecord>(found.value).from !== from) return undefined;
    // An earlier request made the claim, and its response was lost.
    const payload = await this.#request(this.stopped, (options) => this.#records.get(payloadKey, options));
    return { job: { id, key, revision: found.modRevision, record }, payload: payload?.value };
  }

  /** Returns the move that ends the claim, or undefined if the handler has ended it. */
  async #attempt(job: ActiveJob, payload: Uint8Array | undefined, consumer: Consumer<V, K>): Promise<TxnOp | undefined> {
    // Deleting its payload cancels a job.
    if (payload === undefined) return this.#layout.leave(job, []);
    // After a pause of this process, the lease may be over before its timer has fired.
    if (consumer.closing || this.#session.lease.safeForMs === 0) return this.#layout.leave(job, this.policy.unstarted(job));
    const attempt = new Attempt(this, job, payload);
    const { handler, timeoutMs, describe } = consumer.options;
    this.#attempts.add(attempt);
    consumer.running.add(attempt);
    const ops = await attempt.run(handler, timeoutMs, describe);
    this.#attempts.delete(attempt);
    consumer.running.delete(attempt);
    return ops === undefined ? undefined : this.#layout.leave(job, ops);
  }

  async #send(moves: readonly TxnOp[]): Promise<MoveResult[]> {
    const txn = this.#records.txn().do(...moves);
    const sentMs = this.client.clock.monotonicMs();
    const { results, revision } = await this.#request(this.stopped, (options) => txn.commit(options));
    this.#writeMs = this.client.clock.monotonicMs() - sentMs;
    return (results as readonly MoveResult[]).map((one) => ({ succeeded: one.succeeded, results: one.results, revision }));
  }

  #request<T>(signal: AbortSignal, request: (options: CallOptions) => Promise<T>): Promise<T> {
    return untilAnswered(this.client.clock, signal, request);
  }

  #lose(reason: unknown): void {
    this.#retired.abort(reason);
    for (const attempt of this.#attempts) attempt.abort(reason);
    this.#session.lease.abandon();
  }

  #endIfDrained(): void {
    if (this.#retired.signal.aborted && this.#held.size === 0) void this.end();
  }
}
