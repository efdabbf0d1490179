/**
 * The lifecycle of a streaming call on any transport (gRPC, chunked HTTP, WebSocket): open,
 * half-closed by the client, paused, over. Both directions have backpressure. Requests are
 * processed one by one, and responses are sent only as fast as the client reads them.
 */
import { hasLongReads, type LeaseKeepAliveRequest, rpcError, type WatchRequest } from "../../api/index.ts";
import type { Carried } from "../../base/async/byte-pool.ts";
import { type EtcdError, GrpcCode } from "../../base/errors.ts";
import type { ResponseForm, WatchSession } from "../../server/calls/services.contract.ts";
import type { CallSpan } from "../tracing/tracer.ts";
import type { CallParts } from "./call-parts.ts";
import type { Method } from "./methods.ts";
import { OrderedResponses } from "./ordered-responses.ts";
import { type Caller, RunningCall } from "./running-call.ts";

/** The approximate number of bytes taken from a watch at a time. */
const WATCH_BATCH_BYTES = 256 * 1024;
/** The number of pending keep-alives at which a stream stops reading. */
const KEEPALIVES_MAX = 64;

/**
 * The transport of a streaming call. It reads requests and passes them to the call, and pauses
 * while the call is {@link StreamingCall.full}.
 */
export interface StreamCarrier {
  /** True if it can send the `EncodedRange` of a RangeStreamResponse, with its rest. */
  readonly takesPieces?: boolean;
  /**
   * Sends responses in order, and waits if the client is slow. Returns false if the client is gone.
   * The parts of a watch response, which come one per call, are sent as one message.
   */
  send(responses: readonly object[]): Promise<boolean>;
  /** Resumes reading if it was paused because the call was full. */
  readOn(): void;
  /** Ends the call, successfully or with `reason`, which is sent to the client. */
  finish(reason: EtcdError | undefined): void;
  /** Like {@link finish}, for an expired deadline. */
  expire(reason: EtcdError): void;
  /** Ends the call, and drops what has not been sent. */
  abort(): void;
  /** Releases the call's resources. Called before the final status is sent. */
  release(): void;
}

export abstract class StreamingCall extends RunningCall {
  protected readonly carrier: StreamCarrier;
  /** The pool's bytes for the response that is being sent. */
  outgoing: Carried | undefined;

  constructor(parts: CallParts, method: Method, caller: Caller, span: CallSpan | undefined, carrier: StreamCarrier) {
    super(parts, method, caller, span);
    this.carrier = carrier;
  }

  /** Starts the work that does not need a request. */
  start(): void {
    if (this.over) return;
    try {
      this.begin(true);
      this.opened();
    } catch (error) {
      this.fail(error);
    }
  }

  /**
   * True while no more requests should be read. {@link StreamCarrier.readOn} signals the change.
   */
  abstract readonly full: boolean;
  /** Handles one request. An exception ends the call. */
  abstract request(message: object): void;
  /** The client has half-closed the stream, so no more requests follow. */
  abstract inputEnded(): void;
  protected abstract opened(): void;

  override get isLongRead(): boolean {
    return hasLongReads(this.method.descriptor);
  }

  /** The member is stopping. Ends the call, unless it ends by itself. */
  closing(): void {
    if (!this.isLongRead) this.fail(rpcError("server-stopped"));
  }

  /** False if the call is over. */
  protected async send(responses: readonly object[]): Promise<boolean> {
    if (this.over || !(await this.carrier.send(responses)) || this.over) return false;
    if (!this.full) this.carrier.readOn();
    return true;
  }

  protected abort(): void {
    this.carrier.abort();
    this.gone();
  }

  protected succeeded(): void {
    if (this.end(GrpcCode.OK, undefined)) this.carrier.finish(undefined);
  }

  protected override sendError(reason: EtcdError): void {
    this.carrier.finish(reason);
  }

  protected override sendExpired(reason: EtcdError): void {
    this.carrier.expire(reason);
  }

  protected override release(): void {
    this.carrier.release();
  }
}

/**
 * A watch stream. It continues until the client disconnects, even after the client half-closes it.
 */
class WatchCall extends StreamingCall {
  private session: WatchSession | undefined;

  override get form(): ResponseForm {
    return "pieces";
  }

  get full(): boolean {
    return this.session?.congested === true;
  }

  override request(message: object): void {
    this.session?.send(message as WatchRequest);
  }

  override inputEnded(): void {
    // The watchers stay active.
  }

  protected override opened(): void {
    this.session = this.parts.services.watch.watch(this);
    void this.pump(this.session);
  }

  protected override release(): void {
    super.release();
    this.session?.close();
  }

  private async pump(session: WatchSession): Promise<void> {
    const { clock, metrics, scheduler } = this.parts;
    try {
      for (;;) {
        const responses = await session.next(WATCH_BATCH_BYTES);
        if (responses === undefined) break;
        // One write can wake thousands of streams. Their next events are batched during the wait.
        if (!scheduler.hasTime()) await scheduler.nextSlice(this);
        const startMs = clock.monotonicMs();
        const mark = scheduler.mark(startMs);
        const sending = this.send(responses);
        scheduler.chargeSince(this.flow, mark);
        if (!(await sending)) return;
        metrics.watchSent(responses, clock.monotonicMs() - startMs);
      }
      this.succeeded();
    } catch (error) {
      this.fail(error);
    }
  }
}

/**
 * A lease keep-alive stream. It responds in request order, and ends when the client has half-closed
 * it and all responses are sent.
 */
class KeepAliveCall extends StreamingCall {
  private readonly responses = new OrderedResponses<object>(
    (response) => this.send([response]),
    (error) => {
      if (error !== undefined) this.fail(error);
      else if (this.noMore) this.succeeded();
    },
    this.parts.spareKeepAlives,
  );
  private noMore = false;

  get full(): boolean {
    return this.responses.size >= KEEPALIVES_MAX;
  }

  override request(message: object): void {
    if (!this.over) this.responses.add(() => this.method.unary(message as LeaseKeepAliveRequest, this));
  }

  override inputEnded(): void {
    this.noMore = true;
    this.responses.run();
  }

  protected override opened(): void {
    // The first request starts the work.
  }

  protected override release(): void {
    super.release();
    this.responses.clear();
  }
}

/** One request, many responses. */
class ServerStreamCall extends StreamingCall {
  readonly full = false;

  override get form(): ResponseForm {
    return this.carrier.takesPieces === true ? "pieces" : "lazy";
  }

  /** Handles the only request. */
  override request(message: object): void {
    void this.pump(this.method.serverStream(message, this));
  }

  override inputEnded(): void {
    // No further request was expected.
  }

  protected override opened(): void {
    // Waits for the request.
  }

  private async pump(responses: AsyncIterable<object>): Promise<void> {
    try {
      for await (const response of responses) {
        const carried = this.takeCarried();
        this.outgoing = carried;
        carried?.awaitClient(() => this.abort());
        const isSent = await this.send([response]).finally(() => carried?.release());
        if (!isSent) return;
      }
      this.succeeded();
    } catch (error) {
      this.fail(error);
    }
  }
}

/** Creates the call for a streaming method. Start it with {@link StreamingCall.start}. */
export function streamingCall(
  parts: CallParts,
  method: Method,
  caller: Caller,
  span: CallSpan | undefined,
  carrier: StreamCarrier,
): StreamingCall {
  const Kind = method.kind === "watch" ? WatchCall : method.kind === "keepalive" ? KeepAliveCall : ServerStreamCall;
  return new Kind(parts, method, caller, span, carrier);
}
