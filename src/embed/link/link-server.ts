/** The member's side of a link: its services for the calls of a `ThreadChannel`. */

import { performance } from "node:perf_hooks";
import * as api from "../../api/index.ts";
import { rpcError } from "../../api/index.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { CallContext, Services, WatchSession } from "../../server/index.ts";
import { factsOf } from "./errors.ts";
import { CAN_BE_CANCELED, RequestKind, ResponseKind, TAKES_PIECES } from "./frames.ts";
import type { Link } from "./link.ts";
import { CancelableCall, type ContextFacts, CrossedCall } from "./linked-call.ts";
import { METHOD_BITS, ReceivedFlows } from "./linked-flows.ts";
import { LentHolds } from "./linked-holds.ts";
import { restFacts } from "./linked-ranges.ts";

type AnyMethod = api.MethodDescriptor<object, object>;
type Call = (request: object, context: CallContext) => unknown;

/** What a stream gives next: messages, or undefined at its end. */
interface OpenStream {
  readonly type: api.MessageType<object>;
  readonly context: CrossedCall;
  /** `bytesMax` 0: as the stream has it. */
  next(bytesMax: number): Promise<readonly object[] | undefined>;
  /** True while no further message should be sent. */
  send(body: Uint8Array): boolean;
  close(): void;
}

/** Every response is written here first. */
const writer = new api.Writer();

export class LinkServer {
  readonly #link: Link;
  readonly #calls: readonly Call[];
  readonly #services: Services;
  readonly #lent: LentHolds;
  readonly #flows: ReceivedFlows;
  readonly #scheduler: Scheduler;
  readonly #streams = new Map<number, OpenStream>();
  /** The large responses that are being encoded or sent. */
  readonly #inPieces = new Set<Promise<void>>();
  /** By the number of the call. */
  readonly #cancelable: (CancelableCall | undefined)[] = [];

  constructor(services: Services, link: Link, scheduler: Scheduler) {
    this.#scheduler = scheduler;
    this.#flows = new ReceivedFlows(link);
    this.#services = services;
    this.#link = link;
    this.#lent = new LentHolds(link);
    const calls = new Map<object, Call>();
    for (const [service, methods] of Object.entries(api.SERVICE_METHODS)) {
      const functions = services[service as keyof typeof api.SERVICE_METHODS] as unknown as Readonly<Record<string, Call>>;
      for (const [name, method] of Object.entries(methods)) calls.set(method, (functions[name] as Call).bind(functions));
    }
    this.#calls = api.ALL_METHODS.map((method) => calls.get(method) as Call);
  }

