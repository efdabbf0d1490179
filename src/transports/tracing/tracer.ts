/**
 * Distributed tracing. Each client call gets a span, with a child span for its operation. Sampling
 * is decided when a call starts, so an unsampled call costs only a header check. Spans wait in a
 * bounded queue and are exported in batches.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { GrpcCode } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { type Random, seededRandom } from "../../base/random.ts";
import { Exporter } from "./exporter.ts";
import { operationOf } from "./operations.ts";
import { encodeExport } from "./otlp.ts";
import {
  type Attributes,
  type CallOrigin,
  type FinishedSpan,
  remoteContext,
  SAMPLED,
  type ServerAddress,
  type SpanContext,
  SpanKind,
} from "./span.ts";

/** The defaults of OpenTelemetry's libraries. */
const QUEUE_MAX = 2048;
const BATCH_MAX = 512;
const BATCH_MS = 5000;
const EXPORT_MS = 10_000;
/** How long a member that stops waits for the collector. */
const CLOSE_MS = 2000;
/**
 * How far two consecutive readings of the wall and monotonic clocks may differ without a clock
 * change, in ms.
 */
const EPOCH_TOLERANCE_MS = 5;

const RATE_MAX = 1_000_000;
/**
 * Traces are sampled by the upper 63 of the lower 64 bits of their id, so that all services choose
 * the same ones.
 */
const CHOICES = 2 ** 63;

