/** Serves `--listen-metrics-urls`: the metrics and the health endpoints. */

import { SERVER_VERSION } from "../../api/versions.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Services } from "../../server/index.ts";
import { buildMetricsApp, ClientPort, EvictingConnectionLimit, type HttpApp, http2Handler } from "../../transports/index.ts";
import { type EmbedContext, httpBasics } from "../instance/context.ts";
import { rejectingServices, switchingHealth } from "../instance/switching-services.ts";
import { addressOf, dispatch, portTls } from "./client-ports.ts";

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
  #startStatus = STARTING;

  constructor(context: EmbedContext) {
    this.#context = context;
  }

  /**
   * Binds the ports and serves them immediately, so that `/livez` passes however long the start
   * takes. Idempotent: a takeover opens them early.
   */
  async open(): Promise<void> {
    const { clock, logger } = this.#context;
    const { listen } = this.#context.config;
    if (this.#http !== undefined || listen.metrics.length === 0) return;
    this.#http = await buildMetricsApp({ ...httpBasics(this.#context), health: switchingHealth(() => this.#health()) });
    const forOperators = new EvictingConnectionLimit(METRICS_CONNECTIONS_MAX, clock);
    for (const url of listen.metrics) {
      const port = new ClientPort({
        clock,
        address: addressOf(url, listen),
        connections: forOperators,
        http: (socket) => dispatch(socket, {}, this.#http),
        http2: http2Handler({ http: () => this.#http, grpc: undefined }),
        tls: url.secure ? portTls(this.#context.tls.client, logger) : undefined,
        onError: (error) => logger.warn({ error: error.message }, "metrics listener failed"),
      });
      this.#ports.push(port);
      await port.listen();
      port.serve();
    }
  }

  /** `/readyz` and `/health` fail with `status` until the first instance has started. */
  reportStart(status: string | undefined): void {
    this.#startStatus = status ?? STARTING;
  }

  #health(): Services["health"] {
    if (this.#context.instance() !== undefined) return this.#context.services.health;
    const error = new EtcdError("not-started", GrpcCode.Unavailable, this.#startStatus);
    return rejectingServices(error, () => ({ server: SERVER_VERSION, cluster: "not_decided", storage: "unknown" })).health;
  }

  /** Stops accepting connections. Each promise resolves when a port's last connection has ended. */
  closePorts(): Promise<void>[] {
    return this.#ports.map((port) => port.close());
  }

  closeConnections(): Promise<void> | undefined {
    return this.#http?.close({ graceMs: 0 });
  }
}
