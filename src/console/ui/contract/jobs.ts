/** The calls of the Jobs page. See `../contract.ts`. */
import type { AtRevision, Bytes, Int64, KeyRow, Next, Page, Time } from "./basics.ts";

export interface JobsCalls {
  jobs: [JobsRequest, JobsResponse];
  queue: [QueueRequest, QueueResponse];
  job: [JobRequest, JobResponse];
  deadJobs: [DeadJobsRequest, DeadJobsResponse];
  jobRevisions: [JobRevisionsRequest, JobRevisionsResponse];
  cancelKeyCount: [CancelKeyTxnRequest, CancelKeyCountResponse];
  keyJobs: [KeyJobsRequest, JobResponse];
  pauseTxn: [PauseTxnRequest, JobTxnResponse];
  jobTxn: [JobTxnRequest, JobTxnResponse];
  retryAllTxn: [AllDeadTxnRequest, JobTxnResponse];
  discardAllTxn: [AllDeadTxnRequest, JobTxnResponse];
  cancelKeyTxn: [CancelKeyTxnRequest, JobTxnResponse];
}

export interface JobsRequest {
  readonly kind: "schedules" | "queues";
  /** The namespace of the clients that run them. Default: none. */
  readonly prefix?: Bytes;
  /** 1 to 200, default 100. */
  readonly limit?: number;
  readonly from?: Next;
}

/** The folders under `holdfast/schedules/` or `holdfast/queues/`, in name order. */
export interface JobsResponse extends Page {
  readonly rows: readonly JobsRow[];
  /** Up to 20 namespaces that have a running worker. Empty after the first page. */
  readonly namespaces: readonly Bytes[];
  /** The caller may not read all folders, and those are left out. */
  readonly restricted: boolean;
}

/** A schedule keeps its unfinished runs in a queue, so both have the same counts. */
export interface JobsRow extends JobCounts, QueueStatus {
  readonly name: Bytes;
  /** A schedule's JSON records, up to 16 KiB each. Any client can write anything there. */
  readonly state?: Bytes | undefined;
  readonly lastSuccess?: Bytes | undefined;
  readonly lastFailure?: Bytes | undefined;
}

export const JOB_STATES = ["waiting", "delayed", "active", "dead"] as const;
export type JobState = (typeof JOB_STATES)[number];
export type JobCounts = Readonly<Record<JobState | "workers", number>>;
/** "blocking" lists the dead and delayed jobs that block their keys. */
export const JOB_LISTS = [...JOB_STATES, "blocking"] as const;
export type JobListName = (typeof JOB_LISTS)[number];

export interface QueueStatus {
  readonly isPaused: boolean;
  readonly blockedKeys: number;
}

/**
 * The calls about one queue need read permission on all its keys. They always read the current
 * revision, also with a cursor.
 */
export interface QueueName {
  /** The namespace of its clients. Default: none. */
  readonly prefix?: Bytes;
  readonly name: Bytes;
}

/** A field is absent if it does not apply, or if another program has overwritten it. */
export interface JobRow {
  /** Without the percent-encoding that it has in keys. */
  readonly id: Bytes;
  readonly state: JobState;
  /** The job's `ready`, `active` or `dead` key. */
  readonly key: Bytes;
  readonly modRevision: Int64;
  /** The option `key` that the job was added with. */
  readonly line?: Bytes | undefined;
  readonly isOrdered: boolean;
  /** The job was aborted, and is not dead yet. */
  readonly isAborting?: boolean;
  /** The job is active, but its worker is gone. */
  readonly isInterrupted?: boolean;
  /** Set if the job blocks its key: the number of jobs that wait for it. */
  readonly blockedJobs?: number | undefined;
  readonly createdAt?: Time | undefined;
  readonly metadata?: readonly (readonly [name: string, value: string])[] | undefined;
  readonly attempts?: number | undefined;
  readonly error?: string | undefined;
  readonly stack?: string | undefined;
  readonly dueAt?: Time | undefined;
  readonly failedAt?: Time | undefined;
  /** With the first 1024 bytes of the value. */
  readonly payload?: KeyRow | undefined;
}

export interface QueueRequest extends QueueName {
  readonly state: JobListName;
  /** "newest" lists the latest failures first, and applies only to dead jobs. Default "key". */
  readonly order?: "key" | "newest";
  /** The zero-based position of the first job. Default 0. */
  readonly rank?: number;
  /** 0 to 50, default 20. */
  readonly limit?: number;
}

export interface QueueResponse extends AtRevision, QueueStatus {
  /** The queue has at least one key. */
  readonly exists: boolean;
  readonly counts: JobCounts;
  /** Key order is by due time, by worker if active, and by ID if dead. */
  readonly jobs: readonly JobRow[];
}

export interface JobRequest extends QueueName {
  readonly id: Bytes;
  readonly from?: Next | undefined;
}

export interface KeyJobsRequest extends QueueName {
  /** The option `key` that the jobs were added with. */
  readonly key: Bytes;
  /** 1 to 50, default 20. */
  readonly limit?: number;
  readonly from?: Next | undefined;
}

/** A call that has to scan can return `next` without a job. */
export interface JobResponse extends Page {
  readonly jobs: readonly JobRow[];
}

export interface DeadJobsRequest extends QueueName {
  /** Found in the ID, error or stack trace, ignoring case. 1 to 1024 characters. */
  readonly text: string;
  /** 1 to 50, default 20. */
  readonly limit?: number;
  readonly from?: Next | undefined;
}

export interface DeadJobsResponse extends JobResponse {
  /** The number of dead jobs after the cursor. */
  readonly left: number;
}

export interface JobRevisionsRequest extends QueueName {
  /** The `key` of up to 100 jobs. */
  readonly keys: readonly Bytes[];
}

export interface JobRevisionsResponse extends AtRevision {
  /** In the order of `keys`. "0" for a key that does not exist. */
  readonly modRevisions: readonly Int64[];
}

/** `retry` is for a dead job, `run` for a delayed one, and only `abort` for an active one. */
export const JOB_ACTIONS = ["retry", "run", "remove", "abort"] as const;
export type JobAction = (typeof JOB_ACTIONS)[number];

export interface JobTxnRequest extends QueueName, Pick<JobRow, "key" | "modRevision"> {
  readonly action: JobAction;
}

export interface PauseTxnRequest extends QueueName {
  /** False resumes the queue. Default true. */
  readonly paused?: boolean;
}

/** Selects the next batch of dead jobs. Each has its own nested transaction. */
export interface AllDeadTxnRequest extends QueueName {
  /** Jobs that died after this revision are left out. */
  readonly upTo: Int64;
  readonly from?: Next | undefined;
}

/** Selects the last jobs of a key. If the response has `next`, commit it and call again. */
export type CancelKeyTxnRequest = QueueName & Pick<KeyJobsRequest, "key">;

export interface CancelKeyCountResponse extends AtRevision {
  /** The jobs of the key that are not running. */
  readonly count: number;
}

export interface JobTxnResponse extends Page {
  /**
   * A request for `call/kv/txn`, which writes only if the job is unchanged. Absent if it has
   * changed already, or if the batch is empty.
   */
  readonly txn?: object;
}
