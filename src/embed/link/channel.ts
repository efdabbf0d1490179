/** The caller's side of a link: a channel to a member in another thread. */

import { performance } from "node:perf_hooks";
import * as api from "../../api/index.ts";
import { type AnySignal, addAbortListener, removeAbortListener, signalOf } from "../../base/async/abort-listeners.ts";
import type { Carried } from "../../base/async/byte-pool.ts";
import { concatBytes } from "../../base/bytes/bytes.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import { nextTurn } from "../../base/system/next-turn.ts";
import { type Channel, type CallContext as ClientContext, UnavailableError } from "../../client/index.ts";
import { type CallContext as ServiceContext, type Services, servicesFrom, takesWire, type WatchSession } from "../../server/index.ts";
import { type ErrorFacts, errorFrom } from "./errors.ts";
import { CAN_BE_CANCELED, RequestKind, ResponseKind, TAKES_PIECES } from "./frames.ts";
import type { Link } from "./link.ts";
import type { ContextFacts } from "./linked-call.ts";
import { METHOD_BITS, SentFlows } from "./linked-flows.ts";
import { BorrowedHolds } from "./linked-holds.ts";
import { receivedRange } from "./linked-ranges.ts";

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

/** A pending unary call, or a pending read of a stream or of a piece. */
abstract class Waiting<Result> {
  protected readonly resolve: (result: Result) => void;
  readonly reject: (error: unknown) => void;
  /** The frames before the last one. */
  parts: Uint8Array[] | undefined;
  /** The response has arrived. */
  done: (() => void) | undefined;
  context: CallerContext | undefined;
  /** The pool's bytes for a response that is still arriving. */
  borrowed: Carried | undefined;

  constructor(resolve: (result: Result) => void, reject: (error: unknown) => void) {
    this.resolve = resolve;
    this.reject = reject;
  }

  /** `ms` is the frame's field of that name. */
  abstract last(body: Uint8Array, ms: number): void;

  range(_range: api.EncodedRange, _scheduler: Scheduler | undefined): void {
    this.reject(new Error("a call got an unexpected range"));
  }

  abstract over(): void;
}

type AnyWaiting = UnaryResponse | NextMessages | NextPiece;

class UnaryResponse extends Waiting<object> {
  readonly #type: AnyType;

  constructor(type: AnyType, resolve: (response: object) => void, reject: (error: unknown) => void) {
    super(resolve, reject);
    this.#type = type;
  }

  last(body: Uint8Array, waitedMs: number): void {
    if (waitedMs > 0) this.context?.onWaited?.(waitedMs);
    this.resolve(this.#type.decode(this.parts === undefined ? body : concatBytes([...this.parts, body])));
  }

  /** A caller that forwards the key-values gets them undecoded. */
  override range(range: api.EncodedRange, scheduler: Scheduler | undefined): void {
    const { header, more, count } = range;
    if (takesWire(this.context ?? {})) this.resolve(range);
    else {
      const pause = (): Promise<void> => scheduler?.pause(this.context ?? {}) ?? nextTurn();
      decodedKeyValues(range.pieces, pause).then((kvs) => this.resolve({ header, kvs, more, count }), this.reject);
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

/** Resolves with undefined if the stream is over. */
class NextMessages extends Waiting<readonly object[] | undefined> {
  readonly #type: AnyType;

  constructor(type: AnyType, resolve: (messages: readonly object[] | undefined) => void, reject: (error: unknown) => void) {
    super(resolve, reject);
    this.#type = type;
  }

  last(body: Uint8Array, bytesAfter: number): void {
    const messages = [...(this.parts ?? []), body].map((bytes) => this.#type.decode(bytes));
    if (bytesAfter > 0) (messages[0] as api.WatchResponsePart).bytesAfter = bytesAfter;
    this.resolve(messages);
  }

  override range(rangeResponse: api.EncodedRange): void {
    this.resolve([api.RangeStreamResponse.create({ rangeResponse })]);
  }

  over(): void {
    this.resolve(undefined);
  }
}

class NextPiece extends Waiting<Uint8Array | undefined> {
  last(body: Uint8Array): void {
    this.resolve(body);
  }

  over(): void {
    this.resolve(undefined);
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
  readonly #waiting: (AnyWaiting | undefined)[] = [];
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
        waiting.parts ??= [];
        waiting.parts.push(body);
        return;
      }
      this.#release(call);
      waiting.done?.();
      if (waiting.borrowed !== undefined && waiting.context?.carry !== undefined) waiting.context.carry(waiting.borrowed);
      else waiting.borrowed?.release();
      if (kind === ResponseKind.last) waiting.last(body, ms);
      else if (kind === ResponseKind.range)
        waiting.range(receivedRange(waiting.parts ?? [], body, ms, extra, this.#piece), this.#scheduler);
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

  readonly #piece = (hold: number): Promise<Uint8Array | undefined> =>
    new Promise((resolve, reject) => {
      if (this.#end !== undefined) throw this.#end;
      this.#link.send(RequestKind.piece, this.#number(new NextPiece(resolve, reject)), hold);
    });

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
    const { token, requireLeader, commonName, deadlineMs = 0 } = context;
    const signal = signalOf(context);
    const facts: ContextFacts | undefined =
      token === undefined && commonName === undefined && requireLeader !== true ? undefined : { token, requireLeader, commonName };
    this.#link.send(
      kind | (signal === undefined ? 0 : CAN_BE_CANCELED) | (context.form === "pieces" ? TAKES_PIECES : 0),
      call,
      (METHODS.get(method) as number) | (this.#flows.positionOf(context.flow) << METHOD_BITS),
      writer.view(),
      facts === undefined ? undefined : JSON.stringify(facts),
      // Clocks of threads begin at different times.
      deadlineMs === 0 ? 0 : Math.max(1, deadlineMs - performance.now()),
    );
    if (waiting !== undefined && (signal !== undefined || context.onWaited !== undefined)) {
      waiting.context = context;
      waiting.done = this.#cancelWith(signal, call);
    }
    return call;
  }

  #open(kind: number, method: AnyMethod, context: CallerContext): OpenStream {
    if (this.#end !== undefined) throw this.#end;
    const number = this.#begin(kind, undefined, method, context);
    const release = this.#cancelWith(signalOf(context), number);
    const type = method.response;
    let closed = false;
    const stream: OpenStream = {
      number,
      congested: false,
      next: (bytesMax = 0) =>
        new Promise((resolve, reject) => {
          if (this.#end !== undefined) throw this.#end;
          stream.congested = false;
          const waiting = new NextMessages(type, resolve, reject);
          waiting.context = context;
          this.#link.send(RequestKind.next, this.#number(waiting), number, undefined, undefined, bytesMax);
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

  #number(waiting: AnyWaiting | undefined): number {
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
  #cancelWith(signal: AnySignal | undefined, call: number): () => void {
    if (signal === undefined) return nothing;
    const cancel = (): void => this.#notify(RequestKind.cancel, call);
    addAbortListener(signal, cancel);
    return () => removeAbortListener(signal, cancel);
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
