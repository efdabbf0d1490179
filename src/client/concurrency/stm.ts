/**
 * Software transactional memory (STM). A function reads and writes keys, and its writes commit only
 * if nothing that it read has changed. Otherwise it runs again. The four isolation levels are those
 * of etcd's concurrency package.
 */

import { isRpcError } from "../../api/index.ts";
import { backoffMs } from "../../base/async/backoff.ts";
import { type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import type { EtcdClient } from "../client.ts";
import { unfakedTimer } from "../clock.ts";
import { bytes, type Codec, type CodecOption } from "../codec.ts";
import type { Coding, KeyInput, KeyValue, ValueInput } from "../coding.ts";
import { type CallOptions, Deadline } from "../deadline.ts";
import { InvalidUseError } from "../errors.ts";
import { CALL_NAMES, OptionNames, warnUnlessOneOf } from "../option-names.ts";
import type { PutOptions } from "../requests.ts";
import type { InputOf, OutputOf } from "../schema.ts";
import { type Compare, compare, type Op, op } from "../txn.ts";
import type { Schemas, TypedKeysClient } from "../typed-keys.ts";
import { warnOnce } from "../warning.ts";
import { StmConflictError } from "./errors.ts";
import { ConnectionMutexes } from "./keyed-mutex.ts";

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

type WriteOptions = Pick<PutOptions, "lease" | "ttlSeconds">;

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
  fn: (transaction: CodecTransaction<V, K>) => Promise<T> | T,
  options?: StmOptions,
): Promise<StmResult<T>>;
/** In a namespace with schemas, each key has the type of its schema. */
export function stm<S extends Schemas, T>(
  client: TypedKeysClient<S>,
  fn: (transaction: TypedKeysTransaction<S>) => Promise<T> | T,
  options?: StmOptions,
): Promise<StmResult<T>>;
// Repeated, because an argument of type `any` selects the first overload and `Parameters` the last.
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

interface Entry<V, K> {
  readonly key: KeyInput<K>;
  /** Undefined if the key does not exist. */
  readonly stored: Uint8Array | undefined;
  /** Repeated reads return the same object. */
  decoded?: { readonly codec: Codec<V>; readonly value: V };
}
interface Read<V, K> extends Entry<V, K> {
  readonly modRevision: number;
}
interface Write<V, K> extends Entry<V, K> {
  readonly operation: Op<Uint8Array, K>;
}

/** Programs rely on `stm` storing a value that its key's schema rejects, so that is no error. */
function readBack<V, K>(coding: Coding<V, K>, key: KeyInput<K>, stored: Uint8Array): V {
  try {
    return coding.valueAt(key, stored);
  } catch {
    const unchecked = coding.valueOf(stored);
    warnOnce(
      "HOLDFAST_UNDECODABLE",
      `stm writes a value that does not match the schema of the key ${JSON.stringify(key)}; reading it will fail`,
    );
    return unchecked;
  }
}

class Attempt<V, K> implements Transaction<V, K> {
  /** Values are bytes here, because each read and write can have its own codec. */
  readonly #client: EtcdClient<Uint8Array, K>;
  readonly #coding: Coding<V, K>;
  readonly #isolation: Isolation;
  readonly #signal: AbortSignal;
  readonly #reads = new Map<KeyString, Read<V, K>>();
  readonly #writes = new Map<KeyString, Write<V, K>>();
  /** The revision of the first read, for the isolation levels that read at one revision. */
  #revision = 0;
  #first: Promise<unknown> | undefined;
  #over = false;

  constructor(client: EtcdClient<V, K>, isolation: Isolation, signal: AbortSignal) {
    this.#client = client.withValues(bytes);
    this.#coding = client.coding;
    this.#isolation = isolation;
    this.#signal = signal;
  }

  /** Whether reads are pinned to a revision. */
  get pinned(): boolean {
    return this.#revision > 0;
  }

  /** The function's argument. Its methods are own properties, so that a copy of it has them. */
  transaction(): Transaction<V, K> {
    return { get: this.get.bind(this), revision: this.revision.bind(this), put: this.put.bind(this), delete: this.delete.bind(this) };
  }

  /** Makes any further use of the transaction throw. */
  end(): void {
    this.#over = true;
  }

  #throwIfOver(): void {
    if (this.#over) throw new InvalidUseError("the transaction cannot be used after its function has returned");
  }

