/** Serves `--listen-metrics-urls`: the metrics and the health endpoints. */

import type { Services } from "../../server/index.ts";
import { buildMetricsApp, ClientPort, ConnectionLimit, type HttpApp, http2Handler } from "../../transports/index.ts";
import { type EmbedContext, httpBasics } from "../instance/context.ts";
import { switchingHealth } from "../instance/switching-services.ts";
import { startHealth } from "../instance/take-over.ts";
import { addressOf, handOver, portTls } from "./client-ports.ts";

/**
 * Metrics connections have their own limit, so that monitoring works when client connections are
 * exhausted.
 */
const METRICS_CONNECTIONS_MAX = 32;
const STARTING = "the member is starting";

export class MetricsListeners {
  readonly #context: EmbedContext;
  readonly #ports: ClientPort[] = [];
  #http: HttpApp | undefined;
  /** Why the store is not open yet: a takeover, or a full disk. Health checks report it. */
  startStatus: string | undefined;
  #waitReason = STARTING;
  #serving: Promise<void> | undefined;

  constructor(context: EmbedContext) {
    this.#context = context;
  }

  /** Idempotent: a takeover binds them early. */
  async bind(): Promise<void> {
    const { clock, logger } = this.#context;
    const { listen } = this.#context.config;
    if (this.#ports.length > 0) return;
    const forOperators = new ConnectionLimit(METRICS_CONNECTIONS_MAX);
    for (const url of listen.metrics) {
      const port = new ClientPort({
        clock,
        address: addressOf(url, listen),
        connections: forOperators,
        http: (socket) => handOver(socket, {}, this.#http),
        http2: http2Handler({ http: () => this.#http, grpc: undefined }),
        tls: url.secure ? portTls(this.#context.tls.client, logger) : undefined,
        onError: (error) => logger.warn({ error: error.message }, "metrics listener failed"),
      });
      this.#ports.push(port);
      await port.listen();
    }
  }

  /** Idempotent. */
  async serve(): Promise<void> {
    if (this.#ports.length === 0) return;
    this.#serving ??= this.#serve();
    await this.#serving;
  }

  /** Health checks fail with `reason` until the first instance has started. */
  reportWait(reason: string | undefined): void {
    this.#waitReason = reason ?? STARTING;
    // The start calls `serve` too, and gets the same error.
    this.serve().catch(() => undefined);
  }

  async #serve(): Promise<void> {
    this.#http = await buildMetricsApp({ ...httpBasics(this.#context), health: switchingHealth(() => this.#health()) });
    for (const port of this.#ports) port.serve();
  }

  #health(): Services["health"] {
    if (this.startStatus !== undefined) return startHealth(this.startStatus, { isAlive: true });
    if (this.#context.instance() !== undefined) return this.#context.services.health;
    // A passing /livez would end a startup probe. It fails again while a new member receives its
    // snapshot, and the liveness probe would then kill the member.
    return startHealth(this.#waitReason, { isAlive: false });
  }

  /** Stops accepting connections. Each promise resolves when a port's last connection has ended. */
  closePorts(): Promise<void>[] {
    return this.#ports.map((port) => port.close());
  }

  closeConnections(): Promise<void> | undefined {
    return this.#http?.close({ graceMs: 0 });
  }
}
