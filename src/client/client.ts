/** The client API, which is the same for every transport. */

import * as api from "../api/index.ts";
import type { Clock } from "../base/clock.ts";
import { AuthClient, ClusterClient, MaintenanceClient, type MemberCallOptions } from "./admin.ts";
import { rethrowWithCallerStack } from "./caller-stack.ts";
import { portableClock } from "./clock.ts";
import { type CallOptions, Deadline } from "./deadline.ts";
import { EndSignal } from "./end-signal.ts";
import { KV_OPTIONS } from "./kv/call-options.ts";
import { type CursorOptions, type Page, readPage } from "./kv/cursor-page.ts";
import { type DeletedPair, deletedBelow, historyOf } from "./kv/history.ts";
import { readMany } from "./kv/many-keys.ts";
import { mayBeFolder, rejectFolder, requireSelection } from "./kv/missing-selection.ts";
import { type PageOptions, pages } from "./kv/pages.ts";
import {
  counter,
  type DeleteOptions,
  deleteRequest,
  type GetOptions,
  getRequest,
  type PutOptions,
  putRequest,
  type RangeOptions,
  rangeRequest,
  touchRequest,
} from "./kv/requests.ts";
import {
  type DeleteResult,
  deleteResult,
  headerOf,
  type KeysResult,
  keysResult,
  type PutResult,
  putResult,
  type RangeResult,
  rangeResult,
} from "./kv/results.ts";
import { op, TxnBuilder, type TxnRunner, txnRequest, txnRunner } from "./kv/txn.ts";
import { type Lease, LeaseClient, type LeaseOptions } from "./leases/lease.ts";
import { unchangedIfInTime, withHeadroom } from "./leases/sliding-ttl.ts";
import { checkOneLease, hasTtl, TtlWriter } from "./leases/time-to-live.ts";
import { CALL_OPTIONS } from "./option-names.ts";
import { Endpoints } from "./transports/endpoints.ts";
import { Caller, type CallerOptions } from "./transports/retrying-caller.ts";
import type { Credentials } from "./transports/tokens.ts";
import type { Embedding, Transport } from "./transports/transport.ts";
import { bytes, type Codec, utf8 } from "./values/codec.ts";
import { Coding, type KeyInput, type KeyValue, type ValueInput, verbatim } from "./values/coding.ts";
import { CodecByKey, type Schemas, type TypedKeysClient } from "./values/typed-keys.ts";
import { View, type ViewOptions } from "./watches/view.ts";
import { type WatchEvent, Watcher, type WatchOptions } from "./watches/watch.ts";
import { WatchHub } from "./watches/watch-hub.ts";

export interface ClientOptions {
  /**
   * Member URLs, such as `http://10.0.0.1:2379`. They are used round-robin, and failed endpoints
   * are avoided for a backoff period.
   */
  readonly endpoints: readonly string[];
  /** How to connect to the endpoints. */
  readonly transport: Transport;
  /** Username and password. The client fetches and refreshes the auth token as needed. */
  readonly credentials?: Credentials | undefined;
  /**
   * The default timeout of calls. Default 15,000; 0 disables it. In-process members enforce their
   * own timeout instead (7 s by default).
   */
  readonly timeoutMs?: number | undefined;
  /**
   * How long a watch stream may be unresponsive before it fails over to another member. Default
   * 5000.
   */
  readonly watchSilenceMs?: number | undefined;
  /** Default: the system clock. */
  readonly clock?: Clock | undefined;
}

const TIMEOUT_MS = 15_000;
const WATCH_SILENCE_MS = 5000;

/** State shared by all clients derived from one connection. */
interface Shared {
  readonly caller: Caller;
  readonly hub: WatchHub;
  readonly ttlWriter: TtlWriter;
  readonly embedding: Embedding | undefined;
  readonly store: () => unknown;
  readonly failure: EndSignal;
  readonly cluster: ClusterClient;
}

/**
 * A client for one cluster. Every rejection is an `EtcdError`.
 *
 * Keys and values are strings by default. `raw()`, `withValues` and `withKeys` return clients that
 * use bytes or a custom codec, and `namespace` returns one that is limited to a key prefix. All of
 * them share the same connection.
 */
