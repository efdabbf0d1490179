/**
 * Software transactional memory (STM). A function reads and writes keys, and its writes commit only
 * if nothing that it read has changed. Otherwise it runs again. The four isolation levels are those
 * of etcd's concurrency package.
 */

import { backoffMs } from "../../base/async/backoff.ts";
import type { EtcdClient } from "../client.ts";
import { StmConflictError } from "../concurrency/errors.ts";
import { type CallOptions, Deadline } from "../deadline.ts";
import type { PutOptions } from "../kv/requests.ts";
import type { Op } from "../kv/txn.ts";
import { CALL_NAMES, choice, OptionNames } from "../option-names.ts";
import type { CodecOption } from "../values/codec.ts";
import type { KeyInput, KeySelection, ValueInput } from "../values/coding.ts";
import type { InputOf, OutputOf } from "../values/schema.ts";
import type { Schemas, TypedKeysClient } from "../values/typed-keys.ts";
import { Attempt, type Committer } from "./stm-attempt.ts";
import { Fairness } from "./stm-fairness.ts";
import { type Footprint, retryLocksOf } from "./stm-locks.ts";
import { type Culprit, noteWrites } from "./stm-outside.ts";

/**
 * - "serializable-snapshot": all reads see one revision. The transaction commits if no key that it
 *   read or wrote has changed since.
 * - "serializable": all reads see one revision. It commits if no key that it read has changed
 *   since.
 * - "repeatable-reads": each key reads the same throughout, but different keys may be read at
 *   different revisions. It commits if no key has changed since it was read.
 * - "read-committed": reads see the latest committed value, and it always commits.
 */
export type Isolation = "serializable-snapshot" | "serializable" | "repeatable-reads" | "read-committed";

export interface StmOptions extends Pick<CallOptions, "signal" | "timeoutMs"> {
  /** Default: "serializable-snapshot". */
  readonly isolation?: Isolation | undefined;
  /** The maximum number of runs before failing with {@link StmConflictError}. Default: no limit. */
  readonly attemptsMax?: number | undefined;
}

export type WriteOptions = Pick<PutOptions, "lease" | "ttlSeconds" | "keepLease">;

/**
 * The reads and writes of an STM transaction. Reads see the transaction's own writes. The member's
 * `maxTxnOps` limits the keys that are written, and those that are checked for conflicts.
 */
export interface Transaction<V = string, K = string> {
  /** Returns the value, or undefined if the key does not exist. */
  get<T>(key: KeyInput<K>, options: CodecOption<T>): Promise<T | undefined>;
  get(key: KeyInput<K>): Promise<V | undefined>;
  /**
   * Returns the key's mod revision before the transaction, or 0 if it does not exist. This counts
   * as a read.
   */
  revision(key: KeyInput<K>): Promise<number>;
  put<T, Given extends ValueInput<T>>(key: KeyInput<K>, value: Given, options: WriteOptions & CodecOption<T>): void;
  put(key: KeyInput<K>, value: ValueInput<V>, options?: WriteOptions): void;
  delete(key: KeyInput<K>): void;
  /**
   * Returns the keys with the prefix `key`, or of another selection, in key order. The transaction
   * runs again if a key of the range appears, changes or is deleted. Each key counts as one that is
   * checked for conflicts, and so does the range.
   */
  range<T>(key: KeyInput<K>, options: KeySelection<K> & CodecOption<T>): Promise<RangeEntry<T, K>[]>;
  range(key: KeyInput<K>, options?: KeySelection<K>): Promise<RangeEntry<V, K>[]>;
  /** Commits further operations with the writes, such as `queue.addOp(value)`. Reads do not see them. */
  do(...ops: readonly Op<never, never>[]): void;
}

/** Another name for {@link Transaction}. */
export type CodecTransaction<V = string, K = string> = Transaction<V, K>;

/** A {@link Transaction} in a namespace with a schema for each key. */
export interface TypedKeysTransaction<S extends Schemas> extends Omit<Transaction<OutputOf<S[keyof S & string]>>, "get" | "put"> {
  get<T>(key: string, options: CodecOption<T>): Promise<T | undefined>;
  get<Key extends keyof S & string>(key: Key): Promise<OutputOf<S[Key]> | undefined>;
  put<T, Given extends ValueInput<T>>(key: string, value: Given, options: WriteOptions & CodecOption<T>): void;
  /** @throws InvalidUseError if the value violates its schema */
  put<Key extends keyof S & string>(key: Key, value: InputOf<S[Key]>, options?: WriteOptions): void;
}