  /** Resolves when the large responses that have begun are in the link's queue. */
  async responded(): Promise<void> {
    await Promise.all(this.#inPieces);
  }

  /** The caller has gone, or has closed the member. */
  close(): void {
    for (const call of this.#cancelable) call?.lightSignal.abort(rpcError("canceled"));
    for (const stream of this.#streams.values()) stream.close();
    this.#streams.clear();
    this.#lent.close();
  }

  onFrame(kind: number, call: number, target: number, body: Uint8Array, extra: string | undefined, ms: number): void {
    const plainKind = kind & ~(CAN_BE_CANCELED | TAKES_PIECES);
    switch (plainKind) {
      case RequestKind.unary:
        this.#unary(call, methodOf(target), body, this.#context(kind, call, target, extra, ms));
        return;
      case RequestKind.cancel:
        this.#cancelable[target]?.lightSignal.abort(rpcError("canceled"));
        return;
      case RequestKind.openStream:
      case RequestKind.openWatch:
        this.#streams.set(call, this.#open(plainKind, methodOf(target), body, this.#context(kind, call, target, extra, ms)));
        return;
      case RequestKind.next:
        void this.#next(call, this.#streams.get(target), ms);
        return;
      case RequestKind.send:
        if (this.#streams.get(target)?.send(body) === true) this.#link.send(ResponseKind.congested, target, 0);
        return;
      case RequestKind.close:
        this.#streams.get(target)?.close();
        this.#streams.delete(target);
        this.#cancelable[target] = undefined;
        return;
      case RequestKind.hold:
        this.#lent.onFrame(target, ms);
        return;
      case RequestKind.piece:
        (this.#lent.get(target)?.sendPiece ?? (() => this.#fail(call, rpcError("canceled"))))(call);
        return;
      case RequestKind.flow:
        this.#flows.onFlow(target, extra as string);
        return;
      default:
        throw new Error(`unknown frame kind ${kind}`);
    }
  }

  #context(kind: number, call: number, target: number, extra: string | undefined, leftMs: number): CrossedCall {
    const flow = this.#flows.at(target >>> METHOD_BITS);
    const facts = extra === undefined ? undefined : (JSON.parse(extra) as ContextFacts);
    const deadlineMs = leftMs === 0 ? 0 : performance.now() + leftMs;
    const context = new ((kind & CAN_BE_CANCELED) === 0 ? CrossedCall : CancelableCall)(facts, deadlineMs, flow);
    if ((kind & TAKES_PIECES) !== 0) context.form = "pieces";
    if (context instanceof CancelableCall) this.#cancelable[call] = context;
    return context;
  }

  #unary(call: number, number: number, body: Uint8Array, context: CrossedCall): void {
    const method = api.ALL_METHODS[number] as AnyMethod;
    try {
      const pending = (this.#calls[number] as Call)(method.request.decode(body), context) as Promise<object>;
      pending.then(
        (response) => this.#respond(call, method.response, response, context),
        (error: unknown) => this.#fail(call, error, context),
      );
    } catch (error) {
      this.#fail(call, error);
    }
  }

  #respond(call: number, type: api.MessageType<object>, response: object, context: CrossedCall): void {
    const range = response instanceof api.EncodedRange ? response : undefined;
    const hold = this.#lend(call, context, range?.rest);
    if (range !== undefined) this.#track(this.#respondWithRange(call, range, hold));
    else if (api.isSlowToEncode(type, response)) {
      // A caller in this process must learn that its write was applied, even after a cancellation.
      const pause = (): Promise<void> => (context.flow === undefined ? this.#scheduler.nextSlice(context) : this.#scheduler.pause(context));
      const sent: Promise<void> = api.encodePieces(type, response, pause).then(
        ({ pieces }) => this.#respondInPieces(call, pieces),
        (error: unknown) => this.#fail(call, error),
      );
      this.#track(sent);
    } else {
      this.#cancelable[call] = undefined;
      this.#send(ResponseKind.last, call, type, response, context.waitedMs);
    }
  }

  #track(sent: Promise<void>): void {
    this.#inPieces.add(sent);
    void sent.finally(() => this.#inPieces.delete(sent));
  }

  /** From here on, the end of the link releases the response's bytes. Returns their number. */
  #lend(call: number, context: CrossedCall, rest: api.RangeRest | undefined): number {
    const hold = context.takeCarried();
    if (hold === undefined) return 0;
    const sendPiece = rest && ((pieceCall: number): void => void this.#sendPiece(pieceCall, rest, context));
    return this.#lent.lend(call, { hold, onEncoded: context.flow && this.#scheduler.lend(context), sendPiece });
  }

  async #respondWithRange(call: number, range: api.EncodedRange, hold: number): Promise<void> {
    await this.#respondInPieces(call, range.lentPieces, ResponseKind.range, restFacts(range, hold), range.length);
    range.release();
  }

  /** Applies backpressure if the caller does not read. */
  async #respondInPieces(
    call: number,
    pieces: readonly Uint8Array[],
    kind: number = ResponseKind.last,
    extra?: string,
    ms?: number,
  ): Promise<void> {
    const last = pieces.length - 1;
    for (let i = 0; i < last; i += 1) {
      if (this.#link.congested) await this.#link.sent();
      this.#link.send(ResponseKind.part, call, 0, pieces[i]);
    }
    this.#cancelable[call] = undefined;
    this.#link.send(kind, call, 0, pieces[last], extra, ms);
  }

  async #sendPiece(call: number, rest: api.RangeRest, context: CrossedCall): Promise<void> {
    try {
      const piece = await rest.next();
      this.#link.send(piece === undefined ? ResponseKind.over : ResponseKind.last, call, 0, piece);
    } catch (error) {
      this.#fail(call, error);
      return;
    }
    // No new scan starts while the link is the bottleneck, so the responses of others can pass.
    const onSent = this.#scheduler.lend(context);
    await this.#link.sent();
    onSent();
  }

  async #next(call: number, stream: OpenStream | undefined, bytesMax: number): Promise<void> {
    try {
      const messages = await stream?.next(bytesMax);
      if (stream === undefined || messages === undefined) {
        this.#link.send(ResponseKind.over, call, 0);
        return;
      }
      const range = messages.length === 1 ? api.encodedRangeIn(messages[0] as object) : undefined;
      if (range !== undefined) return await this.#respondWithRange(call, range, this.#lend(call, stream.context, range.rest));
      stream.context.takeCarried()?.release();
      if (!this.#scheduler.hasTime()) await this.#scheduler.nextSlice(stream.context);
      for (const [i, message] of messages.entries()) {
        this.#send(i === messages.length - 1 ? ResponseKind.last : ResponseKind.part, call, stream.type, message, api.bytesAfter(message));
      }
    } catch (error) {
      this.#fail(call, error, stream?.context);
    }
  }

  #send(kind: number, call: number, type: api.MessageType<object>, message: object, waitedMs?: number): void {
    writer.reset();
    type.encodeTo(writer, message);
    this.#link.send(kind, call, 0, writer.view(), undefined, waitedMs);
  }

  #fail(call: number, error: unknown, context?: CrossedCall): void {
    context?.takeCarried()?.release();
    this.#cancelable[call] = undefined;
    this.#link.send(ResponseKind.failed, call, 0, undefined, JSON.stringify(factsOf(error)));
  }

  #open(kind: number, number: number, body: Uint8Array, context: CrossedCall): OpenStream {
    const method = api.ALL_METHODS[number] as AnyMethod;
    try {
      if (kind === RequestKind.openWatch) return watchStream(this.#services.watch.watch(context), context);
      const responses = (this.#calls[number] as Call)(method.request.decode(body), context) as AsyncIterable<object>;
      return serverStream(method.response, responses[Symbol.asyncIterator](), context);
    } catch (error) {
      // The first `next` reports the rejection.
      return { type: method.response, context, next: () => Promise.reject(error), send: () => false, close: () => undefined };
    }
  }
}

function methodOf(target: number): number {
  return target & ((1 << METHOD_BITS) - 1);
}

function watchStream(session: WatchSession, context: CrossedCall): OpenStream {
  return {
    context,
    type: api.WatchResponse as unknown as api.MessageType<object>,
    next: (bytesMax) => (bytesMax === 0 ? session.next() : session.next(bytesMax)),
    send: (body) => {
      session.send(api.WatchRequest.decode(body));
      return session.congested === true;
    },
    close: () => session.close(),
  };
}

function serverStream(type: api.MessageType<object>, responses: AsyncIterator<object>, context: CrossedCall): OpenStream {
  return {
    type,
    context,
    next: async () => {
      const { done, value } = await responses.next();
      return done === true ? undefined : [value as object];
    },
    send: () => false,
    close: () => void responses.return?.().catch(() => undefined),
  };
}
