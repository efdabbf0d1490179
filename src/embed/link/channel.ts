/** The caller's side of a link: a channel to a member in another thread. */

import { performance } from "node:perf_hooks";
import * as api from "../../api/index.ts";
import { addAbortListener, type Ending, endingOf, removeAbortListener } from "../../base/async/abort-listeners.ts";
import type { Carried } from "../../base/async/byte-pool.ts";
import { concatBytes } from "../../base/bytes/bytes.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import { nextTurn } from "../../base/system/next-turn.ts";
import { type Channel, type CallContext as ClientContext, UnavailableError } from "../../client/index.ts";
import { type CallContext as ServiceContext, type Services, servicesFrom, type WatchSession } from "../../server/index.ts";
import { type ErrorFacts, errorFrom } from "./errors.ts";
import { CAN_BE_CANCELED, RequestKind, ResponseKind } from "./frames.ts";
import type { Link } from "./link.ts";
import type { ContextFacts } from "./linked-call.ts";
import { METHOD_BITS, SentFlows } from "./linked-flows.ts";
import { BorrowedHolds } from "./linked-holds.ts";

type AnyType = api.MessageType<object>;
type AnyMethod = api.MethodDescriptor<object, object>;

interface OpenStream {
  readonly number: number;
  /** Set by the member when too many responses are unread. */
  congested: boolean;
  next(bytesMax?: number): Promise<readonly object[] | undefined>;
  /** Idempotent. */
  close(): void;
}

const METHODS = new Map<object, number>(api.ALL_METHODS.map((method, number) => [method, number]));
/** Approximate bytes decoded per event-loop iteration. */
const SLICE_BYTES = 256 * 1024;
/** Every request is written here first. */
const writer = new api.Writer();

/** The context of an in-process client or of a transport in this thread. */
export type CallerContext = ClientContext & ServiceContext;

/** A pending unary call, or a pending read of a stream. */
interface Waiting {
  /** The response has arrived. */
  done: (() => void) | undefined;
  readonly context?: CallerContext | undefined;
  /** The pool's bytes for a response that is still arriving. */
  borrowed?: Carried;
  part(body: Uint8Array): void;
  /** `waitedMs` is the time spent in deliberate queueing. */
  last(body: Uint8Array, waitedMs: number): void;
  over(): void;
  reject(error: unknown): void;
}

class UnaryResponse implements Waiting {
  readonly #type: AnyType;
  readonly #resolve: (response: object) => void;
  readonly reject: (error: unknown) => void;
  /** The parts of a large response. */
  #parts: Uint8Array[] | undefined;
  done: (() => void) | undefined;
  context: CallerContext | undefined;

  constructor(type: AnyType, resolve: (response: object) => void, reject: (error: unknown) => void) {
    this.#type = type;
    this.#resolve = resolve;
    this.reject = reject;
  }

  part(body: Uint8Array): void {
    this.#parts ??= [];
    this.#parts.push(body);
  }

  last(body: Uint8Array, waitedMs: number): void {
    if (waitedMs > 0) this.context?.onWaited?.(waitedMs);
    this.#resolve(this.#type.decode(this.#parts === undefined ? body : concatBytes([...this.#parts, body])));
  }

  /**
   * The encoded key-values are between the header and the trailer. A caller that forwards them gets
   * them undecoded.
   */
  range(end: Uint8Array, length: number, scheduler: Scheduler | undefined): void {
    const [begin, ...keyValues] = this.#parts as Uint8Array[];
    const { header } = api.RangeResponse.decode(begin as Uint8Array);
    const { more, count } = api.RangeResponse.decode(end);
    if (this.context?.takesWire === true) this.#resolve(new api.EncodedRange(header as api.ResponseHeader, keyValues, length, more, count));
    else {
      const pause = (): Promise<void> => scheduler?.pause(this.context ?? {}) ?? nextTurn();
      decodedKeyValues(keyValues, pause).then((kvs) => this.#resolve({ header, kvs, more, count }), this.reject);
    }
  }

  over(): void {
    this.reject(new Error("a unary call ended without a response"));
  }
}

/** Decodes in slices, because a million key-values take a second. */
async function decodedKeyValues(pieces: readonly Uint8Array[], pause: () => Promise<void>): Promise<api.KeyValue[]> {
  const kvs: api.KeyValue[] = [];
  let bytes = 0;
  for (const piece of pieces) {
    if (bytes >= SLICE_BYTES) {
      bytes = 0;
      await pause();
    }
    bytes += piece.length;
    for (const kv of api.RangeResponse.decode(piece).kvs) kvs.push(kv);
  }
  return kvs;
}

class NextMessages implements Waiting {
  readonly #type: AnyType;
  /** Undefined: the stream is over. */
  readonly #resolve: (messages: readonly object[] | undefined) => void;
  readonly reject: (error: unknown) => void;
  readonly #messages: object[] = [];
  done: (() => void) | undefined;

