/** A watch as an async iterable of batches. Each batch holds one or more complete revisions. */

import * as api from "../api/index.ts";
import { addAbortListener, removeAbortListener } from "../base/async/abort-listeners.ts";
import { EtcdError } from "../base/errors.ts";
import type { Coding, KeyInput, KeySelection, KeyValue } from "./coding.ts";
import { BadAnswerError, canceledError } from "./errors.ts";
import { warnUnlessOneOf } from "./option-names.ts";
import { counter } from "./requests.ts";
import type { WatchHandle, WatchHub } from "./watch-hub.ts";

export interface WatchOptions<K = string> extends KeySelection<K> {
  /**
   * The first revision to deliver, inclusive. Pass `seen + 1` to resume without a gap. If absent or
   * 0, the watch starts now. A compacted revision ends the watch with a `CompactedError`.
   */
  readonly fromRevision?: number | undefined;
  /** Includes the previous key-value in each event, if the server still has it. */
  readonly previous?: boolean | undefined;
  /** Delivers only this kind of event. Default: both. */
  readonly only?: "puts" | "deletes" | undefined;
  /**
   * Also yields empty batches whose `revision` reports progress when no events match. The server
   * sets their interval (10 minutes by default).
   */
  readonly progress?: boolean | undefined;
  /** Whether to fail over to another member when this one loses its leader. Default true. */
  readonly requireLeader?: boolean | undefined;
  /**
   * The number of unconsumed events at which backpressure pauses the watch. No events are lost.
   * Default 10,000.
   */
  readonly bufferedEventsMax?: number | undefined;
  /** Ends the watch with an error. */
  readonly signal?: AbortSignal | undefined;
}

export type WatchEvent<V = string, K = string> = PutEvent<V, K> | DeleteEvent<V, K>;

export interface PutEvent<V = string, K = string> {
  readonly type: "put";
  readonly key: K;
  /** The revision of the change. */
  readonly revision: number;
  readonly kv: KeyValue<V, K>;
  /** The key did not exist before. */
  readonly created: boolean;
  readonly previous: KeyValue<V, K> | undefined;
}

/** A key was deleted, explicitly or because its lease ended. */
export interface DeleteEvent<V = string, K = string> {
  readonly type: "delete";
  readonly key: K;
  readonly revision: number;
  readonly previous: KeyValue<V, K> | undefined;
}

export interface WatchBatch<V = string, K = string> {
  /** In ascending revision order. All events of a revision are in the same batch. */
  readonly events: readonly WatchEvent<V, K>[];
  /** All events up to this revision have been delivered. */
  readonly revision: number;
}

export function watchEvent<V, K>(coding: Coding<V, K>, event: api.Event): WatchEvent<V, K> {
  const { kv } = event;
  if (kv === undefined) throw new BadAnswerError("received a watch event without a key-value");
  const previous = coding.pairOrNone(event.prevKv);
  const revision = kv.modRevision;
  if (event.type === api.EventType.DELETE) return { type: "delete", key: coding.keyOf(kv.key), revision, previous };
  const pair = coding.pair(kv);
  return { type: "put", key: pair.key, revision, kv: pair, created: kv.createRevision === revision, previous };
}

export function filtersOf(only: "puts" | "deletes" | undefined): readonly number[] {
  if (only === undefined) return [];
  warnUnlessOneOf("only", only, ["puts", "deletes"], "deletes");
  return [only === "puts" ? api.FilterType.NODELETE : api.FilterType.NOPUT];
}

const BUFFERED_EVENTS_MAX = 10_000;

interface Waiting<V, K> {
  resolve(result: IteratorResult<WatchBatch<V, K>, undefined>): void;
  reject(error: unknown): void;
}

/**
 * A running watch. Iterate it once. To stop it, call `close`, leave the loop, or use `await using`.
 *
 * It survives broken connections and member failures, and resumes at exactly the next revision. The
 * iteration throws if the watch cannot continue: on a `CompactedError` (read the range again and
 * watch from there), on a rejection such as `permission-denied`, or when its signal is aborted.
 */
