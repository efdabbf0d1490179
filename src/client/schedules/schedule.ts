/** Cron jobs that run once per cluster. Each run is a job in a work queue of its own. */

import type { EtcdClient } from "../client.ts";
import { deleteKey } from "../concurrency/delete-key.ts";
import { abortWhenUnusable } from "../concurrency/outages.ts";
import { callback, milliseconds, oneOf, prefixOf } from "../concurrency/recipe-input.ts";
import { decodeRecord, encodeRecord, type RecordClient } from "../concurrency/records.ts";
import { enlist, type ReplaceOptions } from "../concurrency/replacement.ts";
import type { CallOptions } from "../deadline.ts";
import { ClosedError, InvalidUseError } from "../errors.ts";
import type { AttemptContext } from "../jobs/attempt.ts";
import { type CloseOptions, Dispatcher, type Worker } from "../jobs/dispatcher.ts";
import { withStack } from "../jobs/error-text.ts";
import { type ActiveJob, QueueLayout } from "../jobs/layout.ts";
import { type JobKind, JobPolicy, RETRY_NAMES, type RetryOptions } from "../jobs/policy.ts";
import { type Op, op } from "../kv/txn.ts";
import { CALL_OPTIONS, OptionNames } from "../option-names.ts";
import { verbatim } from "../values/coding.ts";
import { signatureOf } from "./definition.ts";
import { type Definition, type MissedPolicy, type OverlapPolicy, UNFINISHED_MAX } from "./plan.ts";
import { stateIn, Ticker } from "./ticker.ts";
import { rejectAmbiguousCron, standardCron, Timetable } from "./timetable.ts";

/** A run, as its handler receives it. */
export interface ScheduledRun<V = string, K = string> extends AttemptContext<V, K> {
  /** The time that the cron expression selected. It identifies the run in every attempt. */
  readonly scheduledAt: Date;
}

// biome-ignore lint/suspicious/noExplicitAny: as in RetryOptions
export interface ScheduleOptions<V = any, K = any> extends RetryOptions<V, K>, ReplaceOptions {
  /** An IANA name such as "Europe/Berlin". Default "UTC", whatever the machine's time zone is. */
  readonly timeZone?: string | undefined;
  /** Default "latest". */
  readonly missed?: MissedPolicy | undefined;
  /** With `missed: "skip"`, how late a run may start. Default 10,000. */
  readonly graceMs?: number | undefined;
  /** Default "allow", as in cron. */
  readonly overlap?: OverlapPolicy | undefined;
  /** After this time, an attempt counts as failed and its signal is aborted. Default: no limit. */
  readonly timeoutMs?: number | undefined;
}

export interface FinishedRun {
  readonly scheduledAt: Date;
  readonly finishedAt: Date;
  readonly attempts: number;
  /** The last error of a failed run. */
  readonly error: string | undefined;
  /** The stack trace of that error and its causes, in at most 3,000 bytes. Not enumerable. */
  readonly stack?: string;
}

export interface ScheduleStatus {
  /** The first scheduled time that has not been started or dropped. */
  readonly next: Date | undefined;
  /** The number of runs that were started, in all processes. */
  readonly runs: number;
  readonly lastSuccess: FinishedRun | undefined;
  /** The last run that used up its attempts. */
  readonly lastFailure: FinishedRun | undefined;
}

/** This process's part in a schedule. Closing it does not stop the other processes. */
export interface Schedule extends Worker {
  readonly name: string;
  status(options?: CallOptions): Promise<ScheduleStatus>;
}

/** The value of the keys `last-success` and `last-failure`. */
interface RunRecord {
  readonly scheduledAt: number;
  readonly finishedAt: number;
  readonly attempt: number;
  readonly error?: string | undefined;
  readonly stack?: string | undefined;
}

const OPTIONS = new OptionNames<ScheduleOptions>({
  ...RETRY_NAMES,
  timeZone: true,
  missed: true,
  graceMs: true,
  overlap: true,
  timeoutMs: true,
  replace: true,
});

/**
 * Calls `handler` at the times of `cron`, in one of the processes that use this `name`. The
 * expression has five fields, or six with seconds first.
 *
 * A run that has started is attempted until it succeeds or has used up its attempts, in another
 * process if this one dies. The writes passed to `run.finish` are committed at most once. Any other
 * effect of the handler can happen again.
 * @throws InvalidUseError
 */
