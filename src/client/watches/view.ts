/**
 * An in-memory copy of a key range, kept up to date by a watch. It always reflects a single
 * revision.
 */

import * as api from "../../api/index.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { backoffMs } from "../../base/async/backoff.ts";
import { type KeyString, keyStringOf, utf8Text } from "../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { type CallOptions, Deadline, pause } from "../deadline.ts";
import { EndSignal } from "../end-signal.ts";
import { BadAnswerError, ClosedError, canceledError, InvalidUseError, UndecodableError } from "../errors.ts";
import { PAGE_SIZE, rawPages } from "../kv/pages.ts";
import { headerOf } from "../kv/results.ts";
import { WAIT_OPTIONS } from "../option-names.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import type { Coding, KeyInput, KeyRange, KeySelection, KeyValue } from "../values/coding.ts";
import { warn, warnOnce } from "../warning.ts";
import { keptRange } from "./kept-range.ts";
import { SortedValues } from "./sorted-values.ts";
import { type WatchEvent, watchEvent } from "./watch.ts";
import type { WatchHandle, WatchHub } from "./watch-hub.ts";

/** By default, a view selects all keys with the given prefix. */
export interface ViewOptions<K = string> extends KeySelection<K> {
  /**
   * Called for each key-value that the codecs cannot decode. The error names the key, and the view
   * keeps the key's previous value. Default: emit a process warning.
   */
  readonly onUndecodable?: ((error: EtcdError) => void) | undefined;
  /** Whether to fail over to another member when this one loses its leader. Default true. */
  readonly requireLeader?: boolean | undefined;
  /** Closes the view. */
  readonly signal?: AbortSignal | undefined;
}

/** One update of a view, from one revision to a later one. */
export interface ViewChange<V = string, K = string> {
  readonly events: readonly WatchEvent<V, K>[];
  readonly revision: number;
  /**
   * True if the history in between was compacted, or the view was suspended. The events are then
   * the net difference between two states, not every change.
   */
  readonly resynchronized: boolean;
}

const RETRY_FIRST_MS = 100;
const RETRY_MAX_MS = 2000;
const NUDGE_FIRST_MS = 5;
const NUDGE_MAX_MS = 500;
/** The number of unanswered progress requests after which the range is read instead. */
const NUDGES_BEFORE_READ = 3;

interface Waiter {
  readonly revision: number;
  resolve(): void;
  reject(error: EtcdError): void;
}

/**
 * A live in-memory copy of a key range. It survives broken connections, member failures and
 * compaction. Reads are synchronous and make no request, but may lag behind the cluster. To read
 * your own write, use `await view.atLeast(revision)`.
 *
 * Reads throw before `ready`, after any end other than `close`, and while the view is suspended
 * because its user may not read the range. A suspended view resumes by itself.
 */
export class View<V = string, K = string> implements Iterable<KeyValue<V, K>> {
  /**
   * Resolves when the range has been loaded. If loading fails, it rejects and the view is closed.
   */
  readonly ready: Promise<void>;
  readonly #ended: Promise<EtcdError>;
  /** The application has accessed `ended`, so no warning is needed. */
  #endObserved = false;
  readonly #caller: Caller;
  readonly #hub: WatchHub;
  readonly #coding: Coding<V, K>;
  readonly #range: KeyRange;
  readonly #requireLeader: boolean;
  readonly #signal: AbortSignal | undefined;
  /** Ends when the view ends or is suspended. A view that resumes gets a new one. */
  #updates = new EndSignal();
  readonly #reading = new AbortController();
  readonly #releaseClient: () => void;
  readonly #listeners = new Set<(change: ViewChange<V, K>) => void>();
  /** The initial load is no change, so `onChange` does not report it. */
  readonly #loadListeners = new Set<() => void>();
  readonly #waiters = new Set<Waiter>();
  /** Keys whose latest value cannot be decoded. The view holds an older value for them, or none. */
  readonly #undecodable = new Set<KeyString>();
  readonly #onUndecodable: (error: EtcdError) => void;
  #entries = new Map<KeyString, KeyValue<V, K>>();
  #sorted: SortedValues<KeyValue<V, K>> | undefined;
  #revision = 0;
  #handle: WatchHandle | undefined;
  #nudging = false;
  /** The application has closed the view while it was current. */
  #isSnapshot = false;
  #end: EtcdError | undefined;
  #settleEnded: (error: EtcdError) => void = () => undefined;

