/** Decides where a job goes when an attempt ends. */

import { backoffMs } from "../../base/async/backoff.ts";
import type { Clock } from "../../base/clock.ts";
import { deleteKey } from "../concurrency/delete-key.ts";
import { callback, integer, milliseconds } from "../concurrency/recipe-input.ts";
import type { Op } from "../kv/txn.ts";
import { warn } from "../warning.ts";
import type { AttemptContext } from "./attempt.ts";
import { padded, stackOf, summaryOf } from "./error-text.ts";
import { decodeId } from "./job-input.ts";
import { type DeadRecord, type JobRecord, originOf } from "./job-record.ts";
import type { ActiveJob, QueueLayout } from "./layout.ts";
import { chosenRetry, isPostponement } from "./retry-errors.ts";

/** Identifies the attempt that an error belongs to. */
export interface FailedAttempt {
  readonly id: string;
  readonly attempt: number;
}

/** A job that has become a dead letter, or a scheduled run that was dropped. */
export interface GivenUpJob {
  /** For a scheduled run, its time in ISO format. */
  readonly id: string;
  /** The option `key`, if the job was added with one. */
  readonly key?: string;
  /** The limit that the job has reached, or that it was given up on request. */
  readonly reason: "attempts" | "redeliveries" | "non-retryable" | "aborted";
  /** The number of attempts that have started. */
  readonly attempts: number;
  readonly error: string;
}

/**
 * The argument of `onGiveUp`. Its `finish` commits at most once for all calls about one give-up,
 * and leaves the dead letter in place. Only the fields of {@link GivenUpJob} are enumerable.
 */
export interface GiveUpContext<V = string, K = string>
  extends GivenUpJob,
    Pick<AttemptContext<V, K>, "signal" | "finish" | "finishIf" | "finishWith"> {}

/** Options that work queues and schedules share. They apply to the handlers in this process. */
// biome-ignore lint/suspicious/noExplicitAny: options without type arguments must fit any codecs
export interface RetryOptions<V = any, K = any> {
  /** How many times a handler may fail before the job is given up. Default 5. */
  readonly attempts?: number | undefined;
  /** The delay after the first failure. It doubles with each further one. Default 1000. */
  readonly backoffMs?: number | undefined;
  /** The longest delay between attempts. Default: one hour. */
  readonly backoffMaxMs?: number | undefined;
  /**
   * How many times a job is delivered again after its worker died, lost its lease or was closed.
   * The limit stops a job that crashes every process that runs it. Default 10.
   */
  readonly redeliveries?: number | undefined;
  /** Seconds until the jobs of a dead process are delivered again. Default 10. */
  readonly ttlSeconds?: number | undefined;
  /**
   * Receives the errors of handlers, with their attempt, and the errors of the worker itself. The
   * worker continues, unless its embedded member has failed or was closed. Default: emit a process
   * warning.
   */
  readonly onError?: ((error: unknown, attempt: FailedAttempt | undefined) => void) | undefined;
  /**
   * Called at least once when a job is given up for any reason. It is called again if it throws,
   * and in another process if its own dies. Pass its writes to `job.finish` to commit them once.
   * Default: emit a process warning, unless your own `onError` has received the job's last error.
   *
   * Its first error causes a process warning. A worker with 10,000 pending calls claims no jobs
   * until it has fewer.
   */
  readonly onGiveUp?: ((job: GiveUpContext<V, K>) => unknown) | undefined;
}

export const RETRY_NAMES = {
  attempts: true,
  backoffMs: true,
  backoffMaxMs: true,
  redeliveries: true,
  ttlSeconds: true,
  onError: true,
  onGiveUp: true,
} as const;

/** How the jobs of a work queue and the runs of a schedule differ. */
export interface JobKind {
  /** Names the queue or schedule in warnings. */
  readonly title: string;
  /** Returns a job's name in reports. */
  describe(id: string): string;
  /** The writes that record a success. */
  succeeded(job: ActiveJob): readonly Op[];
  /** The writes that give a job up. The last one puts its record. */
  exhausted(job: ActiveJob, record: DeadRecord): readonly Op[];
}

/** The writes that go with the end of a claim. */
export interface ClaimEnd {
  readonly ops: readonly Op[];
  /** Written instead if the store rejects `ops` for lack of space. */
  readonly leanOps?: readonly Op[];
  /** The job continues to block its line. */
  readonly keepsLine?: boolean;
  /** Written instead if the job was aborted. Set if `ops` return the job to the queue. */
  readonly ifAborted?: ClaimEnd;
  /** Reported once the writes are committed. */
  readonly givenUp?: GivenUpJob;
  /** "done": the handler has certainly done all its work. "returned": it may have stopped early. */
  readonly result?: "done" | "returned" | "failed";
}