  constructor(type: AnyType, resolve: (messages: readonly object[] | undefined) => void, reject: (error: unknown) => void) {
    this.#type = type;
    this.#resolve = resolve;
    this.reject = reject;
  }

  part(body: Uint8Array): void {
    this.#messages.push(this.#type.decode(body));
  }

  last(body: Uint8Array, bytesAfter: number): void {
    this.part(body);
    if (bytesAfter > 0) (this.#messages[0] as api.WatchResponsePart).bytesAfter = bytesAfter;
    this.#resolve(this.#messages);
  }

  over(): void {
    this.#resolve(undefined);
  }
}

export class ThreadChannel implements Channel {
  readonly endpoint: string;
  readonly fullDuplex = true;
  readonly #link: Link;
  readonly #borrowed: BorrowedHolds;
  readonly #flows: SentFlows;
  readonly #scheduler: Scheduler | undefined;
  /**
   * Indexed by call number, which is reused after the response. Not a Map, because a Map with high
   * churn retains its tables until the next full GC.
   */
  readonly #waiting: (Waiting | undefined)[] = [];
  readonly #free: number[] = [];
  /** By the number of the call that opened them. */
  readonly #streams: (OpenStream | undefined)[] = [];
  #end: Error | undefined;

  /** A client thread has a `scheduler`, and the application's thread has none. */
  constructor(endpoint: string, link: Link, scheduler?: Scheduler) {
    this.#scheduler = scheduler;
    this.#flows = new SentFlows(link);
    this.endpoint = endpoint;
    this.#link = link;
    this.#borrowed = new BorrowedHolds(link);
  }

  unary<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    request: Request,
    context: CallerContext,
  ): Promise<Response> {
    return new Promise<Response>((resolve, reject) => {
      this.#rejectIfFull();
      writer.reset();
      method.request.encodeTo(writer, request);
      const waiting = new UnaryResponse(method.response as unknown as AnyType, resolve as (response: object) => void, reject);
      this.#begin(RequestKind.unary, waiting, method, context);
    });
  }

  async *stream<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    request: Request,
    context: CallerContext,
  ): AsyncGenerator<Response, void, undefined> {
    writer.reset();
    method.request.encodeTo(writer, request);
    const stream = this.#open(RequestKind.openStream, method as unknown as AnyMethod, context);
    try {
      for (;;) {
        const messages = await stream.next();
        if (messages === undefined) return;
        yield* messages as readonly Response[];
      }
    } finally {
      stream.close();
    }
  }

  watch(context: CallerContext): WatchSession {
    writer.reset();
    const stream = this.#open(RequestKind.openWatch, api.WatchService.watch as unknown as AnyMethod, context);
    return {
      send: (request) => {
        writer.reset();
        api.WatchRequest.encodeTo(writer, request);
        this.#notify(RequestKind.send, stream.number, writer.view());
      },
      next: stream.next as WatchSession["next"],
      get congested() {
        return stream.congested;
      },
      // The member ends a `next` that waits.
      close: stream.close,
    };
  }

  keepAlive(request: api.LeaseKeepAliveRequest, context: CallerContext): Promise<api.LeaseKeepAliveResponse> {
    return this.unary(api.LeaseService.leaseKeepAlive, request, context);
  }