  /** @internal */
  constructor(hub: WatchHub, coding: Coding<V, K>, key: KeyInput<K>, options: ViewOptions<K> = {}) {
    this.#ended = new Promise((resolve) => {
      this.#settleEnded = resolve;
    });
    this.#caller = hub.caller;
    this.#hub = hub;
    this.#coding = coding;
    // Views default to a prefix, which is the usual case. `prefix: false` selects a single key.
    const prefix = options.prefix ?? (options.end === undefined && options.fromKey !== true);
    this.#range = keptRange(coding.range(key, { ...options, prefix }));
    this.#requireLeader = options.requireLeader ?? true;
    this.#signal = options.signal;
    this.#onUndecodable =
      options.onUndecodable ?? ((error) => warn("HOLDFAST_UNDECODABLE", `${error.message}; the view keeps the previous value`));
    addAbortListener(this.#signal, this.#onAbort);
    // The view has no watch while it reads, so it cannot rely on the end of its watch.
    const endings = [hub.caller.closing, hub.failure];
    const releases = endings.map((ending) => ending.onEnd((error) => this.#finish(error)));
    this.#releaseClient = () => {
      for (const release of releases) release();
    };
    if (this.#signal?.aborted === true) this.#onAbort();
    for (const { error } of endings) if (error !== undefined) this.#finish(error);
    this.ready = this.#begin();
    this.ready.catch(() => undefined);
  }

  /**
   * Resolves with the reason when the view ends, including by `close`. If a view ends unexpectedly
   * and this property was never read, a warning is emitted.
   */
  get ended(): Promise<EtcdError> {
    this.#endObserved = true;
    return this.#ended;
  }

  /** The store revision that the content reflects; 0 before `ready`. */
  get revision(): number {
    return this.#revision;
  }

  get size(): number {
    return this.#loaded.size;
  }

  /** True until the view is closed, explicitly or by an error. */
  get open(): boolean {
    return this.#end === undefined;
  }

  /**
   * True if the view has loaded, and is being updated.
   * @internal
   */
  get isCurrent(): boolean {
    return this.#revision > 0 && !this.#updates.over;
  }

  get(key: KeyInput<K>): KeyValue<V, K> | undefined {
    return this.#loaded.get(keyStringOf(this.#coding.key(key)));
  }

  has(key: KeyInput<K>): boolean {
    return this.#loaded.has(keyStringOf(this.#coding.key(key)));
  }

  /** Returns a snapshot of all key-values in key order. Later changes do not affect it. */
  list(): readonly KeyValue<V, K>[] {
    const entries = this.#loaded;
    this.#sorted ??= new SortedValues(entries);
    return this.#sorted.snapshot();
  }

  [Symbol.iterator](): IterableIterator<KeyValue<V, K>> {
    return this.list()[Symbol.iterator]();
  }

  get #loaded(): ReadonlyMap<KeyString, KeyValue<V, K>> {
    if (!this.#isSnapshot) this.#throwIfStopped();
    // An empty result would report existing keys as absent.
    if (this.#revision === 0) throw new InvalidUseError("the view has not loaded yet; await its ready property before you read it");
    return this.#entries;
  }

  #throwIfStopped(): void {
    const error = this.#end ?? this.#updates.error;
    if (error !== undefined) throw error;
  }

  /**
   * Resolves when the content is at least as new as `revision`, for example that of a put.
   * @throws `canceled`, `deadline-exceeded`, or the error that stopped the view
   */
  async atLeast(revision: number, options?: Pick<CallOptions, "signal" | "timeoutMs">): Promise<this> {
    WAIT_OPTIONS.check("atLeast", options);
    this.#throwIfStopped();
    if (this.#revision >= revision) return this;
    const deadline = new Deadline(this.#caller.clock, options?.timeoutMs ?? 0, options?.signal, this.#updates);
    try {
      await new Promise<void>((resolve, reject) => {
        const waiter: Waiter = { revision, resolve, reject };
        const give = (): void => {
          this.#waiters.delete(waiter);
          reject(deadline.error);
        };
        if (deadline.signal.aborted) return give();
        addAbortListener(deadline.signal, give);
        this.#waiters.add(waiter);
        this.#nudge();
      });
    } finally {
      deadline.done();
    }
    return this;
  }

  /**
   * Evaluates `condition` as soon as the view has loaded, and after each change. Resolves with its
   * first result that is not undefined, even `false`. To wait for a boolean, use {@link untilTrue}.
   * @throws `canceled`, `deadline-exceeded`, the condition's error, or the one that stopped the view
   */
  async until<T>(condition: (view: this) => T | undefined, options?: Pick<CallOptions, "signal" | "timeoutMs">): Promise<T> {
    WAIT_OPTIONS.check("until", options);
    return this.#firstResult(condition, options);
  }

  /**
   * Resolves when `condition` is true. It is evaluated as in {@link until}.
   * @throws `canceled`, `deadline-exceeded`, the condition's error, or the one that stopped the view
   */
  async untilTrue(condition: (view: this) => boolean | undefined, options?: Pick<CallOptions, "signal" | "timeoutMs">): Promise<void> {
    WAIT_OPTIONS.check("untilTrue", options);
    if (typeof condition !== "function")
      throw new InvalidUseError(`the condition of untilTrue must be a function, not ${typeof condition}`);
    await this.#firstResult(() => {
      const result: unknown = condition(this);
      if (result instanceof Promise) throw new InvalidUseError("the condition of untilTrue must be synchronous");
      return result ? true : undefined;
    }, options);
  }

  async #firstResult<T>(condition: (view: this) => T | undefined, options: CallOptions | undefined): Promise<T> {
    this.#throwIfStopped();
    const now = this.#revision > 0 ? condition(this) : undefined;
    if (now !== undefined) return now;
    const deadline = new Deadline(this.#caller.clock, options?.timeoutMs ?? 0, options?.signal, this.#updates);
    let check = (): void => undefined;
    try {
      const met = new Promise<T>((resolve, reject) => {
        check = () => {
          try {
            const value = condition(this);
            if (value !== undefined) resolve(value);
          } catch (error) {
            reject(error);
          }
        };
      });
      this.#listeners.add(check);
      this.#loadListeners.add(check);
      return await deadline.race(met);
    } finally {
      this.#listeners.delete(check);
      this.#loadListeners.delete(check);
      deadline.done();
    }
  }

  /**
   * Calls `listener` after each change has been applied to the view. Returns a function that
   * removes the listener. An exception in the listener becomes an unhandled rejection.
   */
  onChange(listener: (change: ViewChange<V, K>) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Stops the updates. The last content stays readable. Idempotent. */
  close(): void {
    this.#isSnapshot ||= this.isCurrent;
    this.#finish(new ClosedError("the view"));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  // -- Loading --

  async #begin(): Promise<void> {
    try {
      const { entries, revision } = await this.#read();
      this.#install(entries, revision, false);
    } catch (error) {
      const failure = this.#end ?? asEtcdError(error);
      this.#finish(failure);
      throw failure;
    }
  }

  async #read(): Promise<{ entries: Map<KeyString, KeyValue<V, K>>; revision: number }> {
    const entries = new Map<KeyString, KeyValue<V, K>>();
    let revision = 0;
    const request = api.RangeRequest.create({ ...this.#range, limit: PAGE_SIZE });
    for (;;) {
      entries.clear();
      this.#undecodable.clear();
      revision = 0;
      try {
        for await (const page of rawPages(this.#caller, request, false, { signal: this.#reading.signal })) {
          if (revision === 0) revision = headerOf(page).revision;
          for (const kv of page.kvs) {
            const entry = this.#entry(kv) ?? this.#entries.get(keyStringOf(kv.key));
            if (entry !== undefined) entries.set(keyStringOf(kv.key), entry);
          }
        }
        return { entries, revision };
      } catch (error) {
        // The revision was compacted between two pages, so start over.
        if (!api.isRpcError(error, "compacted")) throw error;
      }
    }
  }

  /** Returns undefined, and reports the error to the application, if `kv` cannot be decoded. */
  #entry(kv: api.KeyValue): KeyValue<V, K> | undefined {
    return this.#readable(kv.key, () => this.#coding.pair(kv));
  }

  #readable<T>(key: Uint8Array, read: () => T): T | undefined {
    const name = keyStringOf(key);
    try {
      const result = read();
      this.#undecodable.delete(name);
      return result;
    } catch (error) {
      if (!EtcdError.is(error) || error.reason !== "undecodable") throw error;
      this.#undecodable.add(name);
      this.#report(() => this.#onUndecodable(new UndecodableError("pair", { cause: error.cause, key: JSON.stringify(utf8Text(key)) })));
      return undefined;
    }
  }

  /**
   * Runs an application callback. An exception becomes an unhandled rejection, so it cannot break
   * other watches on the stream.
   */
  #report(call: () => void): void {
    try {
      call();
    } catch (error) {
      void Promise.reject(error);
    }
  }

  #install(entries: Map<KeyString, KeyValue<V, K>>, revision: number, again: boolean): void {
    if (this.#end !== undefined) throw this.#end;
    const before = this.#entries;
    this.#entries = entries;
    this.#sorted = undefined;
    this.#revision = revision;
    if (this.#updates.over) this.#updates = new EndSignal();
    this.#watch();
    if (again) this.#notify({ events: differences(before, entries, revision), revision, resynchronized: true });
    else for (const listener of [...this.#loadListeners]) this.#report(listener);
    this.#settle();
  }

  #watch(): void {
    this.#handle = this.#hub.open(
      {
        ...this.#range,
        startRevision: this.#revision + 1,
        previous: false,
        filters: [],
        progressNotify: true,
        requireLeader: this.#requireLeader,
      },
      {
        onCreated: () => undefined,
        onEvents: (events, revision) => this.#onEvents(events, revision),
        onProgress: (revision) => this.#reached(revision),
        onEnd: (error) => this.#recover(error),
      },
    );
  }

  /** Reads the range again if that can help, and otherwise ends the view. */
  #recover(error: EtcdError): void {
    const handle = this.#handle;
    this.#handle = undefined;
    handle?.close();
    if (this.#end !== undefined) return;
    if (error.reason !== "compacted" && !isDenial(error)) this.#finish(error);
    else this.#resynchronize(error).catch((failure: unknown) => this.#finish(asEtcdError(failure)));
  }

  async #resynchronize(cause: EtcdError): Promise<void> {
    for (let retries = 0, last = cause; ; retries++) {
      if (isDenial(last)) {
        this.#updates.end(last);
        warnOnce("HOLDFAST_VIEW_SUSPENDED", `a view is not updated until its user may read the range again: ${last.message}`);
      }
      if (last.reason !== "compacted")
        await pause(this.#caller.clock, backoffMs(retries, RETRY_FIRST_MS, RETRY_MAX_MS), this.#reading.signal);
      try {
        const { entries, revision } = await this.#read();
        this.#install(entries, revision, true);
        return;
      } catch (error) {
        last = asEtcdError(error);
        if (!isTransient(last) && !isDenial(last)) throw last;
      }
    }
  }

  // -- Applying changes --

  #onEvents(events: readonly api.Event[], revision: number): void {
    const applied: WatchEvent<V, K>[] = [];
    try {
      for (const event of events) {
        const kv = event.kv as api.KeyValue;
        // These events are known to have no net effect: see #confirm.
        if (kv.modRevision <= this.#revision) continue;
        const name = keyStringOf(kv.key);
        const change = this.#readable(kv.key, () => watchEvent(this.#coding, event));
        if (change === undefined) {
          // The key itself could not be decoded.
          if (event.type === api.EventType.DELETE) this.#undecodable.delete(name);
          continue;
        }
        applied.push(change);
        if (change.type === "put") this.#entries.set(name, change.kv);
        else this.#entries.delete(name);
        this.#sorted?.onChanged(name);
      }
    } catch (error) {
      this.#finish(asEtcdError(error));
      return;
    }
    if (revision > this.#revision) this.#revision = revision;
    if (applied.length > 0) this.#notify({ events: applied, revision: this.#revision, resynchronized: false });
    this.#settle();
  }

  #reached(revision: number): void {
    if (revision <= this.#revision) return;
    this.#revision = revision;
    this.#settle();
  }

  #notify(change: ViewChange<V, K>): void {
    for (const listener of [...this.#listeners]) {
      // An earlier listener may have ended the view, which the next one could then not read.
      if (this.#end === undefined) this.#report(() => listener(change));
    }
  }

  #settle(): void {
    for (const waiter of [...this.#waiters]) {
      if (waiter.revision > this.#revision) continue;
      this.#waiters.delete(waiter);
      waiter.resolve();
    }
  }

  // -- Waiting for a revision that has no event in this range --

  #nudge(): void {
    if (this.#nudging) return;
    this.#nudging = true;
    this.#nudgeWhileWaiting().then(
      () => {
        this.#nudging = false;
      },
      (error: unknown) => {
        this.#nudging = false;
        if (this.#end === undefined) this.#finish(asEtcdError(error));
      },
    );
  }

  async #nudgeWhileWaiting(): Promise<void> {
    for (let asked = 0; this.#waiters.size > 0 && this.#end === undefined; asked++) {
      if (this.#handle !== undefined && (asked >= NUDGES_BEFORE_READ || !this.#handle.requestProgress())) await this.#confirm();
      if (this.#waiters.size === 0 || this.#end !== undefined) return;
      await pause(this.#caller.clock, backoffMs(asked, NUDGE_FIRST_MS, NUDGE_MAX_MS), this.#reading.signal);
    }
  }

  /**
   * Checks whether the server's range matches the view: no key was modified later, and the key
   * count is equal. If so, the content is also valid at the response's revision. Any events up to
   * that revision cancel each other out and must be skipped.
   */
  async #confirm(): Promise<void> {
    const before = this.#revision;
    const handle = this.#handle;
    const request = api.RangeRequest.create({ ...this.#range, limit: 1, keysOnly: true, minModRevision: before + 1 });
    let response: api.RangeResponse;
    try {
      response = await this.#caller.unary(api.KvService.range, request, { signal: this.#reading.signal }, "read");
    } catch (error) {
      // After a transient error, the caller retries.
      if (!isTransient(error) && this.#handle === handle) this.#recover(asEtcdError(error));
      return;
    }
    if (this.#end !== undefined || this.#revision !== before || this.#handle !== handle) return;
    const { revision } = headerOf(response);
    if (response.kvs.length > 0 || response.count !== this.#keyCount || revision < before) return;
    handle?.advance(revision + 1);
    this.#reached(revision);
  }

  /** The number of keys in the server's range, as far as the view knows. */
  get #keyCount(): number {
    let count = this.#entries.size;
    for (const name of this.#undecodable) if (!this.#entries.has(name)) count += 1;
    return count;
  }

  // -- Closing --

  readonly #onAbort = (): void => this.#finish(canceledError(this.#signal as AbortSignal));

  #finish(error: EtcdError): void {
    if (this.#end !== undefined) return;
    this.#end = error;
    removeAbortListener(this.#signal, this.#onAbort);
    this.#releaseClient?.();
    this.#handle?.close();
    this.#handle = undefined;
    this.#updates.end(error);
    this.#reading.abort(error);
    this.#listeners.clear();
    this.#settleEnded(error);
    const wanted = error.reason === "client-closed" || this.#signal?.aborted === true;
    if (!wanted && !this.#endObserved && this.#revision > 0)
      warn("HOLDFAST_VIEW_ENDED", `a view has ended and will no longer be updated: ${error.message}`);
  }
}

/** Whether the error is temporary unavailability that is worth retrying. */
function isTransient(error: unknown): boolean {
  return EtcdError.is(error) && (error.grpcCode === GrpcCode.Unavailable || error.grpcCode === GrpcCode.DeadlineExceeded);
}

/** Whether an operator can lift the rejection, with the client's credentials unchanged. */
function isDenial({ grpcCode }: EtcdError): boolean {
  return grpcCode === GrpcCode.PermissionDenied || grpcCode === GrpcCode.Unauthenticated;
}

function asEtcdError(error: unknown): EtcdError {
  return EtcdError.is(error) ? error : new BadAnswerError(String(error), { cause: error });
}

/** The events that turn `before` into `after`. Deletions are attributed to `revision`. */
function differences<V, K>(
  before: ReadonlyMap<KeyString, KeyValue<V, K>>,
  after: ReadonlyMap<KeyString, KeyValue<V, K>>,
  revision: number,
): WatchEvent<V, K>[] {
  const events: WatchEvent<V, K>[] = [];
  for (const [name, kv] of after) {
    const old = before.get(name);
    if (old?.modRevision === kv.modRevision) continue;
    const created = old?.createRevision !== kv.createRevision;
    events.push({ type: "put", key: kv.key, revision: kv.modRevision, kv, created, previous: old });
  }
  for (const [name, kv] of before) {
    if (!after.has(name)) events.push({ type: "delete", key: kv.key, revision, previous: kv });
  }
  return events;
}
