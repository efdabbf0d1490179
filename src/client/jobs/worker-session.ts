/**
 * Claims and runs jobs for the lifetime of one lease.
 *
 * Invariant: each `active` key of this worker belongs to a running `#process` call, or the session
 * is retired. A retired session claims nothing more and revokes its lease when its jobs have ended.
 * Any write whose outcome stays unknown retires the session, so a job cannot get stuck with a live
 * worker that does not know about it. A retired session still follows the aborts of its jobs.
 * The same holds for its notices, and their calls of `onGiveUp`.
 */
import { pauseUnlessAborted, soon } from "../../base/async/waiting.ts";
import type { Timer } from "../../base/clock.ts";
import type { EtcdClient } from "../client.ts";
import { JobLostError } from "../concurrency/errors.ts";
import { untilAnswered } from "../concurrency/outages.ts";
import { decodeRecord, encodeRecord, type RecordClient } from "../concurrency/records.ts";
import type { Session } from "../concurrency/session.ts";
import { type CallOptions, linked } from "../deadline.ts";
import { op } from "../kv/txn.ts";
import { LeaseLostError } from "../leases/lease.ts";
import type { KeyValue } from "../values/coding.ts";
import type { WatchEvent } from "../watches/watch.ts";
import { Attempt, type AttemptHost } from "./attempt.ts";
import type { ReadyJob } from "./choice.ts";
import type { Consumer } from "./consumer.ts";
import { GiveUps } from "./give-ups.ts";
import type { IsolatedWorker, Suspect } from "./isolation.ts";
import { type AbortRecord, type ActiveRecord, jobRecord, WORKER_LEVEL, type WorkerRecord } from "./job-record.ts";
import type { ActiveJob, QueueLayout } from "./layout.ts";
import { Lines } from "./lines.ts";
import { type ClaimedJob, Moves } from "./moves.ts";
import { Permits, type QueueRateLimit } from "./permits.ts";
import type { ClaimEnd, JobPolicy } from "./policy.ts";
import { pollingClock } from "./polling-clock.ts";
import { type ProcessState, processStateOf } from "./process-state.ts";
import { ReadyWindow, SLEEP_MAX_MS, WINDOW_SIZE } from "./ready-window.ts";
import type { Totals } from "./totals.ts";

const UNACKNOWLEDGED_MAX = 10_000;
const ABORTS_PAUSE_MS = 500;

/** How a schedule takes part in the list of workers. */
interface Registration {
  /** Stored in the worker's key. */
  readonly definition: string;
  onWorkersChanged(): void;
}

/** What only a schedule or only a work queue has. */
export interface SessionExtras {
  readonly registration?: Registration;
  readonly totals?: Totals;
  readonly rateLimit?: QueueRateLimit | undefined;
}

/** What outlives a session. */
export interface SessionOwner<V, K> extends SessionExtras {
  readonly policy: JobPolicy;
  readonly consumers: ReadonlySet<Consumer<V, K>>;
  readonly stopped: AbortSignal;
  /**
   * The payloads' revisions of jobs that succeeded here, but are not acknowledged. If such a job
   * returns, it is acknowledged without a run. Otherwise a handler that blocks for longer
   * than the TTL would pass it between the workers until it is a dead letter.
   */
  readonly unacknowledged: Map<string, number>;
  /** A consumer can take another job, which a later session may supply. */
  readonly onFree: () => void;
}

export class WorkerSession<V, K> implements AttemptHost<V, K>, IsolatedWorker {
  readonly client: EtcdClient<V, K>;
  readonly policy: JobPolicy;
  readonly workerKey: string;
  readonly stopped: AbortSignal;
  readonly #session: Session<V, K>;
  readonly #records: RecordClient;
  readonly #layout: QueueLayout;
  readonly #owner: SessionOwner<V, K>;
  readonly #shared: ProcessState;
  readonly #window: ReadyWindow;
  readonly #lines: Lines;
  readonly #moves: Moves;
  readonly #giveUps: GiveUps<V, K>;
  readonly #permits: Permits | undefined;
  readonly #retired = new AbortController();
  /** The keys of all live workers, sorted. */
  #workers: string[] = [];
  readonly #held = new Set<string>();
  readonly #attempts = new Set<Attempt<V, K>>();
  /** The revisions of a claim and of its abort, by ID. An abort can precede the handler's start. */
  readonly #aborted = new Map<string, { readonly claim: number | undefined; readonly abort: number }>();
  #dispatchDue = false;
  #isPaused = false;
  #timer: Timer | undefined;

