/**
 * Software transactional memory (STM). A function reads and writes keys, and its writes commit only
 * if nothing that it read has changed. Otherwise it runs again. The four isolation levels are those
 * of etcd's concurrency package.
 */

import { isRpcError } from "../../api/index.ts";
import { backoffMs } from "../../base/async/backoff.ts";
import type { EtcdClient } from "../client.ts";
import { unfakedTimer } from "../clock.ts";
import type { CodecOption } from "../codec.ts";
import type { KeyInput, KeySelection, ValueInput } from "../coding.ts";
import { type CallOptions, Deadline } from "../deadline.ts";
import { CALL_NAMES, OptionNames, warnUnlessOneOf } from "../option-names.ts";
import type { PutOptions } from "../requests.ts";
import type { InputOf, OutputOf } from "../schema.ts";
import type { Op } from "../txn.ts";
import type { Schemas, TypedKeysClient } from "../typed-keys.ts";
import { StmConflictError } from "./errors.ts";
import { ConnectionMutexes } from "./keyed-mutex.ts";
import { Attempt } from "./stm-attempt.ts";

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

export type WriteOptions = Pick<PutOptions, "lease" | "ttlSeconds">;

/**
 * The reads and writes of an STM transaction. Reads see the transaction's own writes. At most 128
 * keys can be written and 128 checked for conflicts.
 */
export interface Transaction<V = string, K = string> {
  /** Returns the value, or undefined if the key does not exist. */
  get(key: KeyInput<K>): Promise<V | undefined>;
  /**
   * Returns the key's mod revision before the transaction, or 0 if it does not exist. This counts
   * as a read.
   */
  revision(key: KeyInput<K>): Promise<number>;
  put(key: KeyInput<K>, value: ValueInput<V>, options?: WriteOptions): void;
  delete(key: KeyInput<K>): void;
}

/**
 * A {@link Transaction} whose reads and writes can have their own codec. It is a separate type,
 * because overloads would break the programs that implement `Transaction`, as in a mock.
 */
export interface CodecTransaction<V = string, K = string> extends Transaction<V, K> {
  get<T>(key: KeyInput<K>, options: CodecOption<T>): Promise<T | undefined>;
  get(key: KeyInput<K>): Promise<V | undefined>;
  put<T, Given extends ValueInput<T>>(key: KeyInput<K>, value: Given, options: WriteOptions & CodecOption<T>): void;
  put(key: KeyInput<K>, value: ValueInput<V>, options?: WriteOptions): void;
}

/** A {@link Transaction} in a namespace with a schema for each key. */
export interface TypedKeysTransaction<S extends Schemas> extends Pick<Transaction, "revision" | "delete"> {
  get<T>(key: string, options: CodecOption<T>): Promise<T | undefined>;
  get<Key extends keyof S & string>(key: Key): Promise<OutputOf<S[Key]> | undefined>;
  put<T, Given extends ValueInput<T>>(key: string, value: Given, options: WriteOptions & CodecOption<T>): void;
  /** A value that violates its schema is stored, with a process warning. */
  put<Key extends keyof S & string>(key: Key, value: InputOf<S[Key]>, options?: WriteOptions): void;
}

/** A key of a range. It has no revisions, because it may be the transaction's own write. */
export interface RangeEntry<V = string, K = string> {
  readonly key: K;
  readonly value: V;
}

