/** A watch as an async iterable of batches. Each batch holds one or more complete revisions. */

import * as api from "../../api/index.ts";
import { EtcdError } from "../../base/errors.ts";
import { BadAnswerError } from "../errors.ts";
import { mayBeFolder, rejectFolder } from "../kv/missing-selection.ts";
import { counter } from "../kv/requests.ts";
import type { Coding, KeyInput, KeySelection, KeyValue } from "../values/coding.ts";
import { keptRange } from "./kept-range.ts";
import { type RawBatch, RawWatch } from "./raw-watch.ts";
import type { WatchHub } from "./watch-hub.ts";

export interface WatchOptions<K = string> extends KeySelection<K> {
  /**
   * The first revision to deliver, inclusive. Pass `seen + 1` to resume without a gap. If absent or
   * 0, the watch starts now, before this client's later writes. A compacted revision ends the watch
   * with a `CompactedError`.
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
  return [only === "puts" ? api.FilterType.NODELETE : api.FilterType.NOPUT];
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
  readonly #raw: RawWatch;

  /** @internal */
  constructor(hub: WatchHub, coding: Coding<V, K>, key: KeyInput<K>, options: WatchOptions<K> = {}) {
    this.#coding = coding;
    const range = keptRange(coding.range(key, options));
    this.#raw = new RawWatch(hub, {
      ...range,
      startRevision: counter(options.fromRevision, "fromRevision"),
      previous: options.previous === true,
      filters: filtersOf(options.only),
      progressNotify: options.progress === true,
      allProgress: options.progress === true,
      requireLeader: options.requireLeader ?? true,
      bufferedEventsMax: options.bufferedEventsMax,
      signal: options.signal,
    });
    if (this.position === 0) hub.caller.startingWatches?.add(this.#raw, range, hub.silenceMs);
    this.ready = mayBeFolder(key, options) ? this.#readyUnlessFolder(hub, key) : this.#raw.ready;
    // Awaiting `ready` is optional. `next` also reports the error.
    this.ready.catch(() => undefined);
  }

  async #readyUnlessFolder(hub: WatchHub, key: string): Promise<number> {
    const revision = await this.#raw.ready;
    try {
      await rejectFolder("watch", this.#coding, hub.caller, key, undefined);
    } catch (error) {
      // A watch survives outages, so a failed read must not end it.
      if (!EtcdError.is(error) || error.reason !== "invalid-use") return revision;
      this.#raw.finish(error);
      throw error;
    }
    return revision;
  }

  /** The revision of the next event expected from the server; 0 before the watch has started. */
  get position(): number {
    return this.#raw.position;
  }

  next(): Promise<IteratorResult<WatchBatch<V, K>, undefined>> {
    return this.#raw.next().then(this.#decode);
  }

  return(): Promise<IteratorResult<WatchBatch<V, K>, undefined>> {
    this.close();
    return Promise.resolve({ done: true, value: undefined });
  }

  /** Ends the watch and drops any unconsumed events. Idempotent. */
  close(): void {
    this.#raw.close();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  readonly #decode = (batch: RawBatch | undefined): IteratorResult<WatchBatch<V, K>, undefined> => {
    if (batch === undefined) return { done: true, value: undefined };
    try {
      const events = batch.events.map((event) => watchEvent(this.#coding, event));
      return { done: false, value: { events, revision: batch.revision } };
    } catch (error) {
      this.#raw.finish(EtcdError.is(error) ? error : new BadAnswerError(String(error), { cause: error }));
      // Drop later batches, which would otherwise be delivered after a gap.
      this.#raw.close();
      throw error;
    }
  };
}