/** A key of a range. It has no revisions, because it may be the transaction's own write. */
export interface RangeEntry<V = string, K = string> {
  readonly key: K;
  readonly value: V;
}

export interface StmResult<T> {
  /** The function's return value from the run that committed. */
  readonly value: T;
  /** The store's revision after the commit, or the revision of the reads if nothing was written. */
  readonly revision: number;
  readonly attempts: number;
}

const ISOLATIONS: readonly Isolation[] = ["serializable-snapshot", "serializable", "repeatable-reads", "read-committed"];
const OPTIONS = new OptionNames<StmOptions & CallOptions>({ isolation: choice(ISOLATIONS), attemptsMax: true, ...CALL_NAMES });
const BACKOFF_FIRST_MS = 1;
const BACKOFF_MAX_MS = 100;
/**
 * Consecutive conflicts after which retries back off, to reduce contention with other processes.
 */
const CONFLICTS_BEFORE_BACKOFF = 3;

/**
 * Runs `fn` as a transaction and retries it on conflicts. `fn` must have no side effects except
 * through its argument. If it throws, or returns before all its calls have ended, nothing is
 * written.
 *
 * If `mayHaveHappened` is true for a rejection, the commit may have been applied. `fn` is not run
 * again in that case.
 */
export function stm<V, K, T>(
  client: EtcdClient<V, K>,
  fn: (transaction: Transaction<V, K>) => Promise<T> | T,
  options?: StmOptions,
): Promise<StmResult<T>>;
/** In a namespace with schemas, each key has the type of its schema. */
export function stm<S extends Schemas, T>(
  client: TypedKeysClient<S>,
  fn: (transaction: TypedKeysTransaction<S>) => Promise<T> | T,
  options?: StmOptions,
): Promise<StmResult<T>>;
export function stm(client: unknown, fn: (transaction: never) => unknown, options?: StmOptions): Promise<StmResult<unknown>> {
  return runUntilCommitted(client as EtcdClient, fn as (transaction: Transaction) => unknown, options);
}

/** @internal */
export async function runUntilCommitted<V, K, T>(
  client: EtcdClient<V, K>,
  fn: (transaction: Transaction<V, K>) => Promise<T> | T,
  options: StmOptions = {},
  committer?: Committer<V, K>,
): Promise<StmResult<T>> {
  OPTIONS.check("stm", options);
  const { isolation = "serializable-snapshot", attemptsMax = Number.POSITIVE_INFINITY } = options;
  const deadline = new Deadline(client.clock, options.timeoutMs ?? 0, options.signal);
  try {
    const fairness = new Fairness(client, deadline.signal);
    let footprint: Footprint | undefined;
    let culprit: Culprit | undefined;
    let firstConflictMs: number | undefined;
    for (let attempts = 1; ; attempts += 1) {
      deadline.throwIfOver();
      const retryingForMs = firstConflictMs === undefined ? undefined : client.clock.monotonicMs() - firstConflictMs;
      const attempt = new Attempt(client, isolation, deadline.signal, retryingForMs);
      let committed: { revision: number } | undefined;
      let value: T | undefined;
      let release: (() => void) | undefined;
      try {
        if (footprint !== undefined) release = await retryLocksOf(client).take(footprint, deadline.signal);
        value = await noteWrites(client.caller, attempt.outsideWrites, culprit, () => fn(attempt.transaction()));
        await attempt.calls.requireAllAwaited();
        const pause = fairness.pauseOf(attempt.written);
        if (pause !== undefined) await pause;
        committed = await attempt.commit(committer);
      } catch (error) {
        if (!attempt.restartsAfter(error)) throw deadline.error ?? error;
      } finally {
        attempt.calls.end();
        release?.();
      }
      if (committed !== undefined) {
        fairness.onCommit(attempt.written, committed.revision);
        return { value: value as T, revision: committed.revision, attempts };
      }
      const isRepeated = culprit !== undefined;
      culprit = attempt.culprit();
      if (culprit !== undefined && isRepeated) throw culprit.error;
      if (attempts >= attemptsMax) throw new StmConflictError(attempts);
      firstConflictMs ??= client.clock.monotonicMs();
      footprint = attempt.footprint;
      const isSettled = await fairness.onConflict(attempt.contested);
      if (!isSettled && attempts > CONFLICTS_BEFORE_BACKOFF) {
        const waitMs = backoffMs(attempts, BACKOFF_FIRST_MS, BACKOFF_MAX_MS);
        await deadline.pause(waitMs * Math.random());
      }
    }
  } finally {
    deadline.done();
  }
}