export class EtcdClient<V = string, K = string> {
  readonly leases: LeaseClient<K>;
  readonly cluster: ClusterClient;
  readonly maintenance: MaintenanceClient;
  readonly auth: AuthClient;
  readonly #shared: Shared;
  readonly #caller: Caller;
  readonly #coding: Coding<V, K>;
  readonly #runTxn: TxnRunner<V, K>;
  // Created once, so that calls allocate no closures.
  readonly #firstPair: (response: api.RangeResponse) => KeyValue<V, K> | undefined;
  readonly #putResult: (response: api.PutResponse) => PutResult<V, K>;

  /** @internal Use {@link createClient} instead. */
  constructor(shared: Shared, coding: Coding<V, K>) {
    this.#shared = shared;
    this.#caller = shared.caller;
    this.#coding = coding;
    this.#runTxn = txnRunner(coding, shared.caller, shared.ttlWriter);
    this.leases = new LeaseClient(shared.caller, coding);
    this.cluster = shared.cluster;
    this.maintenance = new MaintenanceClient(shared.caller, coding.prefix);
    this.auth = new AuthClient(shared.caller, (keys) => new Coding(utf8, utf8, coding.prefix).range(keys.key, keys));
    this.#firstPair = (response) => {
      const kv = response.kvs[0];
      return kv === undefined ? undefined : coding.pair(kv);
    };
    this.#putResult = (response) => putResult(coding, response);
  }

  // -- Derived clients that share the connection --

  /** Returns a client whose keys are relative to `prefix`. Closing either client closes both. */
  namespace(prefix: string | Uint8Array): EtcdClient<V, K>;
  /**
   * Returns a namespace with a schema for each key, from any Standard Schema validator (zod,
   * valibot and others). `get` returns the schema's output, and `put` rejects invalid values.
   * Values are stored as JSON unless the client has a codec other than text.
   */
  namespace<S extends Schemas>(prefix: string | Uint8Array, schemas: S): TypedKeysClient<S>;
  namespace<S extends Schemas>(prefix: string | Uint8Array, schemas?: S): EtcdClient<V, K> | TypedKeysClient<S> {
    const coding = this.#coding.below(prefix);
    if (schemas === undefined) return new EtcdClient(this.#shared, coding);
    const typed = new EtcdClient(this.#shared, new Coding(new CodecByKey(coding.values as Codec<unknown>, schemas), utf8, coding.prefix));
    return typed as unknown as TypedKeysClient<S>;
  }

  withValues<Other>(codec: Codec<Other>): EtcdClient<Other, K> {
    return new EtcdClient(this.#shared, new Coding(codec, this.#coding.keys, this.#coding.prefix));
  }

  withKeys<Other>(codec: Codec<Other>): EtcdClient<V, Other> {
    return new EtcdClient(this.#shared, new Coding(this.#coding.values, codec, this.#coding.prefix));
  }

  /** Returns a client whose keys and values are bytes. */
  raw(): EtcdClient<Uint8Array, Uint8Array> {
    return this.withValues(bytes).withKeys(bytes);
  }

  /** Returns a client whose keys and values are strings. */
  text(): EtcdClient<string, string> {
    return this.withValues(utf8).withKeys(utf8);
  }

  /** Returns a client whose keys are strings. */
  withTextKeys(): EtcdClient<V, string> {
    return this.withKeys(utf8);
  }

  /** Encodes a key as the server stores it, including the namespace prefix. */
  encodeKey(key: KeyInput<K>): Uint8Array {
    return this.#coding.key(key);
  }

  /** Encodes a value as the server stores it. Writes accept the result and store it unchanged. */
  encodeValue(value: ValueInput<V>): Uint8Array {
    const encoded = this.#coding.value(value);
    return this.#coding.values.takesBytes === true ? verbatim(encoded) : encoded;
  }

  /** @throws UndecodableError */
  decodeValue(stored: Uint8Array): V {
    return this.#coding.valueOf(stored);
  }

  // -- Keys and values --

  /**
   * Returns the key-value, or undefined if the key does not exist. The read is linearizable unless
   * `serializable` is set.
   */
  get(key: KeyInput<K>, options?: GetOptions): Promise<KeyValue<V, K> | undefined> {
    try {
      KV_OPTIONS.get.check("get", options);
      return this.#caller
        .unary(api.KvService.range, getRequest(this.#coding, key, options), options, "read")
        .then(this.#firstPair, rethrowWithCallerStack);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Like {@link get} for any number of keys, all at one revision. The results are in their order.
   * It sends one request per 128 keys.
   */
  async getMany(keys: readonly KeyInput<K>[], options?: GetOptions): Promise<(KeyValue<V, K> | undefined)[]> {
    KV_OPTIONS.get.check("getMany", options);
    return await readMany(this.#coding, this.#caller, keys, options, (kv) => this.#coding.pairOrNone(kv));
  }

  /** Reads a range at a single revision. For more than a few thousand keys, use {@link pages}. */
  async range(key: KeyInput<K>, options?: RangeOptions<K>): Promise<RangeResult<V, K>> {
    KV_OPTIONS.range.check("range", options);
    if (mayBeFolder(key, options)) requireSelection("range", key, options);
    const request = rangeRequest(this.#coding, key, options);
    return rangeResult(this.#coding, await this.#caller.unary(api.KvService.range, request, options, "read"));
  }

  /** Like {@link range}, but does not transfer values. It needs `prefix`, `end` or `fromKey`. */
  async keys(key: KeyInput<K>, options?: RangeOptions<K>): Promise<KeysResult<K>> {
    KV_OPTIONS.range.check("keys", options);
    requireSelection("keys", key, options);
    const request = { ...rangeRequest(this.#coding, key, options), keysOnly: true };
    return keysResult(this.#coding, await this.#caller.unary(api.KvService.range, request, options, "read"));
  }

  /** Counts the keys in a range. It needs `prefix`, `end` or `fromKey`. */
  async count(key: KeyInput<K>, options?: RangeOptions<K>): Promise<number> {
    KV_OPTIONS.range.check("count", options);
    requireSelection("count", key, options);
    const request = rangeRequest(this.#coding, key, { ...options, countOnly: true });
    return (await this.#caller.unary(api.KvService.range, request, options, "read")).count;
  }

  /**
   * Reads a range in pages, all at the revision of the first page. The iteration throws `compacted`
   * if that revision is compacted in the meantime.
   */
  async *pages(key: KeyInput<K>, options: PageOptions<K> = {}): AsyncGenerator<RangeResult<V, K>, void, undefined> {
    KV_OPTIONS.pages.check("pages", options);
    requireSelection("pages", key, options);
    yield* pages(this.#coding, this.#caller, key, options);
  }

  /** Yields the key-values of a range one at a time, reading them with {@link pages}. */
  async *entries(key: KeyInput<K>, options: PageOptions<K> = {}): AsyncGenerator<KeyValue<V, K>, void, undefined> {
    KV_OPTIONS.pages.check("entries", options);
    requireSelection("entries", key, options);
    for await (const page of pages(this.#coding, this.#caller, key, options)) yield* page.kvs;
  }

  /**
   * Reads one page of the keys with the prefix `key`, or of another selection. Its cursors are safe
   * to give to a browser, and never expire. Each page is read at the current revision.
   * @throws InvalidCursorError
   */
  async page(key: KeyInput<K>, options: CursorOptions<K> = {}): Promise<Page<V, K>> {
    KV_OPTIONS.page.check("page", options);
    return await readPage(this.#coding, this.#caller, key, options);
  }

  /** Writes a key. A rejected write may still have been applied: see `mayHaveHappened`. */
  put(key: KeyInput<K>, value: ValueInput<V>, options?: PutOptions): Promise<PutResult<V, K>> {
    // This is the hottest in-process call, and `async` would cost two more promises.
    try {
      KV_OPTIONS.put.check("put", options);
      checkOneLease(options);
      const request = putRequest(this.#coding, key, value, options);
      const response = hasTtl(options)
        ? this.#putWithTtl(request, options.ttlSeconds, options)
        : this.#caller.unary(api.KvService.put, request, options, "write");
      return response.then(this.#putResult, rethrowWithCallerStack);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  #putWithTtl(request: api.PutRequest, ttlSeconds: number, options: CallOptions): Promise<api.PutResponse> {
    return this.#shared.ttlWriter.write([{ key: request.key, ttl: { ttlSeconds } }], options, (leaseFor, call) =>
      this.#caller.unary(api.KvService.put, { ...request, lease: leaseFor({ ttlSeconds }) }, call, "write"),
    );
  }

  /**
   * Gives a key a new revision without changing its value. `lease` replaces its lease (0n detaches
   * it). With `ttlSeconds`, the key expires after that time from now, or up to 2 % and two seconds
   * later, and nothing is written if it already does. Other keys are not affected.
   * @throws RpcError `key-not-found`, for example if the key has expired
   */
  async touch(key: KeyInput<K>, options?: CallOptions & Pick<PutOptions, "lease" | "ttlSeconds">): Promise<PutResult<V, K>> {
    KV_OPTIONS.touch.check("touch", options);
    checkOneLease(options);
    const response = hasTtl(options)
      ? this.#touchWithTtl(touchRequest(this.#coding, key, 0n), options.ttlSeconds, options)
      : this.#caller.unary(api.KvService.put, touchRequest(this.#coding, key, options?.lease), options, "write");
    return response.then(this.#putResult, rethrowWithCallerStack);
  }

  async #touchWithTtl(request: api.PutRequest, ttlSeconds: number, options: CallOptions): Promise<api.PutResponse> {
    const { signal, timeoutMs, retry, requireLeader } = options;
    // The caller's timeout covers all steps.
    const deadline = new Deadline(this.#caller.clock, timeoutMs ?? 0, signal);
    const call = { signal: deadline.signal, timeoutMs, retry, requireLeader };
    try {
      const unchanged = await unchangedIfInTime(this.#caller, request.key, ttlSeconds, call);
      return unchanged ?? (await this.#putWithTtl(request, withHeadroom(ttlSeconds), call));
    } catch (error) {
      throw deadline.error ?? error;
    } finally {
      deadline.done();
    }
  }

  async delete(key: KeyInput<K>, options?: DeleteOptions<K>): Promise<DeleteResult<V, K>> {
    KV_OPTIONS.delete.check("delete", options);
    const request = deleteRequest(this.#coding, key, options);
    const response = await this.#caller.unary(api.KvService.deleteRange, request, options, "write");
    if (response.deleted === 0 && mayBeFolder(key, options)) await rejectFolder("delete", this.#coding, this.#caller, key, options);
    return deleteResult(this.#coding, response);
  }

  /**
   * Starts building a transaction:
   * `client.txn().if(compare.absent("a")).do(op.put("a", "1")).else(op.get("a")).commit()`.
   */
  txn(): TxnBuilder<V, K> {
    return new TxnBuilder<V, K>(this.#runTxn, [], [], []);
  }

  /**
   * Discards the history before `revision`.
   * @param options.physical resolve only after the space has been freed
   */
  async compact(revision: number, options?: CallOptions & { readonly physical?: boolean }): Promise<void> {
    KV_OPTIONS.compact.check("compact", options);
    const request = { revision: counter(revision, "revision"), physical: options?.physical === true };
    await this.#caller.unary(api.KvService.compact, request, options, "write");
  }

  /**
   * Returns the store's current revision. It is linearizable, and needs no permission for keys. It
   * costs a Raft log entry if the user may not read the prefix of the client's namespace.
   */
  async revision(options?: CallOptions): Promise<number> {
    CALL_OPTIONS.check("revision", options);
    const { prefix } = this.#coding;
    const request = api.RangeRequest.create({ key: prefix.length === 0 ? new Uint8Array(1) : prefix, countOnly: true });
    try {
      return headerOf(await this.#caller.unary(api.KvService.range, request, options, "read")).revision;
    } catch (error) {
      if (!api.isRpcError(error, "permission-denied")) throw error;
    }
    // A transaction without keys needs no permission. An empty one is served from the member's local
    // state, which may be stale. A nested one goes through the Raft log, and creates no revision.
    const nested = txnRequest(this.#coding, this.#caller, [], [op.txn({})], []);
    return headerOf(await this.#caller.unary(api.KvService.txn, nested, options, "read")).revision;
  }

  // -- Watches and leases --

  /** Watches a key or range for changes, starting now or at a given revision. */
  watch(key: KeyInput<K>, options?: WatchOptions<K>): Watcher<V, K> {
    KV_OPTIONS.watch.check("watch", options);
    return new Watcher(this.#shared.hub, this.#coding, key, options);
  }

  /**
   * Returns all uncompacted changes of a key, newest first. Requires the gRPC or in-process
   * transport. The default timeout is one minute.
   */
  async history(key: KeyInput<K>, options?: CallOptions): Promise<WatchEvent<V, K>[]> {
    CALL_OPTIONS.check("history", options);
    return await historyOf(this.#caller, this.#shared.hub, this.#coding, key, options);
  }

  /**
   * Returns the last versions of the keys under `prefix` (default: all keys) that were deleted
   * since the last compaction, for example to restore them. Transport and timeout are as for
   * {@link history}.
   */
  async deleted(prefix: KeyInput<K> = "", options?: CallOptions): Promise<DeletedPair<V, K>[]> {
    CALL_OPTIONS.check("deleted", options);
    return await deletedBelow(this.#caller, this.#shared.hub, this.#coding, prefix, options);
  }

  /**
   * Returns a live in-memory copy of the keys with the prefix `key` (default: all keys), or of
   * another selection. Await its `ready` before reading it.
   */
  view(key: KeyInput<K> = "", options?: ViewOptions<K>): View<V, K> {
    KV_OPTIONS.view.check("view", options);
    return new View(this.#shared.hub, this.#coding, key, options);
  }

  /** Grants a lease and keeps it alive. */
  lease(options: LeaseOptions): Promise<Lease> {
    return this.leases.open(options);
  }

  // -- Other --

  /**
   * Calls any unary API method with raw messages. Keys are not prefixed with the namespace.
   * @internal
   */
  call<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    request: Partial<Request>,
    options?: MemberCallOptions,
  ): Promise<Response> {
    const whole = method.request.create(request);
    if (options?.endpoint !== undefined) return this.#caller.unaryAt(options.endpoint, method, whole, options);
    return this.#caller.unary(method, whole, options, "write");
  }

  /** @internal */
  get caller(): Caller {
    return this.#caller;
  }

  /** @internal */
  get coding(): Coding<V, K> {
    return this.#coding;
  }

  /** @internal */
  get watchHub(): WatchHub {
    return this.#shared.hub;
  }

  /** @internal */
  get embedding(): Embedding | undefined {
    return this.#shared.embedding;
  }

  /**
   * Equal for the clients of one store in this process, as far as that is known without a request.
   * @internal
   */
  get store(): unknown {
    return this.#shared.store();
  }

  /**
   * Ends when the client's embedded member has failed permanently.
   * @internal
   */
  get failure(): EndSignal {
    return this.#shared.failure;
  }

  get endpoints(): readonly string[] {
    return this.#caller.endpoints.names;
  }

  /** The clock that drives the client's timers. */
  get clock(): Clock {
    return this.#caller.clock;
  }

  get closed(): boolean {
    return this.#caller.closed;
  }

  /**
   * Calls `listener` when the client is closed, or immediately if it already is. Returns a function
   * that removes the listener.
   */
  onClose(listener: () => void): () => void {
    const { closing } = this.#caller;
    if (!closing.over) return closing.onEnd(listener);
    listener();
    return () => undefined;
  }

  /**
   * Closes watches and views, stops lease keep-alives and cancels network calls in flight. Calls to
   * in-process members run to completion. Leases are not revoked, so close them first. Idempotent.
   */
  close(): void {
    this.#caller.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }
}

/** Creates a client for any transport. It connects on the first call. */
export function clientOver(
  options: ClientOptions,
  tuning?: Pick<CallerOptions, "token" | "attemptMs" | "retryWindowMs" | "warn">,
): EtcdClient {
  const clock = options.clock ?? portableClock;
  const { transport } = options;
  const endpoints = new Endpoints({ clock, transport, endpoints: options.endpoints, first: Math.floor(Math.random() * 0x10000) });
  const caller = new Caller({
    ...tuning,
    clock,
    endpoints,
    timeoutMs: options.timeoutMs ?? TIMEOUT_MS,
    local: transport.local,
    embedded: transport.embedding !== undefined,
    credentials: options.credentials,
  });
  const coding = new Coding(utf8, utf8);
  const ttlWriter = new TtlWriter(new LeaseClient(caller, coding), caller);
  const failure = new EndSignal();
  void transport.embedding?.failed.then((error) => failure.end(error));
  const hub = new WatchHub(caller, options.watchSilenceMs ?? WATCH_SILENCE_MS, failure);
  const shared: Shared = {
    caller,
    hub,
    ttlWriter,
    embedding: transport.embedding,
    store: () => transport.embedding?.store ?? transport.store?.() ?? [...endpoints.names].sort().join(),
    failure,
    cluster: new ClusterClient(caller),
  };
  return new EtcdClient(shared, coding);
}
