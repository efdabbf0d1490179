/**
 * One client's watch stream through the proxy. Its requests are handled in order, its watchers are
 * coalesced with those of other clients, and its unread responses are held in a bounded queue.
 */
import * as api from "../../api/index.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { copyBytes, keyStringOf } from "../../base/bytes/bytes.ts";
import { endOf } from "../../base/bytes/range-end.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Revision } from "../../base/ids.ts";
import type { CallContext, WatchSession } from "../../server/index.ts";
import type { BatchingThreshold } from "../../watch/batching-threshold.ts";
import { WatchReader } from "../../watch/reader.ts";
import { type StreamHost, WatchStream } from "../../watch/stream.ts";
import type { Watcher } from "../../watch/watcher.ts";
import { ANONYMOUS_TOKEN } from "../anonymous-clients.ts";
import type { Broadcast } from "./broadcast.ts";
import type { SharedRange } from "./shared-range.ts";
import type { WatchCoalescer, WatcherOwner } from "./watch-coalescer.ts";

/** Shared by all sessions of a proxy. */
export interface SessionParts {
  readonly coalescer: WatchCoalescer;
  readonly clock: Clock;
  readonly batching: BatchingThreshold;
  /**
   * Checks upstream that the client may read the range, and returns the store's current header.
   * @throws EtcdError
   */
  checkAccess(request: api.WatchCreateRequest, context: CallContext): Promise<api.ResponseHeader>;
  /** See `anonymousWatchToken`. */
  anonymousToken(context: CallContext): Promise<string | undefined>;
  /** The newest header that the proxy has seen. */
  header(): api.ResponseHeader;
  readonly streamBytesMax: number;
  readonly fragmentBytes: number;
  readonly watchersPerStreamMax: number;
}

/** The number of queued requests at which the proxy stops reading more. */
const REQUESTS_CONGESTED = 256;
/** The number of queued requests at which further ones are rejected. */
const REQUESTS_MAX = 4096;
const FIRST_KEY = new Uint8Array(1);

interface Waiting {
  readonly request: api.WatchRequest;
  /** For a create request, the result of the permission check. */
  outcome: Outcome | undefined;
}

type Outcome = { readonly header: api.ResponseHeader; readonly held: SharedRange | undefined } | { readonly rejection: EtcdError };

export class ProxiedWatch implements WatchSession, WatcherOwner {
  token: string | undefined;
  readonly #parts: SessionParts;
  readonly #context: CallContext;
  readonly #onEnd: (session: ProxiedWatch) => void;
  readonly #stream: WatchStream;
  #requests: Waiting[] = [];
  /** Supplies the cluster and member IDs for responses. */
  #header: api.ResponseHeader;
  /** The current revision as seen by a watcher that is created now. */
  #present: Revision = 0;
  /** While a progress request is pending: each broadcast's notification count when it was made. */
  #progressBaseline: Map<Broadcast, number> | undefined;
  /** All watchers have received every event up to this revision. */
  #notified: Revision = 0;
  readonly #reader: WatchReader;