  /** For the owner of the link. */
  onFrame(kind: number, call: number, body: Uint8Array, extra: string | undefined, ms: number): void {
    if (kind === ResponseKind.congested) {
      const stream = this.#streams[call];
      if (stream !== undefined) stream.congested = true;
      return;
    }
    if (kind === ResponseKind.evicted) {
      this.#borrowed.onEvicted(ms);
      return;
    }
    if (kind === ResponseKind.user) {
      this.#flows.onUser(ms, extra as string);
      return;
    }
    const waiting = this.#waiting[call];
    if (waiting === undefined) return;
    if (kind === ResponseKind.lent) {
      waiting.borrowed = this.#borrowed.borrow(ms);
      return;
    }
    try {
      if (kind === ResponseKind.part) {
        waiting.part(body);
        return;
      }
      this.#release(call);
      waiting.done?.();
      if (waiting.borrowed !== undefined && waiting.context?.carry !== undefined) waiting.context.carry(waiting.borrowed);
      else waiting.borrowed?.release();
      if (kind === ResponseKind.last) waiting.last(body, ms);
      else if (kind === ResponseKind.range) (waiting as UnaryResponse).range(body, ms, this.#scheduler);
      else if (kind === ResponseKind.over) waiting.over();
      else waiting.reject(errorFrom(JSON.parse(extra as string) as ErrorFacts));
    } catch (error) {
      waiting.reject(error);
    }
  }

  /** The thread is gone. */
  end(why: string): void {
    this.#end ??= new UnavailableError({ endpoint: this.endpoint, requestSent: true, message: why });
    for (const waiting of this.#waiting) waiting?.reject(this.#end);
    this.#waiting.length = 0;
  }

  close(): void {
    // Calls to a member in this process are left to it.
  }

  #rejectIfFull(): void {
    if (this.#end !== undefined) throw this.#end;
    if (this.#link.congested) throw api.rpcError("too-many-requests");
  }

  #notify(kind: number, target: number, body?: Uint8Array): void {
    if (this.#end === undefined) this.#link.send(kind, 0, target, body);
  }

  /** Sends what is in the writer. */
  #begin(kind: number, waiting: UnaryResponse | undefined, method: object, context: CallerContext): number {
    const call = this.#number(waiting);
    const { token, requireLeader, commonName, takesParts, deadlineMs = 0 } = context;
    const ending = endingOf(context);
    const facts: ContextFacts | undefined =
      token === undefined && commonName === undefined && requireLeader !== true && takesParts !== true
        ? undefined
        : { token, requireLeader, commonName, takesParts };
    this.#link.send(
      ending === undefined ? kind : kind | CAN_BE_CANCELED,
      call,
      (METHODS.get(method) as number) | (this.#flows.positionOf(context.flow) << METHOD_BITS),
      writer.view(),
      facts === undefined ? undefined : JSON.stringify(facts),
      // Clocks of threads begin at different times.
      deadlineMs === 0 ? 0 : Math.max(1, deadlineMs - performance.now()),
    );
    if (waiting !== undefined && (ending !== undefined || context.onWaited !== undefined)) {
      waiting.context = context;
      waiting.done = this.#cancelWith(ending, call);
    }
    return call;
  }

  #open(kind: number, method: AnyMethod, context: CallerContext): OpenStream {
    if (this.#end !== undefined) throw this.#end;
    const number = this.#begin(kind, undefined, method, context);
    const release = this.#cancelWith(endingOf(context), number);
    const type = method.response;
    let closed = false;
    const stream: OpenStream = {
      number,
      congested: false,
      next: (bytesMax = 0) =>
        new Promise((resolve, reject) => {
          if (this.#end !== undefined) throw this.#end;
          stream.congested = false;
          this.#link.send(RequestKind.next, this.#number(new NextMessages(type, resolve, reject)), number, undefined, undefined, bytesMax);
        }),
      close: () => {
        if (closed) return;
        closed = true;
        release();
        this.#notify(RequestKind.close, number);
        this.#streams[number] = undefined;
        this.#release(number);
      },
    };
    this.#streams[number] = stream;
    return stream;
  }

  #number(waiting: Waiting | undefined): number {
    const number = this.#free.pop() ?? this.#waiting.length;
    this.#waiting[number] = waiting;
    return number;
  }

  #release(call: number): void {
    this.#waiting[call] = undefined;
    this.#free.push(call);
  }

  /**
   * Forwards a cancellation. The member still responds, because only it knows whether the call took
   * effect. Returns a function that removes the listener.
   */
  #cancelWith(ending: Ending | undefined, call: number): () => void {
    if (ending === undefined) return nothing;
    const cancel = (): void => this.#notify(RequestKind.cancel, call);
    addAbortListener(ending, cancel);
    return () => removeAbortListener(ending, cancel);
  }
}

function nothing(): void {
  // There is no listener to remove.
}

/** Proxies for the member's services, except the synchronous health service. */
export function linkedServices(channel: Pick<Channel, "unary" | "stream" | "watch">): Omit<Services, "health"> {
  return servicesFrom((method) => {
    const byKind: Readonly<Record<api.MethodKind, unknown>> = {
      unary: channel.unary.bind(channel, method),
      keepalive: channel.unary.bind(channel, method),
      "server-stream": channel.stream.bind(channel, method),
      watch: channel.watch.bind(channel),
    };
    return byKind[api.methodKind(method)];
  });
}
