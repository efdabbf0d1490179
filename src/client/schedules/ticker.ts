/**
 * Turns scheduled times into jobs.
 *
 * Invariant: each scheduled time becomes at most one job. The transaction that adds the job also
 * moves the cursor to that time, and compares the mod revision of the state that it was planned on.
 * Only that transaction adds jobs, so the unfinished runs that were read with the state can only
 * have become fewer.
 *
 * Every process wakes at the scheduled time and tries. An elected scheduler would save the losers'
 * requests, but its death would stop the schedule until its lease had expired.
 */

import { pauseUnlessAborted } from "../../base/async/waiting.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import { sortableTime } from "../../layouts/job-folders.ts";
import { ScheduleClockError } from "../concurrency/errors.ts";
import { untilAnswered } from "../concurrency/outages.ts";
import { decodeRecord, encodeRecord, type RecordClient } from "../concurrency/records.ts";
import { type CallOptions, Deadline, linked } from "../deadline.ts";
import type { QueueLayout } from "../jobs/layout.ts";
import type { JobPolicy } from "../jobs/policy.ts";
import { pollingClock } from "../jobs/polling-clock.ts";
import { compare, type Op, op } from "../kv/txn.ts";
import type { KeyValue } from "../values/coding.ts";
import { ClockDoubt } from "./clock-doubt.ts";
import { redefined, signatureOf } from "./definition.ts";
import { type Definition, gapAt, nextStep, nextTime, opened, type ScheduleState, SKEW_MS } from "./plan.ts";
import { Timetable } from "./timetable.ts";

/** The state is read at least this often, because the definition or the wall clock may change. */
const SLEEP_MAX_MS = 30_000;
/** Within this time, every other process has read the state. */
const DOUBT_MS = SLEEP_MAX_MS + 5000;
const ERROR_PAUSE_MS = 2000;
const PLAN_AGE_MS = 10_000;

/** Returns undefined if the key is missing or another program has overwritten it. */
export function stateIn(value: Uint8Array | undefined): ScheduleState | undefined {
  const state = value === undefined ? {} : decodeRecord<ScheduleState>(value);
  return typeof state.cron === "string" && typeof state.cursor === "number" ? (state as ScheduleState) : undefined;
}

export interface TickerOptions {
  readonly client: RecordClient;
  readonly policy: JobPolicy;
  readonly definition: Definition;
  readonly timetable: Timetable;
  readonly signal: AbortSignal;
  readonly workerKey: () => string | undefined;
}

export class Ticker {
  readonly #client: RecordClient;
  readonly #policy: JobPolicy;
  readonly #layout: QueueLayout;
  readonly #stateKey: string;
  readonly #definition: Definition;
  readonly #ownTimetable: Timetable;
  readonly #signal: AbortSignal;
  readonly #workerKey: () => string | undefined;
  readonly #doubt: ClockDoubt;
  /** The timetable of the stored definition. */
  #timetable: Timetable;
  #defined = false;
  #isAhead = false;
  #woken = new AbortController();

  constructor({ client, policy, definition, timetable, signal, workerKey }: TickerOptions) {
    this.#workerKey = workerKey;
    this.#doubt = new ClockDoubt(client.clock, DOUBT_MS);
    this.#client = client;
    this.#policy = policy;
    this.#layout = policy.layout;
    this.#stateKey = `${policy.layout.prefix}state`;
    this.#definition = definition;
    this.#ownTimetable = timetable;
    this.#timetable = timetable;
    this.#signal = signal;
  }

  /** A process has come or gone, so another definition may apply. */
  wake(): void {
    this.#woken.abort();
  }

