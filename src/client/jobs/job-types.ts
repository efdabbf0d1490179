/** The options and results of `WorkQueue`. */

import type { ReplaceOptions } from "../concurrency/replacement.ts";
import type { CallOptions } from "../deadline.ts";
import type { ValueInput } from "../values/coding.ts";
import type { Instant } from "../values/instant.ts";
import type { AttemptContext } from "./attempt.ts";
import type { DueOptions } from "./due-time.ts";
import type { QueueRateLimit } from "./permits.ts";
import type { RetryOptions } from "./policy.ts";

/** How a job was added. */
export interface JobOrigin {
  /** The option `key`, if the job was added with one. */
  readonly key?: string;
  /** True for an ordered job, which blocks its key while it is delayed or dead. */
  readonly ordered?: boolean;
  /** The option `metadata`, if the job was added with it. */
  readonly metadata?: Readonly<Record<string, string>>;
  /** When the job was added, by its producer's clock. Missing if its stored record has no time. */
  readonly createdAt?: Date;
}

/** A job, as its handler receives it. */
export interface Job<V = string, K = string> extends AttemptContext<V, K>, JobOrigin {
  /** The same in every attempt, so it can serve as an idempotency key. */
  readonly id: string;
  readonly value: V;
}

// biome-ignore lint/suspicious/noExplicitAny: as in RetryOptions
export interface WorkQueueOptions<V = any, K = any> extends RetryOptions<V, K> {
  /**
   * Limits how many attempts start, across all workers that have this option. The other jobs stay
   * waiting, which costs nothing. Default: no limit.
   */
  readonly rateLimit?: QueueRateLimit | undefined;
}

export interface JobOptions extends DueOptions {
  /**
   * The job's ID. If an unfinished or dead job has this ID, nothing is added. Default: a unique ID.
   */
  readonly id?: string | undefined;
  /**
   * Jobs with the same key run one at a time across all workers, in the order of their due times. A
   * job that waits for its delay or retry does not block its key. At most 256 characters.
   */
  readonly key?: string | undefined;
  /**
   * The ordered jobs of a key run strictly in the order in which they were committed. Such a job
   * blocks its key while it waits for a retry, and while it is dead. It needs `key`, and cannot
   * have a delay. Default false.
   */
  readonly ordered?: boolean | undefined;
  /** Strings for the handler, such as a trace context. At most 1,024 bytes as JSON. */
  readonly metadata?: Readonly<Record<string, string>> | undefined;
}

export interface WorkOptions extends ReplaceOptions {
  /** How many jobs this handler runs concurrently. Default 1. */
  readonly concurrency?: number | undefined;
  /** After this time, an attempt counts as failed and its signal is aborted. Default: no limit. */
  readonly timeoutMs?: number | undefined;
}

/** An unfinished or dead job. */
export interface JobStatus<V = string> extends JobOrigin {
  readonly id: string;
  readonly state: "waiting" | "delayed" | "active" | "dead";
  /** Undefined if the client's codec cannot decode it. */
  readonly value: V | undefined;
  /** The number of attempts that have started. */
  readonly attempts: number;
  /** The last error. */
  readonly error: string | undefined;
  /** Its stack trace and causes, while the job waits for its retry or is dead. Not enumerable. */
  readonly stack?: string;
  /** True from `abort` until the job is dead, or its attempt has completed first. */
  readonly aborting?: boolean;
  /** Defined for a waiting or delayed job. */
  readonly dueAt: Date | undefined;
}

export interface ListOptions extends CallOptions {
  /** "blocking" selects the ordered jobs that are delayed or dead. Default: all states. */
  readonly state?: JobStatus["state"] | "blocking" | undefined;
  /** Selects the jobs that were added with this key. */
  readonly key?: string | undefined;
}

export interface RescheduleOptions extends CallOptions {
  /** The new delay, from now. */
  readonly delayMs: number;
}

export interface RescheduleAtOptions extends CallOptions {
  /** The new due time. A past date means now. */
  readonly runAt: Date | Instant;
}

/**
 * A queue inside an `stm` function. Its changes commit with the transaction, and later calls see
 * them. A change of a running job throws `JobRunningError`. In `finishWith`, the finishing job
 * counts as finished. `replace` then adds its successor.
 */
export interface QueueTransaction<V = string> {
  /** Undefined if the job has finished or never existed. */
  get(id: string): Promise<JobStatus<V> | undefined>;
  /**
   * Adds a job, and deletes any waiting, delayed or dead job with its ID. The new job takes nothing
   * from the old one, not even its due time or key. Returns whether there was one.
   */
  replace(value: ValueInput<V>, options: JobOptions & { readonly id: string }): Promise<boolean>;
  /**
   * Changes only the value, so the job keeps its state and place. False if there is no such job.
   */
  setValue(id: string, value: ValueInput<V>): Promise<boolean>;
  /** Gives a job a new due time. False unless it is delayed, or waiting and not ordered. */
  reschedule(id: string, options: Pick<RescheduleOptions, "delayMs"> | Pick<RescheduleAtOptions, "runAt">): Promise<boolean>;
  /** Deletes a waiting, delayed or dead job. False if there is no such job. */
  cancel(id: string): Promise<boolean>;
}

/**
 * A job that has used up its attempts. Its `error` has the last error's name and message, in up to
 * 1,000 characters.
 */
export interface DeadLetter<V = string> extends JobOrigin {
  readonly id: string;
  /** Undefined if the client's codec cannot decode it. */
  readonly value: V | undefined;
  readonly attempts: number;
  readonly error: string;
  /**
   * The stack trace of the error and its causes, in at most 3,000 bytes. Not enumerable. It covers
   * up to 8 errors, including an `AggregateError`'s members. No other property of an error is
   * stored, because those often hold credentials. `onError` receives the whole error.
   */
  readonly stack?: string;
  readonly failedAt: Date;
}

export interface DeadLetterOptions extends CallOptions {
  /** Default 100. */
  readonly limit?: number | undefined;
  /** Continues a listing after this dead letter. */
  readonly after?: string | Pick<DeadLetter, "id"> | undefined;
}