export interface TracerOptions {
  /** Of the collector: `host:port`. */
  readonly address: string;
  readonly serviceName: string;
  /** "" when there is none. */
  readonly instanceId: string;
  /**
   * Samples per million, for traces that start here. A caller's trace is continued if it is
   * sampled.
   */
  readonly samplingRate: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export class Tracer {
  readonly #options: TracerOptions;
  readonly #resource: Attributes;
  /** Ids are not secret, so they come from a PRNG that is seeded once. */
  readonly #ids: Random;
  readonly #exporter: Exporter;
  readonly #choicesBelow: bigint;
  #queue: FinishedSpan[] = [];
  #dropped = 0;
  #epochMs: number;
  #timer: Timer | undefined;
  #exporting: Promise<void> | undefined;
  /** The last export failed. Used to log the failure only once. */
  #failing = false;
  #closed = false;

  constructor(options: TracerOptions) {
    const { serviceName, instanceId, samplingRate, address, clock } = options;
    this.#options = options;
    this.#resource = { ...(instanceId === "" ? {} : { "service.instance.id": instanceId }), "service.name": serviceName };
    this.#ids = seededRandom(options.random.bits64());
    this.#exporter = new Exporter(address, clock);
    this.#choicesBelow = BigInt(Math.floor((samplingRate / RATE_MAX) * CHOICES));
    this.#epochMs = clock.wallMs() - clock.monotonicMs();
  }

  /**
   * Starts a span for a call to `path` (`/package.Service/Method`). Returns undefined if the call
   * is not sampled.
   */
  begin(path: string, { traceparent, tracestate, server }: CallOrigin): CallSpan | undefined {
    if (this.#closed) return undefined;
    const { clock } = this.#options;
    const random = this.#ids;
    const parent = remoteContext(traceparent, tracestate);
    if (parent !== undefined) {
      if ((parent.flags & SAMPLED) === 0) return undefined;
      return new CallSpan(this, path, server, { ...parent, spanId: random.bits64() }, parent.spanId, clock.monotonicMs());
    }
    if (this.#choicesBelow === 0n) return undefined;
    const traceLow = random.bits64();
    if (traceLow >> 1n >= this.#choicesBelow) return undefined;
    const context = { traceHigh: random.bits64(), traceLow, spanId: random.bits64(), flags: SAMPLED, state: "" };
    return new CallSpan(this, path, server, context, undefined, clock.monotonicMs());
  }

  nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  newSpanId(): bigint {
    return this.#ids.bits64();
  }

  /** Queues a finished span, or drops it if the queue is full. */
  finished(span: FinishedSpan): void {
    if (this.#queue.length >= QUEUE_MAX) {
      this.#dropped += 1;
      return;
    }
    this.#queue.push(span);
    this.#schedule();
  }

  /** Exports the queued spans for a short time and drops the rest. Idempotent. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#timer?.cancel();
    const cut = this.#options.clock.timer(CLOSE_MS, () => {
      this.#queue = [];
      this.#exporter.close();
    });
    await this.#exporting;
    while (this.#queue.length > 0) await this.#sendBatch();
    cut.cancel();
    this.#exporter.close();
  }

  /**
   * Exports a full batch immediately and a partial one after a delay. Only one export runs at a
   * time.
   */
  #schedule(): void {
    if (this.#closed || this.#exporting !== undefined || this.#queue.length === 0) return;
    if (this.#queue.length >= BATCH_MAX) this.#export();
    else this.#timer ??= this.#options.clock.timer(BATCH_MS, () => this.#export());
  }

  #export(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#exporting = this.#sendBatch().finally(() => {
      this.#exporting = undefined;
      this.#schedule();
    });
  }

  async #sendBatch(): Promise<void> {
    const { clock, logger, address } = this.#options;
    const batch = this.#queue.splice(0, BATCH_MAX);
    const epochMs = clock.wallMs() - clock.monotonicMs();
    if (Math.abs(epochMs - this.#epochMs) > EPOCH_TOLERANCE_MS) this.#epochMs = epochMs;
    try {
      await this.#exporter.send(encodeExport(this.#resource, batch, this.#epochMs), EXPORT_MS);
      if (this.#failing) logger.info({ address, dropped: this.#dropped }, "trace export has resumed");
      this.#failing = false;
      this.#dropped = 0;
    } catch (error) {
      this.#dropped += batch.length;
      if (!this.#failing)
        logger.warn(
          { address, error: Error.isError(error) ? error.message : String(error) },
          "failed to export traces; spans are dropped until an export succeeds",
        );
      this.#failing = true;
    }
  }
}

/** Codes that are the server's fault, as OpenTelemetry counts them for servers. */
const FAULTS: ReadonlySet<number> = new Set([
  GrpcCode.Unknown,
  GrpcCode.DeadlineExceeded,
  GrpcCode.Unimplemented,
  GrpcCode.Internal,
  GrpcCode.Unavailable,
  GrpcCode.DataLoss,
]);

/** `DeadlineExceeded` is `DEADLINE_EXCEEDED`. */
const STATUS_NAMES: ReadonlyMap<number, string> = new Map([
  ...Object.entries(GrpcCode).map(([name, code]) => [code, name.replace(/(?<=[a-z])(?=[A-Z])/g, "_").toUpperCase()] as const),
  [GrpcCode.Canceled, "CANCELLED"],
]);

/** A call that is sampled. */
export class CallSpan {
  readonly #tracer: Tracer;
  readonly #path: string;
  readonly #server: ServerAddress | undefined;
  readonly #context: SpanContext;
  readonly #parentId: bigint | undefined;
  readonly #startMs: number;
  #calledMs = 0;
  #request: object | undefined;

  constructor(
    tracer: Tracer,
    path: string,
    server: ServerAddress | undefined,
    context: SpanContext,
    parentId: bigint | undefined,
    startMs: number,
  ) {
    this.#tracer = tracer;
    this.#path = path;
    this.#server = server;
    this.#context = context;
    this.#parentId = parentId;
    this.#startMs = startMs;
  }

  /** Records that the service was called with `request`. */
  called(request: object): void {
    this.#calledMs = this.#tracer.nowMs();
    this.#request = request;
  }

  /** Ends the span. Call it once. */
  end(code: number, message: string): void {
    const endMs = this.#tracer.nowMs();
    // An invalid request is rejected before its operation starts.
    const request = code === GrpcCode.InvalidArgument ? undefined : this.#request;
    const operation = request === undefined ? undefined : operationOf(this.#path, request);
    if (operation !== undefined) {
      this.#tracer.finished({
        ...operation,
        context: { ...this.#context, spanId: this.#tracer.newSpanId() },
        parentId: this.#context.spanId,
        kind: SpanKind.internal,
        startMs: this.#calledMs,
        endMs,
        error: undefined,
      });
    }
    const name = this.#path.slice(1);
    this.#tracer.finished({
      context: this.#context,
      parentId: this.#parentId,
      name,
      kind: SpanKind.server,
      startMs: this.#startMs,
      endMs,
      attributes: {
        "rpc.method": name,
        "rpc.system.name": "grpc",
        ...(this.#server === undefined ? {} : { "server.address": this.#server.address, "server.port": this.#server.port }),
        "rpc.response.status_code": STATUS_NAMES.get(code) ?? `CODE(${code})`,
      },
      error: FAULTS.has(code) ? message : undefined,
    });
  }
}