  constructor(parts: SessionParts, context: CallContext, onEnd: (session: ProxiedWatch) => void) {
    this.#parts = parts;
    this.#context = context;
    this.#onEnd = onEnd;
    this.token = context.token;
    this.#header = parts.header();
    this.#stream = new WatchStream(this.#host(), () => this.#reader.wake());
    this.#reader = new WatchReader(this.#stream, (revision) => ({ ...this.#header, revision }), parts.clock);
    addAbortListener(context.signal, this.#onAbort);
    if (context.signal?.aborted === true) this.fail(api.abortError(context.signal));
  }

  send(request: api.WatchRequest): void {
    if (this.#reader.ended) return;
    if (this.#requests.length >= REQUESTS_MAX) throw api.rpcError("too-many-requests");
    const { createRequest } = request;
    if (createRequest === undefined) this.#requests.push({ request, outcome: undefined });
    else {
      // Copy the keys: the request is kept, and its buffer will be reused.
      const own = { ...createRequest, key: copyBytes(createRequest.key), rangeEnd: copyBytes(createRequest.rangeEnd) };
      const waiting: Waiting = { request: { ...request, createRequest: own }, outcome: undefined };
      this.#requests.push(waiting);
      void this.#checkCreate(waiting, own);
    }
    this.#serveRequests();
  }

  next(bytesMax?: number): Promise<readonly api.WatchResponse[] | undefined> {
    return this.#reader.next(bytesMax);
  }

  get congested(): boolean {
    return !this.#reader.ended && (this.#requests.length >= REQUESTS_CONGESTED || this.#stream.congested);
  }

  close(): void {
    this.#end("closed");
  }

  fail(error: EtcdError): void {
    this.#end(error);
  }

  // -- Requests --

  /** Permission checks run concurrently, but the responses are sent in order. */
  async #checkCreate(waiting: Waiting, request: api.WatchCreateRequest): Promise<void> {
    if (this.#context.token === ANONYMOUS_TOKEN) this.token = await this.#parts.anonymousToken(this.#context);
    const context = { signal: this.#context.signal, requireLeader: this.#context.requireLeader, token: this.token };
    const range = request.startRevision === 0 ? this.#rangeOf(request) : undefined;
    try {
      const [header] = await Promise.all([this.#parts.checkAccess(request, context), range?.hold()]);
      waiting.outcome = { header, held: range };
    } catch (error) {
      range?.release();
      if (!EtcdError.is(error)) throw error;
      waiting.outcome = { rejection: error };
    }
    if (!this.#reader.ended) this.#serveRequests();
    else if ("header" in waiting.outcome) waiting.outcome.held?.release();
  }

  /** Undefined for an empty range, which the stream rejects. */
  #rangeOf({ key, rangeEnd }: api.WatchCreateRequest): SharedRange | undefined {
    const start = keyStringOf(key.length === 0 ? FIRST_KEY : key);
    const end = rangeEnd.length === 0 ? undefined : endOf(rangeEnd);
    return end !== undefined && end <= start ? undefined : this.#parts.coalescer.range(start, end, this.token);
  }

  #serveRequests(): void {
    for (let first = this.#requests[0]; first !== undefined && !this.#reader.ended; first = this.#requests[0]) {
      const { createRequest, cancelRequest, progressRequest } = first.request;
      if (createRequest !== undefined) {
        if (first.outcome === undefined) return;
        this.#requests.shift();
        this.#create(createRequest, first.outcome);
      } else {
        this.#requests.shift();
        if (cancelRequest !== undefined) this.#stream.cancel(cancelRequest.watchId);
        else if (progressRequest !== undefined) this.#requestProgress();
      }
    }
  }

  #create(request: api.WatchCreateRequest, outcome: Outcome): void {
    if ("rejection" in outcome) {
      this.#reject(outcome.rejection);
      return;
    }
    const { header, held } = outcome;
    this.#header = header;
    // A watcher that starts now must start after the events already delivered to others.
    this.#present = Math.max(header.revision, held?.presentThrough ?? 0);
    this.#stream.create(request);
    held?.release();
  }

  /**
   * Rejects the watcher as the cluster would. If the cluster was unreachable, fails the stream so
   * that the client retries.
   */
  #reject(error: EtcdError): void {
    const { grpcCode } = error;
    if (grpcCode === GrpcCode.Unavailable || grpcCode === GrpcCode.DeadlineExceeded || grpcCode === GrpcCode.Canceled) this.fail(error);
    else this.#stream.refuse(error);
  }

  // -- Progress --

  #requestProgress(): void {
    const broadcasts = this.#broadcasts();
    if (broadcasts.length === 0) return;
    this.#progressBaseline ??= new Map(broadcasts.map((broadcast) => [broadcast, broadcast.progresses]));
    this.#parts.coalescer.requestProgress(this, broadcasts);
  }

  /**
   * Responds to a pending progress request once every broadcast has reported progress since it was
   * made.
   */
  onMoved(): void {
    const baseline = this.#progressBaseline;
    const broadcasts = this.#broadcasts();
    if (baseline === undefined || broadcasts.some((one) => one.progresses <= (baseline.get(one) ?? -1))) return;
    this.#progressBaseline = undefined;
    this.#parts.coalescer.awaitingProgress.delete(this);
    if (broadcasts.length === 0) return;
    this.#notified = Math.min(...broadcasts.map(({ through }) => through));
    this.#stream.requestProgress();
  }

  #broadcasts(): Broadcast[] {
    const { coalescer } = this.#parts;
    return [...new Set([...this.#stream.watchers].flatMap((watcher) => coalescer.broadcastOf(watcher) ?? []))];
  }

  // -- Responses --

  #host(): StreamHost {
    const { coalescer, batching, streamBytesMax, fragmentBytes, watchersPerStreamMax } = this.#parts;
    return {
      ...{ streamBytesMax, fragmentBytes, watchersPerStreamMax },
      isFull: () => false,
      shouldBatch: (revision) => batching.shouldBatch(revision),
      notified: () => this.#notified,
      isHandingOut: () => false,
      askLater: () => undefined,
      current: () => Math.max(this.#present, this.#parts.header().revision),
      add: (watcher: Watcher) => coalescer.add(watcher, this),
      remove: (watcher: Watcher) => coalescer.remove(watcher),
      resume: (stream) => coalescer.resume(stream),
      readable: (stream) => coalescer.readable(stream),
      flush: () => coalescer.flush(),
      countPending: () => undefined,
      closed: () => undefined,
    };
  }

  // -- Closing --

  readonly #onAbort = (): void => this.fail(api.rpcError("watch-canceled"));

  #end(how: EtcdError | "closed"): void {
    if (!this.#reader.end(how)) return;
    removeAbortListener(this.#context.signal, this.#onAbort);
    for (const { outcome } of this.#requests) if (outcome !== undefined && "header" in outcome) outcome.held?.release();
    this.#requests = [];
    this.#parts.coalescer.awaitingProgress.delete(this);
    this.#stream.close();
    this.#onEnd(this);
  }
}