export function schedule<V, K>(
  client: EtcdClient<V, K>,
  name: string,
  cron: string,
  handler: (run: ScheduledRun<V, K>) => unknown,
  options: ScheduleOptions<NoInfer<V>, NoInfer<K>> = {},
): Schedule {
  OPTIONS.check("schedule", options);
  callback("the handler", handler);
  rejectAmbiguousCron(cron);
  const definition: Definition = {
    cron: standardCron(cron),
    timeZone: options.timeZone ?? "UTC",
    missed: oneOf("missed", options.missed ?? "latest", ["latest", "all", "skip"]),
    overlap: oneOf("overlap", options.overlap ?? "allow", ["allow", "wait", "skip"]),
    graceMs: milliseconds("graceMs", options.graceMs ?? 10_000),
  };
  const timeoutMs = milliseconds("timeoutMs", options.timeoutMs ?? 0);
  const timetable = new Timetable(definition.cron, definition.timeZone);
  if (timetable.after(0) === undefined) throw new InvalidUseError(`the cron expression ${JSON.stringify(cron)} never matches`);
  const records = client.raw().withTextKeys();
  const layout = new QueueLayout(prefixOf("schedules", name));
  const policy = new JobPolicy(layout, runsOf(name, records, layout), options);

  const delist = enlist(client, "schedule", name, options, () => void close());
  const stop = new AbortController();
  const ticker: Ticker = new Ticker({
    client: records,
    policy,
    definition,
    timetable,
    signal: stop.signal,
    workerKey: () => dispatcher.workerKey,
  });
  const registration = { definition: signatureOf(definition), onWorkersChanged: () => ticker.wake() };
  const dispatcher = new Dispatcher(client, policy, { registration });
  const mayOverlap = definition.overlap === "allow";
  const worker = dispatcher.start({
    handler: (attempt) => handler(attempt.context({ scheduledAt: new Date(Number(attempt.job.id)) })),
    concurrency: mayOverlap ? UNFINISHED_MAX : 1,
    isExclusive: !mayOverlap,
    timeoutMs,
  });
  const forget = abortWhenUnusable(client, stop);
  let ticking: Promise<void> | undefined;
  const defined = new Promise<void>((resolve, reject) => {
    ticking = ticker.run(resolve, reject).finally(forget);
  });
  const ready = Promise.all([worker.ready, defined]).then(() => undefined);
  ready.catch(() => undefined);
  const close = async (closing?: CloseOptions): Promise<void> => {
    delist();
    stop.abort(new ClosedError("the schedule"));
    await Promise.all([worker.close(closing), ticking]);
  };
  return { name, ready, close, status: (call) => statusOf(records, layout, call), [Symbol.asyncDispose]: () => close() };
}

/** A schedule keeps only its last failure, because dead letters would grow with every run. */
function runsOf(name: string, { clock }: RecordClient, layout: QueueLayout): JobKind {
  const note = (key: string, job: ActiveJob, error?: string, stack?: string): Op => {
    const record: RunRecord = {
      scheduledAt: Number(job.id),
      finishedAt: Math.floor(clock.wallMs()),
      attempt: job.record.attempt,
      error,
      stack,
    };
    return op.put(layout.prefix + key, verbatim(encodeRecord(record)));
  };
  return {
    title: `schedule ${name}`,
    describe: (id) => new Date(Number(id)).toJSON(),
    succeeded: (job) => [note("last-success", job)],
    exhausted: (job, { error, stack }) => [deleteKey(layout.jobs + job.id), note("last-failure", job, error, stack)],
  };
}

async function statusOf(records: RecordClient, { prefix }: QueueLayout, options: CallOptions | undefined): Promise<ScheduleStatus> {
  CALL_OPTIONS.check("status", options);
  const { results } = await records
    .txn()
    .do(op.get(`${prefix}state`), op.get(`${prefix}last-success`), op.get(`${prefix}last-failure`))
    .commit(options);
  const { next = null, runs = 0 } = stateIn(results[0]?.value) ?? {};
  const [lastSuccess, lastFailure] = [results[1], results[2]].map((kv) => (kv === undefined ? undefined : finishedRun(kv.value)));
  return { next: next === null ? undefined : new Date(next), runs, lastSuccess, lastFailure };
}

function finishedRun(value: Uint8Array): FinishedRun {
  const { scheduledAt = 0, finishedAt = 0, attempt = 0, error, stack } = decodeRecord<RunRecord>(value);
  const run = { scheduledAt: new Date(scheduledAt), finishedAt: new Date(finishedAt), attempts: attempt, error };
  return withStack(run, stack);
}