  constructor(session: Session<V, K>, owner: SessionOwner<V, K>) {
    const { policy, stopped, rateLimit } = owner;
    this.client = session.client;
    this.policy = policy;
    this.stopped = stopped;
    this.workerKey = policy.layout.workers + session.suffix;
    this.#session = session;
    this.#records = session.raw.withTextKeys();
    this.#layout = policy.layout;
    this.#owner = owner;
    this.#window = new ReadyWindow(policy.layout, (record) => policy.probationMs(record));
    this.#moves = new Moves(this.#records, policy.layout, session.suffix, stopped, policy.onGiveUp !== undefined);
    this.#giveUps = new GiveUps({
      client: this.client,
      records: this.#records,
      policy,
      workerKey: this.workerKey,
      stopped,
      moves: this.#moves,
      retired: this.#retired,
      onReleased: () => {
        this.dispatchSoon();
        this.#endIfDrained();
      },
    });
    this.#lines = new Lines({
      client: this.#records,
      policy,
      moves: this.#moves,
      retired: this.#retired,
      onChanged: () => this.dispatchSoon(),
    });
    const onError = (error: unknown): void => this.#retired.abort(error);
    this.#permits = rateLimit && new Permits(this.#records, policy.layout, rateLimit, () => this.dispatchSoon(), onError);
    this.#shared = processStateOf(this.client.clock);
    this.#shared.isolation.add(this);
    this.#shared.starts.leases.add(session.lease);
    if (session.over.over) this.#lose(session.over.error);
    else session.over.onEnd((error) => this.#lose(error));
  }

  get heldCount(): number {
    return this.#held.size;
  }

  holds(id: string): boolean {
    return this.#held.has(id);
  }

  /** Follows the queue until the session is retired, and rejects with the reason. */
  async run(onReady: () => void): Promise<never> {
    const { signal, done } = linked(this.#retired.signal, this.stopped, this.#session.lost);
    try {
      const revision = await this.#register(signal);
      const windows = [this.#window, ...this.#lines.windows];
      const fromRevision = revision + 1;
      // This range has the `ready`, `taken` and worker keys, but no payloads or `active` keys.
      const watch = this.#records.watch(this.#layout.ready, { end: `${this.#layout.workers}\x7f`, fromRevision, signal });
      await this.#reclaim("", signal);
      await Promise.all([this.#lines.scan(revision, signal), ...windows.map((window) => this.#refill(window, signal))]);
      this.#lines.advance(this.#rank, revision);
      onReady();
      this.#owner.registration?.onWorkersChanged();
      for await (const batch of watch) {
        for (const event of batch.events) {
          const gone = this.#apply(event);
          if (gone !== undefined) await this.#reclaim(`${gone}/`, signal);
        }
        for (const window of windows) if (window.needsRefill) await this.#refill(window, signal);
        this.#lines.advance(this.#rank, batch.revision);
        this.dispatchSoon();
      }
      throw new LeaseLostError({ lease: this.#session.lease.id, end: "closed" });
    } finally {
      this.#retired.abort();
      this.#timer?.cancel();
      this.#lines.stop();
      done();
      if (this.#held.size > 0) void this.#followAborts();
      this.#endIfDrained();
    }
  }

  /** Replaces the watch of {@link run} until the lease ends. Never rejects. */
  async #followAborts(): Promise<void> {
    const { signal, done } = linked(this.stopped, this.#session.lost);
    while (!signal.aborted) {
      try {
        // The `stop` key has only the latest abort, so the earlier ones are read from the jobs.
        const { claims, revision } = await this.#claims(`${this.#session.suffix}/`, signal);
        const aborts = await Promise.all(claims.map((claim) => this.#moves.abortOf(claim)));
        for (const [at, { key, modRevision }] of claims.entries())
          if (aborts[at] !== undefined) this.#abort({ id: this.#layout.idOf(key), revision: modRevision }, aborts[at]);
        const watch = this.#records.watch(this.#layout.stop + this.#session.suffix, { fromRevision: revision + 1, signal });
        for await (const { events } of watch) for (const event of events) this.#apply(event);
      } catch {
        // An error that lasts also stops the next session, which reports it.
        await pauseUnlessAborted(this.client.clock, ABORTS_PAUSE_MS, signal);
      }
    }
    done();
  }

  /** Revokes the lease, even if jobs are still held. Other workers then take them. */
  async end(): Promise<void> {
    await Promise.all([this.#session.end(), this.#permits?.release()]);
  }

  dispatchSoon(): void {
    if (this.#dispatchDue) return;
    this.#dispatchDue = true;
    const { burst } = this.#shared.starts;
    if (burst === undefined) soon(() => this.#dispatch());
    else void burst.then(() => this.#dispatch());
  }

  /** Returns the revision at which the list of workers was read. */
  async #register(signal: AbortSignal): Promise<number> {
    const startedAt = Math.floor(this.client.clock.wallMs());
    const record = encodeRecord({
      startedAt,
      level: WORKER_LEVEL,
      definition: this.#owner.registration?.definition,
    } satisfies WorkerRecord);
    const { workers, paused } = this.#layout;
    const txn = this.#records
      .txn()
      .do(op.put(this.workerKey, record, { lease: this.#session.lease.id }), op.range(workers, { prefix: true }), op.get(paused));
    const { results, revision } = await this.#request(signal, (options) => txn.commit(options));
    this.#workers = results[1]?.kvs.map(({ key }) => key) ?? [];
    this.#isPaused = results[2] !== undefined;
    return revision;
  }

  /** Returns the name of the worker that the event removes, if any. */
  #apply(event: WatchEvent<Uint8Array>): string | undefined {
    const { key } = event;
    if (key.startsWith(this.#layout.ready)) {
      if (event.type === "put") this.#window.put(event.kv);
      else this.#window.delete(key);
    } else if (key === this.#layout.paused) {
      this.#isPaused = event.type === "put";
    } else if (key === this.#layout.stop + this.#session.suffix) {
      if (event.type === "put") this.#abort(decodeRecord<AbortRecord>(event.kv.value), event.kv.modRevision);
    } else if (key.startsWith(this.#layout.workers)) {
      this.#owner.registration?.onWorkersChanged();
      this.#workers = this.#workers.filter((other) => other !== key);
      if (event.type === "put") this.#workers = [...this.#workers, key].sort();
      else if (key === this.workerKey) this.#lose(new LeaseLostError({ lease: this.#session.lease.id, end: "expired" }));
      else return key.slice(this.#layout.workers.length);
    } else this.#lines.apply(event);
    return undefined;
  }

  #abort({ id = "", revision }: Partial<AbortRecord>, abort: number): void {
    if (this.#held.has(id)) this.#aborted.set(id, { claim: revision, abort });
    else this.#moves.clearAbort(id, abort).catch((error: unknown) => this.#retired.abort(error));
    for (const attempt of this.#attempts) if (attempt.job.id === id && attempt.job.revision === revision) attempt.giveUp();
  }

  get #rank(): number {
    return this.#workers.indexOf(this.workerKey);
  }

  /**
   * Events are not applied during the read, so none that follows it is dropped for lying past the
   * window. Events that precede it are applied again, which ends in the same state.
   */
  async #refill(window: ReadyWindow, signal: AbortSignal): Promise<void> {
    const range = { end: `${window.folder}\x7f`, limit: WINDOW_SIZE };
    const { kvs, more } = await this.#request(signal, (options) => this.#records.range(`${window.last}\0`, { ...options, ...range }));
    window.extend(kvs, more);
    this.dispatchSoon();
  }

  /** Reads the `active` keys of the workers whose names have `prefix`. */
  async #claims(prefix: string, signal: AbortSignal): Promise<{ claims: KeyValue<Uint8Array>[]; revision: number }> {
    const folders = [this.#layout.active, this.#layout.activeKeyed, this.#layout.activeOrdered];
    const txn = this.#records.txn().do(...folders.map((folder) => op.range(folder + prefix, { prefix: true })));
    const { results, revision } = await this.#request(signal, (options) => txn.commit(options));
    return { claims: results.flatMap((result) => ("kvs" in result ? result.kvs : [])), revision };
  }

  /** Returns the jobs of dead workers whose names have `prefix`. Every live worker tries this. */
  async #reclaim(prefix: string, signal: AbortSignal): Promise<void> {
    const { claims } = await this.#claims(prefix, signal);
    const orphans = claims.flatMap(({ key, value, modRevision }) => {
      const worker = this.#layout.workerKeyOf(key);
      if (this.#workers.includes(worker)) return [];
      const record = { dueAt: 0, from: 0, ...jobRecord<ActiveRecord>(value) };
      return [{ worker, job: { id: this.#layout.idOf(key), line: this.#layout.lineOf(key), key, revision: modRevision, record } }];
    });
    const nowMs = this.client.clock.wallMs();
    await Promise.all(orphans.map(({ worker, job }) => this.#leave(job, this.policy.interrupted(job, nowMs, "gone"), worker)));
    if (this.policy.onGiveUp !== undefined) await this.#giveUps.takeOver(this.#workers, signal);
  }

  async #leave(job: ActiveJob, ending: ClaimEnd, deadWorkerKey?: string): Promise<boolean> {
    const written = await this.#moves.leave(job, ending, deadWorkerKey);
    if (written?.notice !== undefined) void this.#giveUps.deliver(written.notice);
    else if (written?.givenUp !== undefined) this.policy.warnOfGiveUp(written.givenUp);
    return written !== undefined;
  }

  #dispatch(): void {
    this.#dispatchDue = false;
    this.#timer?.cancel();
    const rank = this.#rank;
    const { isolation } = this.#shared;
    if (!this.#mayClaim || rank < 0 || isolation.isPaused) return;
    let count = 0;
    let capacity = 0;
    for (const consumer of this.#owner.consumers) {
      count += consumer.free;
      capacity += consumer.options.concurrency;
    }
    if (count === 0) return;
    const { clock } = this.client;
    const workers = this.#workers.length;
    const times = { writeMs: this.#moves.writeMs, wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() };
    const demand = { count, capacity, rank, workers, held: this.#held, ...times };
    const { jobs: ordinary, suspect: first, waitMs } = this.#lines.choose(demand, this.#window.choose(demand));
    const suspect = first !== undefined && isolation.admits(first) ? { probationMs: first.probationMs } : undefined;
    const jobs = suspect === undefined ? ordinary : [first, ...ordinary];
    const wanted = Math.min(jobs.length, count);
    const allowed = this.#permits?.allow(wanted) ?? wanted;
    let next = 0;
    for (const consumer of this.#owner.consumers)
      for (; consumer.free > 0 && next < allowed && !isolation.isPaused; next += 1)
        void this.#process(jobs[next] as ReadyJob, consumer, next === 0 ? suspect : undefined);
    if (allowed === count) return;
    const sleepMs = allowed < wanted ? (this.#permits as Permits).waitMs : waitMs;
    if (sleepMs !== Number.POSITIVE_INFINITY)
      this.#timer = pollingClock(clock, SLEEP_MAX_MS).timer(Math.ceil(sleepMs), () => this.#dispatch());
  }

  get #mayClaim(): boolean {
    return !this.#isPaused && !this.#retired.signal.aborted && !this.stopped.aborted && !this.#giveUps.isFull;
  }

  async #process(ready: ReadyJob, consumer: Consumer<V, K>, suspect: Suspect | undefined): Promise<void> {
    const { isolation } = this.#shared;
    this.#held.add(ready.id);
    this.#lines.onChosen(ready);
    consumer.begin();
    const refund = this.#permits?.take();
    try {
      let claim: ClaimedJob | undefined;
      let ending: ClaimEnd | undefined;
      let runMs = 0;
      try {
        // A suspect waits before its claim, because a crash counts against every claimed job.
        if (suspect === undefined || (await isolation.acquire(this, suspect, () => this.#mayClaim && !ready.tried && !consumer.closing))) {
          ready.tried = true;
          claim = await this.#moves.claim(ready);
        }
        if (claim === undefined) refund?.();
        const startedMs = this.client.clock.monotonicMs();
        if (claim !== undefined) ending = await this.#attempt(claim, consumer, refund);
        runMs = this.client.clock.monotonicMs() - startedMs;
      } finally {
        // The next claim can share a transaction with this job's last move.
        consumer.busy -= 1;
        this.#owner.onFree();
      }
      if (claim !== undefined && (ending === undefined || (await this.#end(claim, ending)))) this.#owner.totals?.add(runMs);
      const aborted = this.#aborted.get(ready.id);
      if (aborted !== undefined) await this.#moves.clearAbort(ready.id, aborted.abort);
    } catch (error) {
      this.#retired.abort(error);
    }
    this.#held.delete(ready.id);
    this.#aborted.delete(ready.id);
    if (suspect !== undefined) isolation.release(suspect);
    consumer.settle();
    this.dispatchSoon();
    this.#endIfDrained();
  }

  /** Returns undefined if the handler has ended the claim. */
  async #attempt({ job, payload, isAborted }: ClaimedJob, consumer: Consumer<V, K>, refund?: () => void): Promise<ClaimEnd | undefined> {
    const skip = (ending: ClaimEnd): ClaimEnd => {
      refund?.();
      return ending;
    };
    // Deleting its payload cancels a job.
    if (payload === undefined) return skip({ ops: [] });
    if (this.#owner.unacknowledged.get(job.id) === payload.modRevision) return skip({ ops: this.policy.succeeded(job), result: "done" });
    await this.#shared.starts.wait();
    const { clock } = this.client;
    if (isAborted || this.#aborted.get(job.id)?.claim === job.revision) return skip(this.policy.aborted(job, clock.wallMs()));
    // After a pause of this process, the lease may be over before its timer has fired.
    if (consumer.closing || this.#session.lease.safeForMs === 0) return skip(this.policy.unstarted(job, clock.wallMs()));
    const attempt = new Attempt(this, consumer.options, job, payload.value);
    this.#attempts.add(attempt);
    consumer.running.add(attempt);
    consumer.limit.onStarted();
    const ending = await attempt.run();
    consumer.limit.onEnded();
    this.#attempts.delete(attempt);
    consumer.running.delete(attempt);
    return ending;
  }

  /** Returns true if that has acknowledged the job. */
  async #end(claim: ClaimedJob, ending: ClaimEnd): Promise<boolean> {
    const { ops, result } = ending;
    const { job, payload } = claim;
    const { unacknowledged } = this.#owner;
    if (unacknowledged.size >= UNACKNOWLEDGED_MAX) unacknowledged.clear();
    // Before the request, because this process's next session may be claiming the job already.
    if (result === "done") unacknowledged.set(job.id, payload?.modRevision ?? 0);
    const succeeded = await this.#leave(job, ending);
    if (result === "failed") await this.#moves.countFailure();
    if (result !== "done") return succeeded && result === "returned";
    if (succeeded || (await this.#moves.acknowledgeLate(claim, ops))) return unacknowledged.delete(job.id);
    this.policy.report(new JobLostError({ key: job.key }), job);
    return false;
  }

  #request<T>(signal: AbortSignal, request: (options: CallOptions) => Promise<T>): Promise<T> {
    return untilAnswered(this.client.clock, signal, request);
  }

  #lose(reason: unknown): void {
    this.#retired.abort(reason);
    for (const attempt of this.#attempts) attempt.abort(reason);
    this.#giveUps.lose(reason);
    this.#shared.isolation.remove(this);
    this.#shared.starts.leases.delete(this.#session.lease);
    this.#session.lease.abandon();
  }

  #endIfDrained(): void {
    if (this.#retired.signal.aborted && this.#held.size === 0 && this.#giveUps.isEmpty) void this.end();
  }
}
