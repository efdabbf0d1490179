/**
 * `holdfast/concurrency`: locks, elections, queues and other coordination recipes. They use the
 * same keys as etcd's recipes in Go.
 */
export { Barrier } from "./barrier.ts";
export { Counter, Sequence, type SequenceOptions } from "./counter.ts";
export type { DoubleBarrier } from "./double-barrier.ts";
export {
  type Election,
  type Leader,
  type Leadership,
  leaderOf,
  observeLeader,
} from "./election.ts";
export { BarrierHeldError, LockLostError, StmConflictError, TooManyClientsError } from "./errors.ts";
export type { HeldLock, LockContext, Mutex } from "./mutex.ts";
export { PriorityQueue, Queue, type QueueItem, type QueueOptions } from "./queue.ts";
export { type Provider, type RegisterOptions, type Registration, ServiceRegistry, type ServiceView } from "./registry.ts";
export { type LeaderContext, type LeaderOptions, runWhileLeader } from "./run-while-leader.ts";
export type { RwMutex } from "./rw-mutex.ts";
export { openSession, type Session, type SessionOptions, type WaitOptions } from "./session.ts";
export { type Isolation, type StmOptions, type StmResult, stm, type Transaction } from "./stm.ts";
export { withLock } from "./with-lock.ts";
