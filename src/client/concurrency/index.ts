/**
 * `holdfast/concurrency`: locks, elections, schedules, queues and other coordination recipes. Those
 * that etcd has in Go use the same keys.
 */

export { Collection } from "../collections/collection.ts";
export type { RecordWatcher } from "../collections/record-watcher.ts";
export type {
  BackfillProgress,
  BulkResult,
  CheckedSelection,
  CollectionOptions,
  CollectionTransaction,
  IndexDefinition,
  IndexDefinitions,
  IndexKey,
  KeyParts,
  KeysByIndex,
  MultiKeyIndexDefinition,
  RecordBatch,
  RecordChange,
  RecordPage,
  RecordPageOptions,
  RecordRangeOptions,
  RecordSelection,
  RecordWatchOptions,
  UndecodableChange,
  UndecodableRecord,
  UniqueIndex,
} from "../collections/types.ts";
export { Counter, Sequence, type SequenceOptions } from "../counters/counter.ts";
export type { AttemptContext } from "../jobs/attempt.ts";
export type { QueueCounts } from "../jobs/counts.ts";
export type { CloseOptions, Worker } from "../jobs/dispatcher.ts";
export type {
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
} from "../jobs/job-types.ts";
export type { QueueRateLimit } from "../jobs/permits.ts";
export type { FailedAttempt, GivenUpJob, GiveUpContext, RetryOptions } from "../jobs/policy.ts";
export { NonRetryableError, RetryAfterError, type RetryAfterOptions } from "../jobs/retry-errors.ts";
export { WorkQueue } from "../jobs/work-queue.ts";
export { Barrier } from "../locks/barrier.ts";
export type { DoubleBarrier } from "../locks/double-barrier.ts";
export {
  type Election,
  type Leader,
  type Leadership,
  leaderOf,
  observeLeader,
} from "../locks/election.ts";
export type { HeldLock, LockContext, Mutex } from "../locks/mutex.ts";
export { type LeaderContext, type LeaderOptions, runWhileLeader } from "../locks/run-while-leader.ts";
export type { RwMutex } from "../locks/rw-mutex.ts";
export { withLock } from "../locks/with-lock.ts";
export { PriorityQueue, Queue, type QueueItem, type QueueOptions } from "../queues/queue.ts";
export { type RateLimit, RateLimiter, type RateLimiterOptions } from "../rate-limits/rate-limiter.ts";
export {
  type ExpressRateLimitStore,
  expressRateLimitStore,
  type FastifyRateLimitStore,
  fastifyRateLimitStore,
} from "../rate-limits/stores.ts";
export type { RateLimitStoreOptions } from "../rate-limits/windows.ts";
export type { MissedPolicy, OverlapPolicy } from "../schedules/plan.ts";
export {
  type FinishedRun,
  type Schedule,
  type ScheduledRun,
  type ScheduleOptions,
  type ScheduleStatus,
  schedule,
} from "../schedules/schedule.ts";
export {
  type CodecTransaction,
  type Isolation,
  type RangeEntry,
  type StmOptions,
  type StmResult,
  stm,
  type Transaction,
  type TypedKeysTransaction,
} from "../stm/stm.ts";
export type { AnyTransaction } from "../stm/stm-scope.ts";
export {
  BarrierHeldError,
  type Duplicate,
  DuplicateError,
  IndexMismatchError,
  IndexNotReadyError,
  JobExistsError,
  JobLostError,
  JobRunningError,
  LockLostError,
  QueueFullError,
  RecordExistsError,
  ScheduleClockError,
  StmConflictError,
  TooManyClientsError,
} from "./errors.ts";
export { type Provider, type RegisterOptions, type Registration, ServiceRegistry, type ServiceView } from "./registry.ts";
export type { ReplaceOptions } from "./replacement.ts";
export { openSession, type Session, type SessionOptions, type WaitOptions } from "./session.ts";