export class Watcher<V = string, K = string> implements AsyncIterableIterator<WatchBatch<V, K>, undefined> {
  /** Resolves with the member's current revision once the watch has been created. */
  readonly ready: Promise<number>;
  readonly #coding: Coding<V, K>;
  readonly #handle: WatchHandle;
  readonly #signal: AbortSignal | undefined;
  readonly #eventsMax: number;
  #queue: { readonly events: readonly api.Event[]; readonly revision: number }[] = [];
  #queuedEvents = 0;
  #waiting: Waiting<V, K>[] = [];
  #stopped = false;
  #end: EtcdError | "closed" | undefined;
  /** Undefined once `ready` has resolved. */
  #settleReady: { resolve: (revision: number) => void; reject: (error: EtcdError) => void } | undefined;

  constructor(hub: WatchHub, coding: Coding<V, K>, key: KeyInput<K>, options: WatchOptions<K> = {}) {
    this.#coding = coding;
    this.#eventsMax = Math.max(1, options.bufferedEventsMax ?? BUFFERED_EVENTS_MAX);
    const range = coding.range(key, options);
    const startRevision = counter(options.fromRevision, "fromRevision");
    this.ready = new Promise((resolve, reject) => {
      this.#settleReady = { resolve, reject };
    });
    // Awaiting `ready` is optional. The iteration also reports the error.
    this.ready.catch(() => undefined);
    this.#handle = hub.open(
      {
        ...range,
        startRevision,
        previous: options.previous === true,
        filters: filtersOf(options.only),
        progressNotify: options.progress === true,
        requireLeader: options.requireLeader ?? true,
      },
      {
        onCreated: (revision) => {
          this.#settleReady?.resolve(revision);
          this.#settleReady = undefined;
        },
        onEvents: (events, revision) => this.#push(events, revision),
        onProgress: (revision) => {
          if (options.progress === true) this.#push([], revision);
        },
        onEnd: (error) => this.#finish(error),
      },
    );
    this.#signal = options.signal;
    if (this.#signal?.aborted === true) this.#onAbort();
    else addAbortListener(this.#signal, this.#onAbort);
  }

  /** The revision of the next event expected from the server; 0 before the watch has started. */
  get position(): number {
    return this.#handle.position;
  }

  next(): Promise<IteratorResult<WatchBatch<V, K>, undefined>> {
    const batch = this.#queue.shift();
    if (batch !== undefined) {
      this.#queuedEvents -= batch.events.length;
      if (this.#stopped && this.#queuedEvents <= this.#eventsMax / 2) {
        this.#stopped = false;
        this.#handle.resume();
      }
      return this.#deliver(batch);
    }
    if (this.#end === "closed") return Promise.resolve({ done: true, value: undefined });
    if (this.#end !== undefined) return Promise.reject(this.#end);
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  return(): Promise<IteratorResult<WatchBatch<V, K>, undefined>> {
    this.close();
    return Promise.resolve({ done: true, value: undefined });
  }

  /** Ends the watch and drops any unconsumed events. Idempotent. */
  close(): void {
    this.#queue = [];
    this.#queuedEvents = 0;
    this.#finish("closed");
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  readonly #onAbort = (): void => {
    this.#queue = [];
    this.#finish(canceledError(this.#signal as AbortSignal));
  };

  #push(events: readonly api.Event[], revision: number): void {
    const batch = { events, revision };
    const waiting = this.#waiting.shift();
    if (waiting !== undefined) {
      this.#deliver(batch).then(waiting.resolve, waiting.reject);
      return;
    }
    this.#queue.push(batch);
    this.#queuedEvents += events.length;
    if (this.#queuedEvents <= this.#eventsMax || this.#stopped) return;
    this.#stopped = true;
    this.#handle.pause();
  }

  #deliver(batch: {
    readonly events: readonly api.Event[];
    readonly revision: number;
  }): Promise<IteratorResult<WatchBatch<V, K>, undefined>> {
    try {
      const events = batch.events.map((event) => watchEvent(this.#coding, event));
      return Promise.resolve({ done: false, value: { events, revision: batch.revision } });
    } catch (error) {
      this.#finish(EtcdError.is(error) ? error : new BadAnswerError(String(error), { cause: error }));
      return Promise.reject(error);
    }
  }

  #finish(how: EtcdError | "closed"): void {
    if (this.#end !== undefined) return;
    // Closing the client closes its watches, so their iterations end without an error.
    const over = how === "closed" || how.reason === "client-closed";
    this.#end = over ? "closed" : how;
    this.#handle?.close();
    removeAbortListener(this.#signal, this.#onAbort);
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#settleReady?.reject(how === "closed" ? new api.RpcError("canceled") : how);
    for (const one of waiting) {
      if (over) one.resolve({ done: true, value: undefined });
      else one.reject(how);
    }
  }
}
