/** Binds the client ports, and serves gRPC and HTTP on them. */

import { remoteAddressOf } from "../../base/net/remote-address.ts";
import { descriptorLimit, openDescriptors } from "../../base/system/descriptors.ts";
import type { ListenUrl } from "../../config/config.ts";
import {
  buildHttpApp,
  ClientDescriptors,
  type ClientPort,
  type ConnectionLimit,
  createGrpcServer,
  createTracer,
  type GracePeriod,
  type GrpcServer,
  type HttpApp,
  type HttpAppOptions,
  RequestLog,
  type Tracer,
} from "../../transports/index.ts";
import type { WorkerAccess } from "../handle/etcd-server.ts";
import { type EmbedContext, httpBasics } from "../instance/context.ts";
import { boundUrl, byAddress, clientPort, dispatch } from "./client-ports.ts";
import type { ClientThreads } from "./client-threads.ts";
import type { MetricsListeners } from "./metrics-listeners.ts";
import type { WorkerPort } from "./worker-port.ts";

export class ClientListeners {
  readonly #context: EmbedContext;
  readonly #ports: ClientPort[] = [];
  #descriptors: ClientDescriptors | undefined;
  /** With `--threads`, worker threads listen on the client URLs instead of this thread. */
  #threads: ClientThreads | undefined;
  #workers: { readonly port: WorkerPort; readonly access: WorkerAccess } | undefined;
  #http: HttpApp | undefined;
  #grpc: GrpcServer | undefined;
  #tracer: Tracer | undefined;
  /** While true, {@link accept} has no effect. */
  isHeld = false;

  constructor(context: EmbedContext) {
    this.#context = context;
  }

  /** False if the member has no client port. */
  get isBound(): boolean {
    return this.#ports.length > 0 || this.#threads !== undefined || this.#workers !== undefined;
  }

  get workerAccess(): WorkerAccess | undefined {
    return this.#workers?.access;
  }