  /** Runs until the signal is aborted. Never rejects. */
  async run(onDefined: () => void, onRejected: (error: unknown) => void): Promise<void> {
    const signal = this.#signal;
    while (!signal.aborted) {
      try {
        await this.#step(onDefined);
      } catch (error) {
        if (signal.aborted || this.#client.closed) break;
        this.#policy.report(error);
        onRejected(error);
        await pauseUnlessAborted(this.#client.clock, ERROR_PAUSE_MS, signal);
      }
    }
    onRejected(signal.reason);
  }

  async #step(onDefined: () => void): Promise<void> {
    if (this.#woken.signal.aborted) this.#woken = new AbortController();
    const stored = await this.#request((options) => this.#client.get(this.#stateKey, options));
    const revision = stored?.modRevision ?? 0;
    const state = stateIn(stored?.value);
    if (state === undefined || signatureOf(state) !== signatureOf(this.#definition)) {
      const workers = await this.#workers();
      // The others would undo the definition of a process that they cannot see.
      if (!workers.some(({ key }) => key === this.#workerKey())) return this.#sleep(SLEEP_MAX_MS);
      const running = workers.map(({ value }) => decodeRecord<{ definition: string }>(value).definition);
      const proposal = { definition: this.#definition, timetable: this.#ownTimetable, isNew: !this.#defined, running };
      const changed = redefined(state, proposal, Math.floor(this.#client.clock.wallMs()));
      if (changed !== undefined) return this.#write(revision, changed, []);
    }
    this.#defined = true;
    onDefined();
    if (state !== undefined) await this.#follow(revision, state);
  }

  async #follow(revision: number, state: ScheduleState): Promise<void> {
    if (this.#timetable.cron !== state.cron || this.#timetable.timeZone !== state.timeZone)
      this.#timetable = new Timetable(state.cron, state.timeZone);
    const nowMs = Math.floor(this.#client.clock.wallMs());
    await this.#noteIfAhead(state, nowMs);
    // While some process agrees with the cursor, the schedule follows that one's clock alone.
    if (this.#isAhead && !(await this.#allObject())) return this.#sleep(SLEEP_MAX_MS);
    const around = this.#isAhead ? gapAt(state, nowMs) : undefined;
    const gap = around?.isOpen === true ? undefined : around;
    const dueAt = nextTime(state, this.#timetable, nowMs) ?? Number.POSITIVE_INFINITY;
    if (nowMs - dueAt > SKEW_MS) {
      const delayMs = this.#doubt.delayMs(revision, (await this.#workers())[0]?.key === this.#workerKey());
      if (delayMs > 0) return this.#sleep(Math.min(delayMs, ERROR_PAUSE_MS));
    } else this.#doubt.reset();
    if (gap !== undefined) return this.#write(revision, opened(state, gap, this.#timetable, nowMs), []);
    return dueAt > nowMs ? this.#sleep(dueAt - nowMs) : this.#advance(revision, state, dueAt, nowMs);
  }

  async #noteIfAhead(state: ScheduleState, nowMs: number): Promise<void> {
    const isAhead = state.cursor - nowMs > SKEW_MS;
    if (isAhead === this.#isAhead) return;
    const continues = gapAt(state, nowMs) !== undefined;
    if (isAhead) this.#policy.report(new ScheduleClockError({ key: this.#stateKey, reachedMs: state.cursor, nowMs, continues }));
    else await this.#request((options) => this.#client.delete(this.#objectionOf(this.#workerKey()), options));
    this.#isAhead = isAhead;
  }

  /** States that the cursor is in this process's future. True if all processes have stated that. */
  async #allObject(): Promise<boolean> {
    const workers = await this.#workers();
    const own = workers.find(({ key }) => key === this.#workerKey());
    if (own === undefined) return false;
    const key = this.#objectionOf(own.key);
    const objection = op.txn({ if: [compare.exists(own.key), compare.absent(key)], do: [op.put(key, EMPTY_BYTES, { lease: own.lease })] });
    const txn = this.#client.txn().do(objection, op.range(this.#objectionOf(undefined), { prefix: true }));
    const { results } = await this.#request((options) => txn.commit(options));
    return workers.every((worker) => results[1]?.kvs.some((one) => one.key === this.#objectionOf(worker.key)));
  }

  #objectionOf(workerKey: string | undefined): string {
    return `${this.#layout.prefix}objections/${this.#layout.idOf(workerKey ?? "")}`;
  }

  /** Oldest first. */
  async #workers(): Promise<KeyValue<Uint8Array>[]> {
    const { kvs } = await this.#request((options) => this.#client.range(this.#layout.workers, { ...options, prefix: true }));
    return [...kvs].sort((a, b) => a.createRevision - b.createRevision);
  }

  async #sleep(ms: number): Promise<void> {
    const { signal, done } = linked(this.#signal, this.#woken.signal);
    await pauseUnlessAborted(pollingClock(this.#client.clock, SLEEP_MAX_MS), Math.ceil(ms), signal).finally(done);
  }

  async #advance(revision: number, state: ScheduleState, dueAt: number, nowMs: number): Promise<void> {
    const { jobs } = this.#layout;
    // Starting at `oldest` skips the deleted keys of all earlier runs.
    const first = jobs + sortableTime(state.oldest);
    const listed = await this.#request((options) => this.#client.keys(first, { ...options, end: `${jobs}\x7f` }));
    const unfinished = listed.keys.map(({ key }) => Number(this.#layout.idOf(key)));
    // After an outage or a clock step, the plan is made again.
    if (Math.abs(this.#client.clock.wallMs() - nowMs) > PLAN_AGE_MS) return;
    const step = nextStep(state, this.#timetable, dueAt, unfinished, nowMs);
    if (step.action === "wait") return this.#untilRunEnds(listed.revision + 1);
    const ops =
      step.action === "start"
        ? [this.#layout.add(EMPTY_BYTES, this.#layout.readyKey(sortableTime(step.scheduledAt), step.scheduledAt))]
        : [];
    await this.#write(revision, step.state, ops);
  }

  /** Writes if the state is unchanged. The next step reads the result, whichever process won. */
  async #write(revision: number, state: ScheduleState, ops: readonly Op<never, never>[]): Promise<void> {
    const txn = this.#client
      .txn()
      .if(compare.modRevision(this.#stateKey, "=", revision))
      .do(op.put(this.#stateKey, encodeRecord(state)), ...ops);
    await this.#request((options) => txn.commit(options));
  }

  async #untilRunEnds(fromRevision: number): Promise<void> {
    const deadline = new Deadline(this.#client.clock, SLEEP_MAX_MS, this.#signal);
    const watch = this.#client.watch(this.#layout.jobs, { prefix: true, only: "deletes", fromRevision, signal: deadline.signal });
    try {
      await watch.next();
    } catch (error) {
      if (deadline.error === undefined && !(EtcdError.is(error) && error.reason === "compacted")) throw error;
    } finally {
      watch.close();
      deadline.done();
    }
  }

  #request<T>(request: (options: CallOptions) => Promise<T>): Promise<T> {
    return untilAnswered(this.#client.clock, this.#signal, request);
  }
}
