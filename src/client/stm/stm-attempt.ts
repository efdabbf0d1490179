/**
 * One run of an `stm` function: what it has read and written, and the transaction that commits it.
 *
 * Invariant: unless the isolation is "read-committed", the commit fails if a key that was read has
 * changed, or a key has appeared in a range that was read. A comparison of the whole range finds new
 * and changed keys. It cannot see a deleted key, so each key that was read has its own comparison.
 */
import { isRpcError, rpcError } from "../../api/index.ts";
import { bytesOfKey, concatBytes, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import type { EtcdClient } from "../client.ts";
import { InvalidUseError } from "../errors.ts";
import { SELECTION_NAMES } from "../kv/call-options.ts";
import { readMany } from "../kv/many-keys.ts";
import type { RangeOptions } from "../kv/requests.ts";
import type { RangeResult } from "../kv/results.ts";
import { type Compare, compare, type Op, op } from "../kv/txn.ts";
import { OptionNames } from "../option-names.ts";
import { bytes, type Codec } from "../values/codec.ts";
import { type Coding, isBytes, type KeyInput, type KeyRange, type KeySelection, type KeyValue, type ValueInput } from "../values/coding.ts";
import { Readings, readingOf } from "../values/readings.ts";
import { withoutSchema, written } from "../values/validation.ts";
import type { Isolation, RangeEntry, Transaction, WriteOptions } from "./stm.ts";
import { Calls } from "./stm-calls.ts";
import type { Contested } from "./stm-fairness.ts";
import type { Footprint } from "./stm-locks.ts";
import type { Culprit, OutsideWrite } from "./stm-outside.ts";

const GET_OPTIONS = new OptionNames<{ codec: unknown }>({ codec: true });
const RANGE_OPTIONS = new OptionNames<KeySelection & { codec: unknown }>({ ...SELECTION_NAMES, codec: true });
/** The server's limit on comparisons is usually much lower, but only a commit can find it. */
export const RANGE_KEYS_MAX = 10_000;
/** Its characters are its bytes. */
const ASCII = /^[\0-\x7f]+$/;
const REMEDY = "read fewer keys, or keep a count in one key";

/** The property of a transaction through which recipes reach its attempt. */
export const ATTEMPT: unique symbol = Symbol.for("holdfast.stm");

/** Sends an attempt's conditions and writes in another transaction. False if a condition has failed. */
export type Committer<V, K> = (conditions: readonly Compare<V, K>[], ops: readonly Op<V, K>[]) => Promise<boolean>;

export interface StoredEntry {
  /** Undefined if the key does not exist. */
  readonly stored: Uint8Array | undefined;
  /** A put with these options ends together with the key. */
  readonly lifetime: WriteOptions;
}

export type AdoptedRead = Pick<KeyValue<Uint8Array>, "value" | "modRevision" | "lease">;

interface PeekOptions {
  readonly signal: AbortSignal;
  readonly revision: number;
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
  readonly lease: bigint | undefined;
  /** It is a key of a counter or a collection. */
  isOfRecipe?: true;
}
interface ReadRange<K> {
  readonly key: KeyInput<K>;
  readonly selection: KeySelection<K>;
  readonly revision: number;
  readonly length: number;
}
interface Write<V, K> extends Entry<V, K> {
  readonly operation: Op<Uint8Array, K>;
  readonly options?: WriteOptions | undefined;
}

function contains({ key, rangeEnd }: KeyRange): (name: KeyString) => boolean {
  const [from, to] = [keyStringOf(key), keyStringOf(rangeEnd)];
  return (name) => (to === "" ? name === from : name >= from && (to === "\0" || name < to));
}

const rawClients = new WeakMap<object, unknown>();

/** It returns bytes: each call can have its own codec, and a decoded key need not encode the same. */
function rawClientOf<V, K>(client: EtcdClient<V, K>): EtcdClient<Uint8Array, K | Uint8Array> {
  const { keys } = client.coding;
  if (!rawClients.has(client))
    rawClients.set(
      client,
      client.withValues(bytes).withKeys<K | Uint8Array>({ encode: (key) => keys.encode(key as K), decode: bytes.decode }),
    );
  return rawClients.get(client) as EtcdClient<Uint8Array, K | Uint8Array>;
}

export class Attempt<V, K> {
  readonly client: EtcdClient<V, K>;
  readonly isolation: Isolation;
  readonly signal: AbortSignal;
  /** The time since the first conflict of the call. Undefined in its first attempt. */
  readonly retryingForMs: number | undefined;
  readonly calls = new Calls();
  /** The keys that the function has written through the client. */
  readonly outsideWrites: OutsideWrite[] = [];
  readonly #client: EtcdClient<Uint8Array, K | Uint8Array>;
  readonly #coding: Coding<V, K>;
  readonly #namespace: KeyString;
  readonly #reads = new Map<KeyString, Read<V, K>>();
  readonly #writes = new Map<KeyString, Write<V, K>>();
  readonly #readings = new Readings();
  readonly #ranges: ReadRange<K>[] = [];
  /** The bounds of the ranges that are compared without being read. */
  readonly #unread = new Set<string>();
  readonly #extraOps: Op<never, never>[] = [];
  /** The revision of the first read, for the isolation levels that read at one revision. */
  #revision = 0;
  #first: Promise<unknown> | undefined;
  /** The errors after which the function runs again. */
  readonly #restarts = new Set<unknown>();

  constructor(client: EtcdClient<V, K>, isolation: Isolation, signal: AbortSignal, retryingForMs: number | undefined) {
    this.client = client;
    this.#client = rawClientOf(client);
    this.#namespace = keyStringOf(client.coding.prefix);
    this.#coding = client.coding;
    this.isolation = isolation;
    this.signal = signal;
    this.retryingForMs = retryingForMs;
  }

  get isRetry(): boolean {
    return this.retryingForMs !== undefined;
  }

  /** Whether the error only says that the pinned revision is of no use. */
  restartsAfter(error: unknown): boolean {
    return this.#restarts.has(error) || (this.#restarts.size > 0 && isRpcError(error, "compacted"));
  }

  /** Returns an error that runs the function again, at a new revision. */
  restart(): Error {
    const error = new Error("the transaction must run again; do not catch this error");
    this.#restarts.add(error);
    return error;
  }

  /** The function's argument. Its methods are own properties, so that a copy of it has them. */
  transaction(): Transaction<V, K> {
    const transaction = {
      [ATTEMPT]: this,
      get: (key: KeyInput<K>, options?: object) => this.calls.trackRead(this.get(key, options)),
      range: (key: KeyInput<K>, options?: KeySelection<K>) => this.calls.trackRead(this.range(key, options)),
      revision: (key: KeyInput<K>) => this.calls.trackRead(this.revision(key)),
      put: this.put.bind(this),
      delete: this.delete.bind(this),
      do: this.do.bind(this),
    };
    return transaction;
  }

  /** The stored key. */
  nameOf(key: KeyInput<K>): KeyString {
    return typeof key === "string" && ASCII.test(key) ? ((this.#namespace + key) as KeyString) : keyStringOf(this.#client.encodeKey(key));
  }

  /** About as many as the commit counts toward the server's limit. */
  get operationCount(): number {
    return Math.max(this.#reads.size + this.#ranges.length, this.#writes.size);
  }

  /** A range has the name of its start, and counts as written if a key in it is. */
  get footprint(): Footprint {
    const written = [...this.#writes.keys()];
    const footprint = new Map<string, "read" | "write">();
    for (const name of this.#reads.keys()) footprint.set(name, "read");
    for (const { key, selection } of this.#ranges) {
      const bounds = this.#coding.range(key, selection);
      footprint.set(keyStringOf(bounds.key), written.some(contains(bounds)) ? "write" : "read");
    }
    for (const name of written) footprint.set(name, "write");
    return footprint;
  }

  get written(): Iterable<KeyString> {
    return this.#writes.keys();
  }

  /** A plain key that the function only reads is left out, so that its watchers see no touch. */
  get contested(): Contested[] {
    const contested: Contested[] = [];
    for (const [name, { stored, modRevision, isOfRecipe }] of this.#reads) {
      if (stored === undefined || !(this.#writes.has(name) || (isOfRecipe && this.#writes.size > 0))) continue;
      contested.push({ name, key: bytesOfKey(name).subarray(this.#coding.prefix.length), value: stored, modRevision });
    }
    return contested;
  }

  async get(key: KeyInput<K>, options?: object): Promise<V | undefined> {
    this.calls.throwIfOver();
    GET_OPTIONS.check("tx.get", options);
    const name = this.nameOf(key);
    const coding = this.#coding.forOperation(options);
    return this.#decoded(coding, name, this.#writes.get(name) ?? (await this.#read(name, key)));
  }

  async range(key: KeyInput<K>, options: KeySelection<K> = {}): Promise<RangeEntry<V, K>[]> {
    RANGE_OPTIONS.check("range", options);
    const coding = this.#coding.forOperation(options);
    const entries = await this.storedRange(key, options);
    return entries.map(([name, entry]) => ({ key: coding.keyOf(bytesOfKey(name)), value: this.#decoded(coding, name, entry) as V }));
  }

  #decoded(coding: Coding<V, K>, name: KeyString, entry: Entry<V, K>): V | undefined {
    if (entry.stored === undefined) return undefined;
    if (entry.decoded?.codec !== coding.values) {
      const key = bytesOfKey(name);
      entry.decoded = { codec: coding.values, value: coding.valueAt(key, entry.stored) };
      this.#readings.note(name, readingOf(coding.codecAt(key), entry.stored, entry.decoded.value));
    }
    return entry.decoded.value;
  }

  /** Like `get`, without a codec, and not for "read-committed". The bytes must not be modified. */
  async stored(key: KeyInput<K>): Promise<StoredEntry> {
    this.calls.throwIfOver();
    const name = this.nameOf(key);
    const write = this.#writes.get(name);
    if (write !== undefined) return { stored: write.stored, lifetime: write.options ?? {} };
    const read = this.#reads.get(name) ?? (await this.#read(name, key));
    read.isOfRecipe = true;
    return { stored: read.stored, lifetime: { lease: read.lease } };
  }

  /** Takes a read that the caller has made or assumes. The commit compares it like any other. */
  adopt(key: KeyInput<K>, kv: AdoptedRead | undefined): void {
    this.calls.throwIfOver();
    const name = this.nameOf(key);
    if (!this.#reads.has(name)) this.#reads.set(name, { key, stored: kv?.value, modRevision: kv?.modRevision ?? 0, lease: kv?.lease });
  }

  /** Whether `stored` needs no request for the key. */
  knows(key: KeyInput<K>): boolean {
    const name = this.nameOf(key);
    return this.#reads.has(name) || this.#writes.has(name);
  }

  /** Reads many keys with few requests, so that `stored` needs none. */
  async preload(keys: readonly KeyInput<K>[]): Promise<void> {
    this.calls.throwIfOver();
    const missing = keys.filter((key) => !this.knows(key));
    if (this.#revision === 0 && this.#first !== undefined) await this.#first;
    const first = this.#revision === 0 ? missing.shift() : undefined;
    if (first !== undefined) await this.#read(this.nameOf(first), first);
    if (missing.length === 0) return;
    const { coding, caller } = this.#client;
    const kvs = await this.peek((options) => readMany(coding, caller, missing, options, (kv) => kv));
    for (const [at, key] of missing.entries()) this.adopt(key, kvs[at]);
  }

  /** Reads at the revision of the earlier reads, but adds no conflict check. */
  async peek<Result>(read: (options: PeekOptions) => Promise<Result>): Promise<Result> {
    try {
      return await read({ signal: this.signal, revision: this.#revision });
    } catch (error) {
      if (isRpcError(error, "compacted")) this.#restarts.add(error);
      throw error;
    }
  }

  /** Like `range`, with the stored keys and without a codec. */
  async storedRange(key: KeyInput<K>, options: KeySelection<K>): Promise<[KeyString, Entry<V, K>][]> {
    this.calls.throwIfOver();
    const coding = this.#coding;
    const { end, fromKey, prefix = end === undefined && fromKey !== true } = options;
    const selection = { prefix, end, fromKey };
    const bounds = coding.range(key, selection);
    const { kvs, more, count, revision } = await this.#readRange(key, { ...selection, limit: RANGE_KEYS_MAX });
    if (more) throw new InvalidUseError(`the range ${coding.nameOf(bounds.key)} has ${count} keys, which is too many for stm; ${REMEDY}`);
    this.#ranges.push({ key, selection, revision, length: kvs.length });
    const entries = new Map<KeyString, Entry<V, K>>();
    for (const kv of kvs) {
      const name = keyStringOf(concatBytes([coding.prefix, kv.key as Uint8Array]));
      const read = { key: kv.key, stored: kv.value, modRevision: kv.modRevision, lease: kv.lease };
      if (this.isolation === "read-committed") entries.set(name, read);
      else if (!this.#reads.has(name)) this.#reads.set(name, read);
    }
    const isInside = contains(bounds);
    for (const known of this.isolation === "read-committed" ? [this.#writes] : [this.#reads, this.#writes])
      for (const [name, entry] of known) if (isInside(name)) entries.set(name, entry);
    return [...entries].filter(([, { stored }]) => stored !== undefined).sort(([a], [b]) => (a < b ? -1 : 1));
  }

  /** At least the first `count` stored keys with the prefix. It takes one comparison, so only a put among them is a conflict. */
  async firstKeys(key: KeyInput<K>, count: number): Promise<KeyString[]> {
    this.calls.throwIfOver();
    const selection = { prefix: true, end: undefined, fromKey: undefined };
    const { kvs, revision } = await this.#readRange(key, { ...selection, limit: count + this.#writes.size });
    this.#ranges.push({ key, selection, revision, length: 0 });
    const names = new Set(kvs.map((kv) => keyStringOf(concatBytes([this.#coding.prefix, kv.key as Uint8Array]))));
    const isInside = contains(this.#coding.range(key, selection));
    for (const [name, { stored }] of this.#writes) {
      if (stored === undefined) names.delete(name);
      else if (isInside(name)) names.add(name);
    }
    return [...names].sort();
  }

  /**
   * Makes a put into the range after `revision` a conflict, without reading the range. `length` is
   * the number of keys that the caller has read for it.
   */
  requireNoPuts(key: KeyInput<K>, end: KeyInput<K>, revision: number, length = 0): void {
    this.calls.throwIfOver();
    const [from, to] = [this.nameOf(key), this.nameOf(end)];
    const name = `${from.length} ${from}${to}`;
    if (!this.#unread.has(name)) this.#ranges.push({ key, selection: { end }, revision, length });
    this.#unread.add(name);
  }

  async revision(key: KeyInput<K>): Promise<number> {
    this.calls.throwIfOver();
    return (await this.#read(this.nameOf(key), key)).modRevision;
  }

  async #read(name: KeyString, key: KeyInput<K>): Promise<Read<V, K>> {
    const known = this.#reads.get(name);
    if (known !== undefined && this.isolation !== "read-committed") return known;
    const kv = (await this.#readRange(key, { prefix: false })).kvs[0];
    // For concurrent reads of one key, the first response applies to both.
    const again = this.#reads.get(name);
    if (again !== undefined && this.isolation !== "read-committed") return again;
    const read = { key, stored: kv?.value, modRevision: kv?.modRevision ?? 0, lease: kv?.lease };
    this.#reads.set(name, read);
    return read;
  }

  #readRange(key: KeyInput<K>, options: RangeOptions<K>): Promise<RangeResult<Uint8Array, K | Uint8Array>> {
    return this.pinned(({ signal, revision }) => this.#client.range(key, { ...options, signal, revision }));
  }

  /**
   * Like `peek`, but it may be the first read. That pins the revision, and concurrent ones wait for
   * it. The result's `revision` is the one read.
   */
  async pinned<Result extends { readonly revision: number }>(read: (options: PeekOptions) => Promise<Result>): Promise<Result> {
    if (!this.#atOneRevision) return this.peek(read);
    if (this.#revision === 0 && this.#first !== undefined) await this.#first;
    if (this.#revision > 0) return { ...(await this.peek(read)), revision: this.#revision };
    const reading = read({ signal: this.signal, revision: 0 });
    this.#first = reading;
    const result = await reading;
    this.#revision = result.revision;
    return result;
  }

  put(key: KeyInput<K>, value: ValueInput<V>, options?: WriteOptions): void {
    this.calls.throwIfOver();
    // Encode now: the caller may mutate the value later, and reads must see what will be stored.
    const coding = this.#coding.forOperation(options);
    const name = keyStringOf(coding.key(key));
    const [reading, codec] = [this.#readings.of(name, value), coding.codecAt(bytesOfKey(name))];
    const isChange = reading !== undefined && !isBytes(value) && withoutSchema(codec) !== codec;
    const stored = isChange ? written(codec, value, reading).stored : coding.value(value, key);
    // A value that cannot be read back fails here, and is not committed.
    if (!isChange) coding.valueAt(bytesOfKey(name), stored);
    this.#put(name, { key, stored, options, operation: op.put(key, stored, { ...options, codec: bytes }) });
  }

  /** Like `put`, without a codec. It does not check the options. */
  putStored(key: KeyInput<K>, stored: Uint8Array, options: WriteOptions | undefined): void {
    this.calls.throwIfOver();
    const coded = this.#coding.values.takesBytes === true ? ({ ...options, codec: bytes } as WriteOptions) : options;
    this.#put(this.nameOf(key), { key, stored, options, operation: { op: "put", key, value: stored, options: coded } });
  }

  #put(name: KeyString, write: Write<V, K> & { readonly stored: Uint8Array }): void {
    const { key, stored, options } = write;
    // The server sees only the last write of a key, so it would keep the lease of the stored key.
    const earlier = options?.keepLease === true ? this.#writes.get(name) : undefined;
    if (earlier === undefined) this.#writes.set(name, write);
    else if (earlier.stored === undefined) throw rpcError("key-not-found");
    else
      this.#writes.set(name, { ...write, options: earlier.options, operation: op.put(key, stored, { ...earlier.options, codec: bytes }) });
  }

  delete(key: KeyInput<K>): void {
    this.calls.throwIfOver();
    const name = this.nameOf(key);
    this.#readings.note(name, undefined);
    this.#writes.set(name, { key, operation: op.delete(key, { prefix: false }), stored: undefined });
  }

  do(...ops: readonly Op<never, never>[]): void {
    this.calls.throwIfOver();
    if (!ops.every((one) => typeof one?.op === "string"))
      throw new InvalidUseError("do takes operations; for a job, pass queue.addOp(value)");
    this.#extraOps.push(...ops);
  }

  /** The operations that were passed to {@link do}. */
  get extraOps(): readonly Op[] {
    return this.#extraOps;
  }

  /** Returns undefined on a conflict. */
  async commit(committer?: Committer<V, K>): Promise<{ revision: number } | undefined> {
    const ops = [...Array.from(this.#writes.values(), ({ operation }) => operation), ...this.#extraOps] as Op<V, K>[];
    if (committer !== undefined) return (await committer(this.#conditions(), ops)) ? { revision: this.#revision } : undefined;
    // A read-only transaction at a single revision is already consistent and needs no validation.
    if (ops.length === 0 && this.#atOneRevision) return { revision: this.#revision };
    const conditions = this.#conditions();
    const [first] = conditions;
    if (first === undefined && ops.length === 0) return { revision: this.#revision };
    // A transaction with only conditions would be evaluated by one member without a quorum. Adding
    // a read makes it linearizable.
    const proof =
      ops.length === 0 && first !== undefined
        ? [op.range(first.key, { prefix: false, ...first.selection, countOnly: true }) as Op<V, K>]
        : [];
    const txn = this.client.txn().if(...conditions);
    try {
      const { succeeded, revision } = await txn
        .do(...ops, ...proof)
        .else(...proof)
        .commit({ signal: this.signal });
      return succeeded ? { revision } : undefined;
    } catch (error) {
      const keys = this.#ranges.reduce((sum, { length }) => sum + length, 0);
      if (!isRpcError(error, "too-many-ops") || keys === 0 || conditions.length < ops.length) throw error;
      const needed = `stm needs ${conditions.length} conflict checks, of which ${keys} are keys of ranges`;
      const problem = `${needed}, and the server allows fewer (maxTxnOps or --max-txn-ops)`;
      throw Object.assign(new InvalidUseError(`${problem}; ${REMEDY}`), { cause: error });
    }
  }

  /** After a conflict. Undefined unless the function itself has caused it. */
  culprit(): Culprit | undefined {
    if (this.outsideWrites.length === 0) return undefined;
    const names = [...this.#reads.keys(), ...(this.isolation === "serializable-snapshot" ? this.#writes.keys() : [])];
    const ranges = this.#ranges.map(({ key, selection }) => contains(this.#coding.range(key, selection)));
    const own = this.outsideWrites
      .filter(({ revision }) => revision > this.#revision)
      .find((keys) => names.some(contains(keys)) || ranges.some((has) => has(keyStringOf(keys.key))));
    if (own === undefined) return undefined;
    const finding = `the function of the transaction writes ${this.#coding.nameOf(own.key)} through the client, which conflicts with the transaction`;
    const advice = "write through the function's argument, as in tx.put() or collection.in(tx).put()";
    return { key: own.key, error: new InvalidUseError(`${finding}; that write was stored, but not the transaction; ${advice}`) };
  }

  get #atOneRevision(): boolean {
    return this.isolation === "serializable-snapshot" || this.isolation === "serializable";
  }

  #conditions(): Compare<never, K>[] {
    if (this.isolation === "read-committed") return [];
    const conditions: Compare<never, K>[] = [];
    for (const [name, { key, modRevision }] of this.#reads) {
      // Only a range can address the key that equals the namespace.
      conditions.push(compare.modRevision(key, "=", modRevision, name.length === this.#coding.prefix.length ? { end: "\0" } : undefined));
    }
    for (const { key, selection, revision } of this.#ranges) conditions.push(compare.modRevision(key, "<", revision + 1, selection));
    if (this.isolation === "serializable-snapshot" && this.#revision > 0) {
      for (const [name, { key }] of this.#writes) {
        if (!this.#reads.has(name)) conditions.push(compare.modRevision(key, "<", this.#revision + 1));
      }
    }
    return conditions;
  }
}