export const ABORTED = { name: "AbortError", message: "the job was aborted on request" } as const;
/** A single crash mostly has another cause, and isolating all its jobs would be slow. */
const SUSPECT_CRASHES = 2;
/** It grows with each crash, until it is longer than the culprit needs to crash. */
const PROBATION = { firstMs: 1000, factor: 4 } as const;
/** A job with one attempt, such as a payment, still needs its `onGiveUp` to succeed. */
const GIVE_UP_CALLS_MIN = 10;

export class JobPolicy {
  readonly layout: QueueLayout;
  readonly ttlSeconds: number;
  /** Without it, the worker stores no notices and takes none over. */
  readonly onGiveUp: RetryOptions["onGiveUp"];
  readonly #kind: JobKind;
  readonly #attempts: number;
  readonly #backoffMs: number;
  readonly #backoffMaxMs: number;
  readonly #redeliveries: number;
  readonly #onError: NonNullable<RetryOptions["onError"]>;
  readonly #hasOwnOnError: boolean;
  /** The calls of `onGiveUp` that are running, or whose outcome is being written. */
  readonly #reports = new Set<Promise<unknown>>();

  constructor(layout: QueueLayout, kind: JobKind, options: RetryOptions) {
    const { title } = kind;
    const warnAbout: RetryOptions["onError"] = (error, job) =>
      warn("HOLDFAST_JOB_ERROR", `${title}: ${job === undefined ? "" : `attempt ${job.attempt} of ${job.id} failed: `}${summaryOf(error)}`);
    this.layout = layout;
    this.#kind = kind;
    this.ttlSeconds = integer("ttlSeconds", options.ttlSeconds ?? 10, 1);
    this.#attempts = integer("attempts", options.attempts ?? 5, 1);
    this.#backoffMs = milliseconds("backoffMs", options.backoffMs ?? 1000);
    this.#backoffMaxMs = milliseconds("backoffMaxMs", options.backoffMaxMs ?? Math.max(3_600_000, this.#backoffMs));
    this.#redeliveries = integer("redeliveries", options.redeliveries ?? 10, 0);
    this.#onError = callback("onError", options.onError ?? warnAbout);
    this.#hasOwnOnError = options.onError !== undefined;
    const onGiveUp = options.onGiveUp ?? undefined;
    this.onGiveUp = onGiveUp === undefined ? undefined : callback("onGiveUp", onGiveUp);
  }

