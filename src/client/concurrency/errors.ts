import { RpcError } from "../../api/index.ts";
import { GrpcCode } from "../../base/errors.ts";
import type { KeyParts } from "../collections/types.ts";
import { ClientError } from "../errors.ts";

/**
 * The lock or leadership is no longer held, because its lease ended or its key was deleted. Guarded
 * transactions throw this without changing anything, and `withLock` throws it if the lock was lost
 * before the function finished.
 */
export class LockLostError extends ClientError {
  /** The key that represents the lock. */
  readonly key: string;

  constructor(facts: { key: string }, options?: { cause?: unknown }) {
    super("lock-lost", GrpcCode.FailedPrecondition, `the lock ${facts.key} is lost`, options);
    this.name = "LockLostError";
    this.key = facts.key;
  }
}

/** The barrier is already held. */
export class BarrierHeldError extends ClientError {
  constructor(name: string) {
    super("barrier-held", GrpcCode.FailedPrecondition, `the barrier ${name} is already held`);
    this.name = "BarrierHeldError";
  }
}

/** The double barrier already has its full number of participants. */
export class TooManyClientsError extends ClientError {
  constructor(name: string) {
    super("too-many-clients", GrpcCode.FailedPrecondition, `the barrier ${name} already has all its participants`);
    this.name = "TooManyClientsError";
  }
}

/** An STM transaction conflicted on every allowed attempt. */
export class StmConflictError extends ClientError {
  readonly attempts: number;

  constructor(attempts: number) {
    super("stm-conflict", GrpcCode.Aborted, `the transaction conflicted in all ${attempts} attempts`);
    this.name = "StmConflictError";
    this.attempts = attempts;
  }
}

/**
 * The job was taken from this attempt, because its worker lost its lease or was closed, or the
 * attempt timed out. The writes of `finish` are still committed at most once.
 */
export class JobLostError extends ClientError {
  /** The key that represented the attempt. */
  readonly key: string;

  constructor(facts: { key: string }, options?: { cause?: unknown }) {
    super("job-lost", GrpcCode.FailedPrecondition, `this attempt no longer holds the job ${facts.key}`, options);
    this.name = "JobLostError";
    this.key = facts.key;
  }
}

/** The job was rejected, because the remaining space is reserved for workers and other writes. */
export class QueueFullError extends RpcError {
  constructor(queue: string, options?: { cause?: unknown }) {
    super("no-space", options);
    this.name = "QueueFullError";
    this.message += `: the queue ${queue} accepts no jobs; let its workers catch up, or raise the space quota or the memory limit`;
  }
}

/** `add` or `addOp` has added nothing, and the job that has the ID will not run in its place. */
export class JobExistsError extends ClientError {
  constructor(message: string) {
    super("job-exists", GrpcCode.AlreadyExists, message);
    this.name = "JobExistsError";
  }
}

/**
 * A transaction cannot change the job, because a worker is running it. The call has changed
 * nothing.
 */
export class JobRunningError extends ClientError {
  readonly id: string;

  constructor({ queue, id }: { queue: string; id: string }) {
    const finding = `queue ${queue}: the job ${JSON.stringify(id)} cannot be changed while it is running`;
    super("job-running", GrpcCode.FailedPrecondition, `${finding}; try again when it has ended, or abort it first`);
    this.name = "JobRunningError";
    this.id = id;
  }
}

/** A schedule has reached a time in this process's future, so some clock is or was wrong. */
export class ScheduleClockError extends ClientError {
  constructor({ key, reachedMs, nowMs, continues }: { key: string; reachedMs: number; nowMs: number; continues: boolean }) {
    const finding = `the schedule has reached ${new Date(reachedMs).toJSON()}, but this process's clock shows ${new Date(nowMs).toJSON()}`;
    const effect = continues
      ? "It continues from now once no running replica has the later time"
      : `It pauses until then, unless you delete the key ${key}`;
    super("wrong-clock", GrpcCode.FailedPrecondition, `${finding}; check the clocks of all replicas. ${effect}`);
    this.name = "ScheduleClockError";
  }
}

/** `create` has written nothing, because a record has the ID. */
export class RecordExistsError extends ClientError {
  readonly id: KeyParts;

  constructor({ collection, id }: { collection: string; id: KeyParts }) {
    super("record-exists", GrpcCode.AlreadyExists, `the collection ${collection} already has a record with this ID; put replaces it`);
    this.name = "RecordExistsError";
    this.id = id;
  }
}

/** Records that share a key of a unique index. */
export interface Duplicate {
  readonly key: KeyParts;
  readonly ids: readonly KeyParts[];
}

/** A write would give two records the same key in a unique index, or stored records already share one. */
export class DuplicateError extends ClientError {
  readonly index: string;
  /** For a write, the written record's ID is the last. */
  readonly duplicates: readonly Duplicate[];

  constructor({ collection, index, duplicates }: { collection: string; index: string; duplicates: readonly Duplicate[] }) {
    // Keys and IDs may be personal data or secrets, so they stay out of the message.
    super(
      "duplicate",
      GrpcCode.AlreadyExists,
      `the unique index ${index} of the collection ${collection} has the same key for several records`,
    );
    this.name = "DuplicateError";
    this.index = index;
    this.duplicates = duplicates;
  }
}

/**
 * A read, or the write of a new unique key, has waited in vain for the backfill of an index.
 * Nothing was written.
 */
export class IndexNotReadyError extends ClientError {
  readonly index: string;

  constructor(
    { collection, index, hasOldWriter }: { collection: string; index: string; hasOldWriter?: boolean },
    options?: { cause?: unknown },
  ) {
    const advice = hasOldWriter
      ? "a replica of 0.10.0 or older keeps writing, so try again once all replicas are upgraded"
      : "try again later, or await indexed() first";
    super(
      "index-not-ready",
      GrpcCode.FailedPrecondition,
      `the index ${index} of the collection ${collection} is not complete yet; ${advice}`,
      options,
    );
    this.name = "IndexNotReadyError";
    this.index = index;
  }
}

/** Records do not match their entries in an index, so reads by that index would miss records. */
export class IndexMismatchError extends ClientError {
  readonly index: string;
  /** Up to 100 such records. */
  readonly ids: readonly KeyParts[];

  constructor({ collection, index, ids, problem }: { collection: string; index: string; ids: readonly KeyParts[]; problem: string }) {
    super(
      "index-mismatch",
      GrpcCode.FailedPrecondition,
      `the index ${index} of the collection ${collection} does not match its records: ${problem}`,
    );
    this.name = "IndexMismatchError";
    this.index = index;
    this.ids = ids;
  }
}
