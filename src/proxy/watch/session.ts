/** One client's stream of watches through the proxy: its requests in order, its watchers joined with those of others, and a bounded queue of what it has not read. */
import * as api from "../../api/index.ts";
import { addAbortListener, removeAbortListener } from "../../base/abort-listeners.ts";
import { copyBytes, keyStringOf } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Revision } from "../../base/ids.ts";
import { endOf } from "../../base/range-end.ts";
import type { CallContext, WatchSession } from "../../server/index.ts";
import { WatchReader } from "../../watch/reader.ts";
import { type StreamHost, WatchStream } from "../../watch/stream.ts";
import type { Watcher } from "../../watch/watcher.ts";
import type { Broadcast } from "./broadcast.ts";
import type { JoinedWatches, WatcherOwner } from "./joined-watches.ts";
import type { SharedRange } from "./shared-range.ts";

/** What the sessions of a proxy share. */
export interface SessionParts {
  readonly joined: JoinedWatches;
  readonly clock: Clock;
  /**
   * Asks the cluster in the caller's name whether they may read the range, and how far the store is.
   * @throws EtcdError
   */
  look(request: api.WatchCreateRequest, context: CallContext): Promise<api.ResponseHeader>;
  /** The newest of all that the cluster has sent to anybody. */
  header(): api.ResponseHeader;
  readonly streamBytesMax: number;
  readonly fragmentBytes: number;
  readonly watchersPerStreamMax: number;
}

/** Requests that may wait for those before them until no more are read. */
const REQUESTS_CONGESTED = 256;
/** And until the client is told that it does not listen. */
const REQUESTS_MAX = 4096;
const FIRST_KEY = new Uint8Array(1);

interface Waiting {
  readonly request: api.WatchRequest;
  /** Of a creation: what the cluster says to it. */
  answer: Answer | undefined;
}

type Answer = { readonly header: api.ResponseHeader; readonly held: SharedRange | undefined } | { readonly refusal: EtcdError };

export class ProxiedWatch implements WatchSession, WatcherOwner {
  readonly token: string | undefined;
  readonly #parts: SessionParts;
  readonly #context: CallContext;
  readonly #onEnd: (session: ProxiedWatch) => void;
  readonly #stream: WatchStream;
  #requests: Waiting[] = [];
  /** The ids in it are told to the client. */
  #header: api.ResponseHeader;
  /** What a watcher that is created now has as its present. */
  #present: Revision = 0;
  /** Progress that was asked for: how often each broadcast had told of some by then. */
  #asked: Map<Broadcast, number> | undefined;
  /** All watchers have everything up to here. */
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
    if (createRequest === undefined) this.#requests.push({ request, answer: undefined });
    else {
      // It is kept for later, and the bytes it came in are used again.
      const own = { ...createRequest, key: copyBytes(createRequest.key), rangeEnd: copyBytes(createRequest.rangeEnd) };
      const waiting: Waiting = { request: { ...request, createRequest: own }, answer: undefined };
      this.#requests.push(waiting);
      void this.#ask(waiting, own);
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

  // -- requests ----------------------------------------------------------------------------------------------------------------------------

  /** Several are asked about at a time; they are answered in their order. */
  async #ask(waiting: Waiting, request: api.WatchCreateRequest): Promise<void> {
    const range = request.startRevision === 0 ? this.#rangeOf(request) : undefined;
    try {
      const [header] = await Promise.all([this.#parts.look(request, this.#context), range?.hold(this.token)]);
      waiting.answer = { header, held: range };
    } catch (error) {
      range?.release();
      if (!EtcdError.is(error)) throw error;
      waiting.answer = { refusal: error };
    }
    if (!this.#reader.ended) this.#serveRequests();
    else if ("header" in waiting.answer) waiting.answer.held?.release();
  }

  /** Undefined for one without keys: the stream refuses it. */
  #rangeOf({ key, rangeEnd }: api.WatchCreateRequest): SharedRange | undefined {
    const start = keyStringOf(key.length === 0 ? FIRST_KEY : key);
    const end = rangeEnd.length === 0 ? undefined : endOf(rangeEnd);
    return end !== undefined && end <= start ? undefined : this.#parts.joined.range(start, end);
  }

  #serveRequests(): void {
    for (let first = this.#requests[0]; first !== undefined && !this.#reader.ended; first = this.#requests[0]) {
      const { createRequest, cancelRequest, progressRequest } = first.request;
      if (createRequest !== undefined) {
        if (first.answer === undefined) return;
        this.#requests.shift();
        this.#create(createRequest, first.answer);
      } else {
        this.#requests.shift();
        if (cancelRequest !== undefined) this.#stream.cancel(cancelRequest.watchId);
        else if (progressRequest !== undefined) this.#askProgress();
      }
    }
  }

  #create(request: api.WatchCreateRequest, answer: Answer): void {
    if ("refusal" in answer) {
      this.#refuse(answer.refusal);
      return;
    }
    const { header, held } = answer;
    this.#header = header;
    // Nothing that others were told already is news to somebody who begins now.
    this.#present = Math.max(header.revision, held?.presentThrough ?? 0);
    this.#stream.create(request);
    held?.release();
  }