  /** The keys that the transaction read, and then those that it wrote. */
  get keys(): readonly string[] {
    return [...this.#reads.keys(), ...this.#writes.keys()];
  }

  get writtenKeys(): readonly string[] {
    return [...this.#writes.keys()];
  }

  async get(key: KeyInput<K>, options?: object): Promise<V | undefined> {
    this.#throwIfOver();
    const name = keyStringOf(this.#client.encodeKey(key));
    const coding = this.#coding.forOperation(options);
    const entry = this.#writes.get(name) ?? (await this.#read(name, key));
    if (entry.stored === undefined) return undefined;
    if (entry.decoded?.codec !== coding.values) entry.decoded = { codec: coding.values, value: coding.valueAt(key, entry.stored) };
    return entry.decoded.value;
  }

  async revision(key: KeyInput<K>): Promise<number> {
    this.#throwIfOver();
    return (await this.#read(keyStringOf(this.#client.encodeKey(key)), key)).modRevision;
  }

  async #read(name: KeyString, key: KeyInput<K>): Promise<Read<V, K>> {
    const known = this.#reads.get(name);
    if (known !== undefined && this.#isolation !== "read-committed") return known;
    const kv = await (this.#atOneRevision ? this.#readPinned(key) : this.#client.get(key, { signal: this.#signal }));
    // For concurrent reads of one key, the first response applies to both.
    const again = this.#reads.get(name);
    if (again !== undefined && this.#isolation !== "read-committed") return again;
    const read = { key, stored: kv?.value, modRevision: kv?.modRevision ?? 0 };
    this.#reads.set(name, read);
    return read;
  }

  /** The first read pins the revision. Concurrent reads wait for its response. */
  async #readPinned(key: KeyInput<K>): Promise<KeyValue<Uint8Array, K> | undefined> {
    if (this.#revision === 0 && this.#first !== undefined) await this.#first;
    if (this.#revision > 0) return this.#client.get(key, { signal: this.#signal, revision: this.#revision });
    const reading = this.#client.range(key, { signal: this.#signal });
    this.#first = reading;
    const { kvs, revision } = await reading;
    this.#revision = revision;
    return kvs[0];
  }

  put(key: KeyInput<K>, value: ValueInput<V>, options?: WriteOptions): void {
    this.#throwIfOver();
    // Encode now: the caller may mutate the value later, and reads must see what will be stored.
    const coding = this.#coding.forOperation(options);
    const name = keyStringOf(coding.key(key));
    const stored = coding.value(value);
    const decoded = { codec: coding.values, value: readBack(coding, key, stored) };
    this.#writes.set(name, { key, stored, decoded, operation: op.put(key, stored, { ...options, codec: bytes }) });
  }

  delete(key: KeyInput<K>): void {
    this.#throwIfOver();
    this.#writes.set(keyStringOf(this.#client.encodeKey(key)), { key, operation: op.delete(key), stored: undefined });
  }

  /** Returns undefined on a conflict. */
  async commit(): Promise<{ revision: number } | undefined> {
    const writes = [...this.#writes.values()];
    // A read-only transaction at a single revision is already consistent and needs no validation.
    if (writes.length === 0 && (this.#atOneRevision || this.#reads.size === 0)) return { revision: this.#revision };
    const conditions = this.#conditions();
    if (conditions.length === 0 && writes.length === 0) return { revision: this.#revision };
    // A transaction with only conditions would be evaluated by one member without a quorum. Adding
    // a read makes it linearizable.
    const proof = writes.length === 0 ? [op.get([...this.#reads.values()].map(({ key }) => key)[0] as KeyInput<K>)] : [];
    const { succeeded, revision } = await this.#client
      .txn()
      .if(...conditions)
      .do(...writes.map(({ operation }) => operation), ...proof)
      .else(...proof)
      .commit({ signal: this.#signal });
    return succeeded ? { revision } : undefined;
  }

  get #atOneRevision(): boolean {
    return this.#isolation === "serializable-snapshot" || this.#isolation === "serializable";
  }

  #conditions(): Compare<never, K>[] {
    if (this.#isolation === "read-committed") return [];
    const conditions: Compare<never, K>[] = [];
    for (const { key, modRevision } of this.#reads.values()) conditions.push(compare.modRevision(key, "=", modRevision));
    if (this.#isolation === "serializable-snapshot" && this.#revision > 0) {
      for (const [name, { key }] of this.#writes) {
        if (!this.#reads.has(name)) conditions.push(compare.modRevision(key, "<", this.#revision + 1));
      }
    }
    return conditions;
  }
}
