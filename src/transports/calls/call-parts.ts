/** The dependencies shared by all calls of one transport. */
import { BytePool } from "../../base/async/byte-pool.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import { systemScheduler } from "../../base/system/scheduler.ts";
import type { ServerMetrics } from "../../observability/metrics/metrics.ts";
import type { CallServices } from "../../server/calls/services.contract.ts";
import type { Tracer } from "../tracing/tracer.ts";
import { DeadlineWheel } from "./deadline-wheel.ts";
import type { SpareSlots } from "./ordered-responses.ts";
import type { RequestLog } from "./request-log.ts";

export interface CallPartsOptions {
  readonly services: CallServices;
  readonly metrics: ServerMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Undefined: calls are not traced. */
  readonly tracer: Tracer | undefined;
  /** Undefined: requests are not logged. */
  readonly requestLog?: RequestLog | undefined;
  /** Large requests wait for space in it. Default: they never wait. */
  readonly pool?: BytePool | undefined;
  /** The one of this event loop. Default: one of its own. */
  readonly scheduler?: Scheduler | undefined;
  /** Called on an unexpected error. The instance can no longer be trusted. */
  readonly onBug: (error: unknown) => void;
}

export class CallParts {
  readonly services: CallServices;
  readonly metrics: ServerMetrics;
  readonly clock: Clock;
  readonly tracer: Tracer | undefined;
  readonly requestLog: RequestLog | undefined;
  readonly deadlines: DeadlineWheel;
  readonly pool: BytePool;
  readonly scheduler: Scheduler;
  /**
   * Keep-alives that clear a checkpoint wait for a commit, which a client with many leases must
   * share among them. This is most of what a follower forwards at a time.
   */
  readonly spareKeepAlives: SpareSlots = { free: 512 };
  readonly #logger: Logger;
  readonly #onBug: (error: unknown) => void;

  constructor(options: CallPartsOptions) {
    this.services = options.services;
    this.metrics = options.metrics;
    this.clock = options.clock;
    this.tracer = options.tracer;
    this.requestLog = options.requestLog;
    this.deadlines = new DeadlineWheel(options.clock);
    this.pool = options.pool ?? new BytePool(options.clock);
    this.scheduler = options.scheduler ?? systemScheduler(options.clock);
    this.#logger = options.logger;
    this.#onBug = options.onBug;
  }

  /**
   * Converts `error` to what the client may see. Anything but an EtcdError is a bug: it is
   * reported, and its message is not sent to the client.
   */
  asEtcdError(error: unknown): EtcdError {
    if (EtcdError.is(error)) return error;
    this.#logger.error({ error: String(error), stack: Error.isError(error) ? error.stack : undefined }, "unexpected error in a call");
    this.#onBug(error);
    return new EtcdError("internal", GrpcCode.Internal, "internal error", { cause: error });
  }

  /** Call this after the last call has ended. */
  close(): void {
    this.deadlines.close();
  }
}