  /**
   * Returns the client URLs with the ports that were bound. Connections wait until {@link accept}.
   */
  async bind(): Promise<readonly string[]> {
    const { listen } = this.#context.config;
    const separate = listen.clientHttp.length > 0;
    const urls: string[] = [];
    const { connections } = this.#shareDescriptors();
    if (listen.threads > 0 && listen.client.length > 0) urls.push(...(await this.#startClientThreads()));
    else {
      for (const group of byAddress(listen.client)) {
        const port = this.#clientPort(group, connections, { http: !separate, http2: true });
        await port.listen();
        urls.push(...group.map((url) => boundUrl(url, port.port)));
      }
    }
    for (const url of listen.clientHttp) await this.#clientPort([url], connections, { http: true, http2: false }).listen();
    return urls;
  }

  /** Its connections need not wait, because the workers learn of it only from a ready member. */
  async bindWorkerPort(): Promise<void> {
    const { WorkerPort: Port } = await import("./worker-port.ts");
    const port = new Port({
      onGrpc: (socket) => dispatch(socket, { remote: remoteAddressOf(socket), isPinned: true }, this.#grpc),
      onHttp: (socket) => dispatch(socket, { remote: remoteAddressOf(socket) }, this.#http),
      onError: (error) => this.#context.logger.warn({ error: error.message }, "worker listener failed"),
    });
    this.#workers = { port, access: await port.listen() };
  }

  async #startClientThreads(): Promise<readonly string[]> {
    const { clock, logger, metrics, config, services } = this.#context;
    const { ClientThreads: Threads } = await import("./client-threads.ts");
    this.#threads = new Threads({
      count: config.listen.threads,
      scheduler: this.#context.scheduler,
      config,
      services,
      metrics,
      clock,
      logger,
      http: () => this.#http,
      authEnabled: () => this.#context.instance()?.state.auth.enabled === true,
      isOutOfService: this.#context.isOutOfService,
      onBug: (error) => this.#context.server().fail(error),
    });
    return this.#threads.listen();
  }

  #shareDescriptors(): ClientDescriptors {
    const { clock, logger, config } = this.#context;
    const limit = config.listen.client.length > 0 ? descriptorLimit() : Number.POSITIVE_INFINITY;
    this.#descriptors = new ClientDescriptors({
      clock,
      logger,
      limit,
      countOpen: openDescriptors,
    });
    return this.#descriptors;
  }

  /**
   * The first URL gives the address. All URLs together decide whether TLS, plaintext or both are
   * accepted.
   */
  #clientPort(
    urls: readonly [ListenUrl, ...ListenUrl[]],
    connections: ConnectionLimit,
    serves: { http: boolean; http2: boolean },
  ): ClientPort {
    const { clock, logger, config } = this.#context;
    const port = clientPort(urls, {
      clock,
      logger,
      scheduler: this.#context.scheduler,
      connections,
      identity: this.#context.tls.client,
      listen: config.listen,
      http: serves.http ? () => this.#http : undefined,
      grpc: serves.http2 ? () => this.#grpc : undefined,
    });
    this.#ports.push(port);
    return port;
  }

  /** Builds the HTTP and gRPC servers. */
  async createServers(plugin: HttpAppOptions["plugin"]): Promise<void> {
    const { clock, logger, random, metrics, config, services, pool, scheduler } = this.#context;
    const onBug = (error: unknown): void => this.#context.server().fail(error);
    const { tracing } = config;
    if (tracing !== undefined) {
      this.#tracer = await createTracer({
        ...tracing,
        clock,
        random,
        logger,
      });
      const { address, serviceName, instanceId, samplingRate } = tracing;
      const fields = { address, "service-name": serviceName, "service-instance-id": instanceId, "sampling-rate": samplingRate };
      logger.info(fields, "distributed tracing setup enabled");
    }
    const { requests } = config;
    const requestLog = config.injected.logger === undefined ? undefined : new RequestLog({ ...requests, logger, clock });
    this.#http = await buildHttpApp({
      ...httpBasics(this.#context),
      requestLog,
      tracer: this.#tracer,
      services,
      cors: config.cors,
      hostWhitelist: config.hostWhitelist,
      enableGateway: config.enableGrpcGateway,
      enableProfiling: config.enableProfiling,
      clientCertAuth: config.server.clientCertAuth,
      authEnabled: () => this.#context.server().state.auth.enabled,
      maxRequestBytes: config.server.maxRequestBytes,
      maxTxnOps: config.server.maxTxnOps,
      raftStatus: () => this.#context.server().raftStatus(),
      pool,
      scheduler,
      onBug,
      plugin,
    });
    this.#grpc = await createGrpcServer({
      services,
      requestLog,
      metrics,
      clock,
      logger,
      maxRequestBytes: config.server.maxRequestBytes,
      maxTxnOps: config.server.maxTxnOps,
      limits: config.grpc,
      isOutOfService: this.#context.isOutOfService,
      pool,
      scheduler,
      tracer: this.#tracer,
      onBug,
    });
  }

  /** Starts handling connections, if the servers are built. Idempotent. */
  accept(): void {
    if (this.isHeld || this.#context.signal.aborted || this.#grpc === undefined) return;
    for (const port of this.#ports) port.serve();
    this.#threads?.serve();
  }

  /**
   * Closes the client and the metrics listeners. A port closes with its last connection, and
   * watches and idle connections end only with their HTTP server.
   */
  async close(metrics: MetricsListeners, grace: GracePeriod): Promise<void> {
    const portsClosed = Promise.all([...this.#ports.map((port) => port.close()), ...metrics.closePorts()]);
    const threadsClosed = this.#threads?.close(grace);
    const drained = Promise.all([this.#http?.close(grace), this.#grpc?.close(grace)]);
    await Promise.all([drained, this.#workers?.port.close(drained), metrics.closeConnections()]);
    await portsClosed;
    await threadsClosed;
    this.#descriptors?.close();
  }

  /** Exports the remaining spans. Call it after {@link close}. */
  closeTracer(): Promise<void> | undefined {
    return this.#tracer?.close();
  }
}