  /** As the cluster would have refused the watcher; if it could not be asked, the client has to come again. */
  #refuse(error: EtcdError): void {
    const { grpcCode, message } = error;
    if (grpcCode === GrpcCode.Unavailable || grpcCode === GrpcCode.DeadlineExceeded || grpcCode === GrpcCode.Canceled) this.fail(error);
    else this.#stream.refuse(`rpc error: code = ${codeName(grpcCode)} desc = ${message}`);
  }

  // -- progress ------------------------------------------------------------------------------------------------------------------------------

  #askProgress(): void {
    const broadcasts = this.#broadcasts();
    if (broadcasts.length === 0) return;
    this.#asked ??= new Map(broadcasts.map((broadcast) => [broadcast, broadcast.progresses]));
    this.#parts.joined.askProgress(this, broadcasts);
  }

  /** Answers when the cluster has spoken about each watcher since it was asked. */
  onMoved(): void {
    const asked = this.#asked;
    const broadcasts = this.#broadcasts();
    if (asked === undefined || broadcasts.some((one) => one.progresses <= (asked.get(one) ?? -1))) return;
    this.#asked = undefined;
    this.#parts.joined.awaitingProgress.delete(this);
    if (broadcasts.length === 0) return;
    this.#notified = Math.min(...broadcasts.map(({ through }) => through));
    this.#stream.requestProgress();
  }

  #broadcasts(): Broadcast[] {
    const { joined } = this.#parts;
    return [...new Set([...this.#stream.watchers].flatMap((watcher) => joined.broadcastOf(watcher) ?? []))];
  }

  // -- answers -------------------------------------------------------------------------------------------------------------------------------

  #host(): StreamHost {
    const { joined, streamBytesMax, fragmentBytes, watchersPerStreamMax } = this.#parts;
    return {
      ...{ streamBytesMax, fragmentBytes, watchersPerStreamMax },
      notified: () => this.#notified,
      isHandingOut: () => false,
      askLater: () => undefined,
      current: () => Math.max(this.#present, this.#parts.header().revision),
      add: (watcher: Watcher) => joined.add(watcher, this),
      remove: (watcher: Watcher) => joined.remove(watcher),
      resume: (stream) => joined.resume(stream),
      readable: (stream) => joined.readable(stream),
      flush: () => joined.flush(),
      countPending: () => undefined,
      closed: () => undefined,
    };
  }

  // -- the end -------------------------------------------------------------------------------------------------------------------------------

  readonly #onAbort = (): void => this.fail(api.rpcError("watch-canceled"));

  #end(how: EtcdError | "closed"): void {
    if (!this.#reader.end(how)) return;
    removeAbortListener(this.#context.signal, this.#onAbort);
    for (const { answer } of this.#requests) if (answer !== undefined && "header" in answer) answer.held?.release();
    this.#requests = [];
    this.#parts.joined.awaitingProgress.delete(this);
    this.#stream.close();
    this.#onEnd(this);
  }
}

function codeName(code: GrpcCode): string {
  return Object.entries(GrpcCode).find(([, number]) => number === code)?.[0] ?? "Unknown";
}