  /** How often and when `onGiveUp` is called again. */
  get giveUpLimits(): Readonly<Record<"attempts" | "redeliveries" | "backoffMs" | "backoffMaxMs", number>> {
    return {
      attempts: Math.max(this.#attempts, GIVE_UP_CALLS_MIN),
      redeliveries: Math.max(this.#redeliveries, GIVE_UP_CALLS_MIN),
      backoffMs: this.#backoffMs,
      backoffMaxMs: this.#backoffMaxMs,
    };
  }

  get title(): string {
    return this.#kind.title;
  }

  report(error: unknown, job?: ActiveJob): void {
    try {
      this.#onError(error, job && { id: this.#kind.describe(job.id), attempt: job.record.attempt });
    } catch (thrown) {
      warn("HOLDFAST_JOB_ERROR", `onError threw ${summaryOf(thrown)}`);
    }
  }

  /** Stands in for a missing `onGiveUp`. */
  warnOfGiveUp({ id, reason, error }: GivenUpJob): void {
    // Programs pass `onError` to keep the failures of their handlers off stderr.
    const isReported = this.#hasOwnOnError && (reason === "attempts" || reason === "non-retryable");
    if (!isReported) warn("HOLDFAST_JOB_GIVEN_UP", `${this.title}: gave up ${id}: ${error}`);
  }

  /** Makes {@link reported} wait for a call of `onGiveUp`. */
  track<T>(call: Promise<T>): Promise<T> {
    this.#reports.add(call);
    return call.finally(() => this.#reports.delete(call));
  }

  /** Resolves when the running calls of `onGiveUp` have ended. */
  async reported(): Promise<void> {
    await Promise.allSettled(this.#reports);
  }

  succeeded(job: ActiveJob): readonly Op[] {
    return [deleteKey(this.layout.jobs + job.id), ...this.#kind.succeeded(job)];
  }

  /** The writes of `finish`. A successor with the job's own ID overwrites its payload. */
  finished(job: ActiveJob, ops: readonly Op[], namespace: Uint8Array): readonly Op[] {
    const successorIn = (one: Op) =>
      one.op === "put" && one.key === this.layout.jobs + job.id ? [one] : this.layout.additionIn(one, job.id, namespace);
    return ops.some(successorIn) ? ops.flatMap((one) => successorIn(one) ?? one) : [...this.succeeded(job), ...ops];
  }

  /** For how long the next attempt runs in isolation: see isolation.ts. 0 if it is no suspect. */
  probationMs({ attempt, failures, returns = 0 }: JobRecord): number {
    const crashes = attempt - failures - returns;
    if (crashes > 0 && attempt - failures >= this.#redeliveries) return Number.POSITIVE_INFINITY;
    return crashes < SUSPECT_CRASHES ? 0 : PROBATION.firstMs * PROBATION.factor ** (crashes - SUSPECT_CRASHES);
  }

  /** The handler has thrown `error`. */
  failed(job: ActiveJob, error: unknown, clock: Clock): ClaimEnd {
    const { attempt, failures, returns } = job.record;
    const nowMs = clock.wallMs();
    const dueAt = chosenRetry(error, nowMs) ?? nowMs + backoffMs(failures, this.#backoffMs, this.#backoffMaxMs);
    if (dueAt !== "never" && isPostponement(error)) return this.#delayed(job, dueAt, withoutAttempt(job), nowMs);
    const endingWith = (record: JobRecord & { readonly error: string }): ClaimEnd => {
      if (dueAt === "never") return this.#givenUp(job, record, nowMs, "non-retryable");
      return record.failures >= this.#attempts ? this.#givenUp(job, record, nowMs, "attempts") : this.#delayed(job, dueAt, record, nowMs);
    };
    const lean = { attempt, failures: failures + 1, returns, error: summaryOf(error), ...originOf(job.record) };
    const stack = clock.isSeeded === true ? padded(stackOf(error)) : stackOf(error);
    // The member's admission control recognizes `stack` only as the first field.
    return { ...endingWith({ stack, ...lean }), leanOps: endingWith(lean).ops, result: "failed" };
  }

  /** The job keeps its due time, so it returns to the front of the queue. */
  interrupted(job: ActiveJob, nowMs: number, worker: "alive" | "gone"): ClaimEnd {
    const { attempt, failures, error } = job.record;
    const returns = worker === "alive" ? (job.record.returns ?? 0) + 1 : job.record.returns;
    const record = { attempt, failures, returns, error, ...originOf(job.record) };
    if (attempt - failures <= this.#redeliveries) return this.#returned(job, this.layout.frontKey(job), record, nowMs);
    const text = `interrupted ${attempt - failures} times, because its worker died, lost its lease or was closed`;
    return this.#givenUp(job, { ...record, error: text }, nowMs, "redeliveries");
  }

  aborted(job: ActiveJob, nowMs: number): ClaimEnd {
    const { attempt, failures } = job.record;
    const error = `${ABORTED.name}: ${ABORTED.message}`;
    return this.#givenUp(job, { attempt, failures, error, ...originOf(job.record) }, nowMs, "aborted");
  }

  /** Returns a job whose handler was never called. This does not count as an attempt. */
  unstarted(job: ActiveJob, nowMs: number): ClaimEnd {
    return this.#returned(job, this.layout.frontKey(job), withoutAttempt(job), nowMs);
  }

  #delayed(job: ActiveJob, dueAt: number, record: JobRecord, nowMs: number): ClaimEnd {
    const { layout } = this;
    const readyKey = layout.retryKey(job.key, job.record, dueAt, true);
    return { ...this.#returned(job, readyKey, record, nowMs), keepsLine: layout.isOrdered(job.key) };
  }

  #returned(job: ActiveJob, readyKey: string, record: JobRecord, nowMs: number): ClaimEnd {
    return { ops: this.layout.hinted(readyKey, record), ifAborted: this.aborted(job, nowMs) };
  }

  #givenUp(job: ActiveJob, record: JobRecord & { readonly error: string }, nowMs: number, reason: GivenUpJob["reason"]): ClaimEnd {
    const key = job.line === undefined ? {} : { key: decodeId(job.line) };
    return {
      ops: this.#kind.exhausted(job, { ...record, failedAt: nowMs }),
      keepsLine: this.layout.isOrdered(job.key),
      givenUp: { id: this.#kind.describe(job.id), ...key, reason, attempts: record.attempt, error: record.error },
    };
  }
}

/** The record that the job had before its claim. */
function withoutAttempt({ record }: ActiveJob): JobRecord {
  const { attempt, failures, returns, error } = record;
  return { attempt: attempt - 1, failures, returns, error, ...originOf(record) };
}