/** The further methods of every transaction. As part of {@link Transaction}, they would break its mocks. */
export interface RangeTransaction<V = string, K = string> {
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

export interface StmResult<T> {
  /** The function's return value from the run that committed. */
  readonly value: T;
  /** The store's revision after the commit, or the revision of the reads if nothing was written. */
  readonly revision: number;
  readonly attempts: number;
}

const OPTIONS = new OptionNames<StmOptions & CallOptions>({ isolation: true, attemptsMax: true, ...CALL_NAMES });
const ISOLATIONS: readonly Isolation[] = ["serializable-snapshot", "serializable", "repeatable-reads", "read-committed"];
const BACKOFF_FIRST_MS = 1;
const BACKOFF_MAX_MS = 100;
/**
 * Consecutive conflicts after which retries back off, to reduce contention with other processes.
 */
const CONFLICTS_BEFORE_BACKOFF = 3;
const WRITE_LOCK_MS_MAX = 250;

/**
 * Runs `fn` as a transaction and retries it on conflicts. `fn` must have no side effects except
 * through its argument. If it throws, nothing is written.
 *
 * If `mayHaveHappened` is true for a rejection, the commit may have been applied. `fn` is not run
 * again in that case.
 */
export function stm<V, K, T>(
  client: EtcdClient<V, K>,
  fn: (transaction: CodecTransaction<V, K> & RangeTransaction<V, K>) => Promise<T> | T,
  options?: StmOptions,
): Promise<StmResult<T>>;
/** In a namespace with schemas, each key has the type of its schema. */
export function stm<S extends Schemas, T>(
  client: TypedKeysClient<S>,
  fn: (transaction: TypedKeysTransaction<S> & RangeTransaction<OutputOf<S[keyof S & string]>>) => Promise<T> | T,
  options?: StmOptions,
): Promise<StmResult<T>>;
// An argument of type `any` selects the first overload. `Parameters` selects this one, as mocks expect.
export function stm<V, K, T>(
  client: EtcdClient<V, K>,
  fn: (transaction: CodecTransaction<V, K>) => Promise<T> | T,
  options?: StmOptions,
): Promise<StmResult<T>>;
export function stm(client: unknown, fn: (transaction: never) => unknown, options?: StmOptions): Promise<StmResult<unknown>> {
  return runUntilCommitted(client as EtcdClient, fn as (transaction: Transaction) => unknown, options);
}

async function runUntilCommitted<V, K, T>(
  client: EtcdClient<V, K>,
  fn: (transaction: Transaction<V, K>) => Promise<T> | T,
  options: StmOptions = {},
): Promise<StmResult<T>> {
  OPTIONS.warn("stm", options);
  warnUnlessOneOf("isolation", options.isolation, ISOLATIONS, "repeatable-reads");
  const { isolation = "serializable-snapshot", attemptsMax = Number.POSITIVE_INFINITY } = options;
  const deadline = new Deadline(client.clock, options.timeoutMs ?? 0, options.signal);
  try {
    let firstKey: string | undefined;
    let written: readonly string[] = [];
    for (let attempts = 1; ; attempts += 1) {
      deadline.throwIfOver();
      const attempt = new Attempt(client, isolation, deadline.signal);
      let committed: { revision: number } | undefined;
      let value: T | undefined;
      // After a conflict, this process's transactions on the same key run one at a time. Otherwise
      // they would keep conflicting with each other.
      const releases: (() => void)[] = [];
      try {
        if (firstKey !== undefined) releases.push(await firstKeyLocks.of(client).take(firstKey, deadline.signal));
        if (written.length > 0) await lockWrites(client, written, deadline.signal, releases);
        value = await fn(attempt.transaction());
        committed = await attempt.commit();
      } catch (error) {
        // If the pinned read revision was compacted, retry as for a conflict.
        if (!attempt.pinned || !isRpcError(error, "compacted")) throw deadline.error ?? error;
      } finally {
        attempt.end();
        for (const release of releases) release();
      }
      if (committed !== undefined) return { value: value as T, revision: committed.revision, attempts };
      if (attempts >= attemptsMax) throw new StmConflictError(attempts);
      // The first key is usually the contended one. A second conflict suggests another.
      [firstKey] = attempt.keys;
      if (attempts > 1) written = attempt.writtenKeys;
      if (attempts > CONFLICTS_BEFORE_BACKOFF) {
        const waitMs = backoffMs(attempts, BACKOFF_FIRST_MS, BACKOFF_MAX_MS);
        await deadline.pause(waitMs * Math.random());
      }
    }
  } finally {
    deadline.done();
  }
}

const firstKeyLocks = new ConnectionMutexes();
const writeLocks = new ConnectionMutexes();

/**
 * Locks the keys in sorted order. A nested `stm` breaks that order. The locks only save retries, so
 * they all expire, and cannot cause a deadlock.
 */
async function lockWrites<V, K>(
  client: EtcdClient<V, K>,
  keys: readonly string[],
  signal: AbortSignal,
  releases: (() => void)[],
): Promise<void> {
  for (const key of [...keys].sort()) {
    const release = await writeLocks.of(client).take(key, signal);
    const expiry = unfakedTimer(client.clock, WRITE_LOCK_MS_MAX, release);
    releases.push(release, () => expiry.cancel());
  }
}
