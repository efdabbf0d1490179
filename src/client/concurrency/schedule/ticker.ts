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
import { pauseUnlessAborted } from "../../../base/async/waiting.ts";
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { EtcdError } from "../../../base/errors.ts";
import { type CallOptions, Deadline } from "../../deadline.ts";
import { compare, type Op, op } from "../../txn.ts";
import { type QueueLayout, sortableTime } from "../jobs/layout.ts";
import type { JobPolicy } from "../jobs/policy.ts";
import { untilAnswered } from "../outages.ts";
import { decodeRecord, encodeRecord, type RecordClient } from "../records.ts";
import { type Definition, nextStep, redefined, type ScheduleState } from "./plan.ts";
import { Timetable } from "./timetable.ts";

/** The state is read at least this often, because the definition or the wall clock may change. */
const SLEEP_MAX_MS = 30_000;
const ERROR_PAUSE_MS = 2000;

/** Returns undefined if the key is missing or another program has overwritten it. */
export function stateIn(value: Uint8Array | undefined): ScheduleState | undefined {
  const state = value === undefined ? {} : decodeRecord<ScheduleState>(value);
  return typeof state.cron === "string" && typeof state.cursor === "number" ? (state as ScheduleState) : undefined;
}

export class Ticker {
  readonly #client: RecordClient;
  readonly #policy: JobPolicy;
  readonly #layout: QueueLayout;
  readonly #stateKey: string;
  readonly #definition: Definition;
  readonly #ownTimetable: Timetable;
  readonly #signal: AbortSignal;
  /** The timetable of the stored definition, which the process that started last has written. */
  #timetable: Timetable;
  #defined = false;

  constructor(client: RecordClient, policy: JobPolicy, definition: Definition, timetable: Timetable, signal: AbortSignal) {
    this.#client = client;
    this.#policy = policy;
    this.#layout = policy.layout;
    this.#stateKey = `${policy.layout.prefix}state`;
    this.#definition = definition;
    this.#ownTimetable = timetable;
    this.#timetable = timetable;
    this.#signal = signal;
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
    const { clock } = this.#client;
    const stored = await this.#request((options) => this.#client.get(this.#stateKey, options));
    const revision = stored?.modRevision ?? 0;
    const state = stateIn(stored?.value);
    const differs = Object.entries(this.#definition).some(([name, value]) => state?.[name as keyof Definition] !== value);
    if (state === undefined || (differs && !this.#defined)) {
      await this.#write(revision, redefined(state, this.#definition, this.#ownTimetable, Math.floor(clock.wallMs())), []);
      return;
    }
    this.#defined = true;
    onDefined();
    if (this.#timetable.cron !== state.cron || this.#timetable.timeZone !== state.timeZone)
      this.#timetable = new Timetable(state.cron, state.timeZone);
    const dueAt = this.#timetable.after(state.cursor) ?? Number.POSITIVE_INFINITY;
    const earlyMs = dueAt - clock.wallMs();
    if (earlyMs > 0) await pauseUnlessAborted(clock, Math.min(Math.ceil(earlyMs), SLEEP_MAX_MS), this.#signal);
    else await this.#advance(revision, state, dueAt);
  }

  async #advance(revision: number, state: ScheduleState, dueAt: number): Promise<void> {
    const { jobs } = this.#layout;
    // Starting at `oldest` skips the deleted keys of all earlier runs.
    const first = jobs + sortableTime(state.oldest);
    const listed = await this.#request((options) => this.#client.keys(first, { ...options, end: `${jobs}\x7f` }));
    const unfinished = listed.keys.map(({ key }) => Number(this.#layout.idOf(key)));
    const step = nextStep(state, this.#timetable, dueAt, unfinished, Math.max(dueAt, Math.floor(this.#client.clock.wallMs())));
    if (step.action === "wait") return this.#untilRunEnds(listed.revision + 1);
    const ops = step.action === "start" ? [this.#layout.add(sortableTime(step.scheduledAt), EMPTY_BYTES, step.scheduledAt)] : [];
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
