/** State that the parts of an embedded member share. It outlives the server instances. */

import type { BytePool } from "../../base/async/byte-pool.ts";
import type { Clock } from "../../base/clock.ts";
import type { Disk } from "../../base/disk.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/random.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { ResolvedConfig } from "../../config/config.ts";
import type { TlsIdentity } from "../../net/tls/index.ts";
import type { ServerMetrics } from "../../observability/metrics/index.ts";
import type { Server, ServerDependencies, Services } from "../../server/index.ts";

export interface EmbedContext {
  /** Replaced once, when the ports are bound. */
  config: ResolvedConfig;
  /** Loaded before any port is bound. */
  tls: { readonly client?: TlsIdentity | undefined; readonly peer?: TlsIdentity | undefined };
  /** Loaded with `tls`. */
  tokens: ServerDependencies["tokens"];
  readonly logger: Logger;
  readonly clock: Clock;
  readonly random: Random;
  readonly disk: Disk;
  /** The member has a process or a thread to itself. */
  readonly ownsHeap: boolean;
  readonly pool: BytePool;
  readonly scheduler: Scheduler;
  readonly metrics: ServerMetrics;
  /** They forward to the current server instance. */
  readonly services: Services;
  /** Aborted when the start is canceled or the member is closed. */
  readonly signal: AbortSignal;
  /** The current server instance. Undefined before the first one has started. */
  instance(): Server | undefined;
  /** Like {@link instance}, but throws if there is none. */
  server(): Server;
  /** True if the member is ready, and has neither failed nor begun to close. */
  isServing(): boolean;
  /** True while gRPC clients should use other members. */
  isOutOfService(): boolean;
  /** Why the member has stopped for good. Undefined while it runs or restarts in process. */
  fatalError(): Error | undefined;
}

/** The options that the client and the metrics HTTP servers have in common. */
export function httpBasics({ metrics, clock, logger, config, fatalError }: EmbedContext): {
  metrics: ServerMetrics;
  clock: Clock;
  logger: Logger;
  requestTimeoutMs: number;
  fatalError: () => Error | undefined;
} {
  return { metrics, clock, logger, fatalError, requestTimeoutMs: 5000 + 2 * config.server.electionMs };
}
