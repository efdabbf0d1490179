/** Queues a watch's undecoded events for one consumer, and pauses the watch if that is too slow. */

import * as api from "../../api/index.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import type { EtcdError } from "../../base/errors.ts";
import { canceledError } from "../errors.ts";
import type { WatchHandle, WatchHub, WatchRequestOptions } from "./watch-hub.ts";

export interface RawWatchOptions extends WatchRequestOptions {
  /** Also delivers the responses to progress requests of other watches and of liveness checks. */
  readonly allProgress?: boolean | undefined;
  /**
   * Ends the watch with `no-leader` when a member has rejected it for this long, and no other
   * member has accepted it. By default, the watch waits for a leader indefinitely.
   */
  readonly leaderlessMsMax?: number | undefined;
  readonly bufferedEventsMax?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Complete revisions up to `revision`. A progress notification has no events. */
export interface RawBatch {
  readonly events: readonly api.Event[];
  readonly revision: number;
  readonly header: api.ResponseHeader | undefined;
}

interface Waiting<T> {
  resolve(result: T): void;
  reject(error: EtcdError): void;
}

const BUFFERED_EVENTS_MAX = 10_000;

export class RawWatch {
  /** Resolves with the member's current revision once the watch has been created. */
  readonly ready: Promise<number>;
  /** The response with which a member canceled the watch, if one did. */
  cancellation: api.WatchResponse | undefined;
  readonly #handle: WatchHandle;
  readonly #signal: AbortSignal | undefined;
  readonly #eventsMax: number;
  #queue: RawBatch[] = [];
  #queuedEvents = 0;
  #waiting: Waiting<RawBatch | undefined>[] = [];
  #wantsProgress = false;
  /** By endpoint, the time of the first of its consecutive `no-leader` rejections. */
  #leaderlessSinceMs: Map<string, number> | undefined;
  #end: EtcdError | "closed" | undefined;
  /** Undefined once `ready` has resolved. */
  #settleReady: Waiting<number> | undefined;

  constructor(hub: WatchHub, options: RawWatchOptions) {
    const { allProgress = false, leaderlessMsMax } = options;
    this.#eventsMax = Math.max(1, options.bufferedEventsMax ?? BUFFERED_EVENTS_MAX);
    this.ready = new Promise((resolve, reject) => {
      this.#settleReady = { resolve, reject };
    });
    // Awaiting `ready` is optional. `next` also reports the error.
    this.ready.catch(() => undefined);
    this.#handle = hub.open(options, {
      onCreated: (revision) => {
        this.#settleReady?.resolve(revision);
        this.#settleReady = undefined;
        this.#leaderlessSinceMs = undefined;
      },
      onEvents: (events, revision, _present, header) => this.#push({ events, revision, header }),
      onProgress: (revision, periodic, header) => {
        if (!allProgress && !this.#wantsProgress && !(periodic && options.progressNotify)) return;
        this.#wantsProgress = false;
        this.#push({ events: [], revision, header });
      },
      onInterrupted: (endpoint, failure) => {
        if (leaderlessMsMax === undefined) return;
        if (!api.isRpcError(failure, "no-leader")) this.#leaderlessSinceMs?.delete(endpoint);
        else if (this.#leaderlessForMs(endpoint, hub.caller.clock.monotonicMs()) >= leaderlessMsMax) this.finish(failure);
      },
      onEnd: (error, response) => {
        this.cancellation = response;
        this.finish(error);
      },
    });
    this.#signal = options.signal;
    if (this.#signal?.aborted === true) this.#onAbort();
    else addAbortListener(this.#signal, this.#onAbort);
  }

  get position(): number {
    return this.#handle.position;
  }

  /** Fixes the start of a watch from now on, unless that has started. */
  startAfter(revision: number): void {
    if (this.position === 0) this.#handle.advance(revision + 1);
  }

  /** Resolves to undefined once the watch or its client is closed. */
  next(): Promise<RawBatch | undefined> {
    const batch = this.#queue.shift();
    if (batch !== undefined) {
      this.#queuedEvents -= batch.events.length;
      if (this.#queuedEvents <= this.#eventsMax / 2) this.#handle.resume();
      return Promise.resolve(batch);
    }
    if (this.#end === "closed") return Promise.resolve(undefined);
    if (this.#end !== undefined) return Promise.reject(this.#end);
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<RawBatch, void, undefined> {
    try {
      for (let batch = await this.next(); batch !== undefined; batch = await this.next()) yield batch;
    } finally {
      this.close();
    }
  }

  /** Requests one progress notification. */
  requestProgress(): void {
    this.#wantsProgress = true;
    this.#handle.requestProgress();
  }

  /** Ends the watch and drops any unconsumed events. Idempotent. */
  close(): void {
    this.#queue = [];
    this.finish("closed");
  }

  /** Ends the watch after the events that are already queued. Only the first call has an effect. */
  finish(how: EtcdError | "closed"): void {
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
      if (over) one.resolve(undefined);
      else one.reject(how);
    }
  }

  readonly #onAbort = (): void => {
    this.#queue = [];
    this.finish(canceledError(this.#signal as AbortSignal));
  };

  #push(batch: RawBatch): void {
    const waiting = this.#waiting.shift();
    if (waiting !== undefined) {
      waiting.resolve(batch);
      return;
    }
    this.#queue.push(batch);
    this.#queuedEvents += batch.events.length;
    if (this.#queuedEvents > this.#eventsMax) this.#handle.pause();
  }

  #leaderlessForMs(endpoint: string, nowMs: number): number {
    this.#leaderlessSinceMs ??= new Map();
    const sinceMs = this.#leaderlessSinceMs.get(endpoint) ?? nowMs;
    this.#leaderlessSinceMs.set(endpoint, sinceMs);
    return nowMs - sinceMs;
  }
}
