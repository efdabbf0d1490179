/**
 * Assembles the gRPC proxy, which works with any etcd v3 cluster. It coalesces the connections,
 * watches and lease keep-alives of many clients into a few.
 */
import { hostname } from "node:os";
import * as api from "../api/index.ts";
import { utf8Bytes } from "../base/bytes/bytes.ts";
import type { Clock, Timer } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import type { Random } from "../base/random.ts";
import { localClient } from "../client/index.ts";
import type { TlsIdentity } from "../net/tls/index.ts";
import { ServerMetrics } from "../observability/metrics/index.ts";
import type { Services } from "../server/index.ts";
import {
  ClientPort,
  ConnectionLimit,
  createGrpcServer,
  EvictingConnectionLimit,
  type GrpcServer,
  type GrpcServerOptions,
  type HttpApp,
  http2Handler,
  type ListenAddress,
} from "../transports/index.ts";
import { withAnonymousClients } from "./anonymous-clients.ts";
import { withCallLog } from "./call-log.ts";
import { buildProxyHttp } from "./http.ts";
import { KeepAliveCoalescer } from "./lease-keep-alive.ts";
import { Namespace } from "./namespace.ts";
import { RangeCache } from "./range-cache.ts";
import { Reads } from "./reads.ts";
import { Registration } from "./registration.ts";
import { createProxyServices } from "./services.ts";
import { Upstream, type UpstreamOptions } from "./upstream.ts";
import { createWatchProxy, type WatchProxy } from "./watch/service.ts";

export interface GrpcProxyOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The address to serve clients on. */
  readonly address: ListenAddress;
  /** An additional address for health and metrics. With `secure`, it uses the same certificates. */
  readonly metricsAddress?: { readonly address: ListenAddress; readonly secure: boolean } | undefined;
  /** The server certificate and client certificate requirements. If undefined, TLS is disabled. */
  readonly tls?: TlsIdentity | undefined;
  /** The maximum number of open client connections. */
  readonly connectionsMax: number;
  readonly limits?: GrpcServerOptions["limits"];
  readonly upstream: Omit<UpstreamOptions, "clock" | "first">;
  /** The certificate for the members names a user. Only the proxy's own calls may act as it. */
  readonly hasUser?: boolean | undefined;
  /** The interval in ms for syncing the endpoints with the member list. 0 disables syncing. */
  readonly syncMs: number;
  /** The URL returned by MemberList. If empty, the real members are returned. */
  readonly advertisedUrl: string;
  readonly resolver?: { readonly prefix: string; readonly ttlSeconds: number } | undefined;
  /** A prefix added to every key. */
  readonly namespace: string;
  /** Makes serializable reads monotonic: none returns an older revision than was already seen. */
  readonly readsInOrder: boolean;
  readonly enableProfiling: boolean;
  readonly logsCalls: boolean;
  /** The maximum unread event bytes per watch stream. Default 16 MiB, as in a member. */
  readonly watchStreamBytesMax?: number | undefined;
}

/** gRPC's default receive limit, minus the overhead that the server adds to the request limit. */
const REQUEST_BYTES_MAX = 4 * 1024 * 1024 - 512 * 1024;
const CACHE = { entriesMax: 2048, bytesMax: 64 * 1024 * 1024, ageMaxMs: 1000 };
/** As for a member with the default election timeout. */
const CLOSE_GRACE = { graceMs: 500, longReadsMs: 7000 };
const OPERATOR_CONNECTIONS_MAX = 32;

export class GrpcProxy {
  readonly services: Services;
  readonly metrics = new ServerMetrics();
  /** Resolves with the error if the proxy hits an internal failure. */
  readonly failed: Promise<Error>;
  readonly #options: GrpcProxyOptions;
  readonly #upstream: Upstream;
  readonly #keepAlives: KeepAliveCoalescer;
  readonly #watches: WatchProxy;
  readonly #ports: ClientPort[] = [];
  #fail: (error: Error) => void = () => undefined;
  #grpc: GrpcServer | undefined;
  #http: HttpApp | undefined;
  #registration: Registration | undefined;
  #sync: Timer | undefined;
  #closed: Promise<void> | undefined;

  /** @throws EtcdError if an endpoint is invalid */
  constructor(options: GrpcProxyOptions) {
    const { clock, random, advertisedUrl, resolver } = options;
    this.#options = options;
    this.failed = new Promise((resolve) => {
      this.#fail = resolve;
    });
    const upstream = new Upstream({ ...options.upstream, clock, first: random.below(0x10000) });
    const namespace = new Namespace(utf8Bytes(options.namespace));
    const reads = new Reads(upstream, { inOrder: options.readsInOrder });
    const cache = new RangeCache({ clock, ...CACHE });
    const { metrics } = this;
    const onShared = (watchers: number): void => {
      metrics.proxyEventsCoalesced.value += Math.max(0, watchers - 1);
    };
    this.#upstream = upstream;
    this.#keepAlives = new KeepAliveCoalescer(upstream);
    this.#watches = createWatchProxy({ upstream, namespace, reads, onShared, streamBytesMax: options.watchStreamBytesMax });
    const self = advertisedUrl === "" ? undefined : { name: hostname(), address: advertisedUrl };
    const services = createProxyServices({
      ...{ upstream, namespace, cache, reads, self },
      keepAlives: this.#keepAlives,
      watch: this.#watches.service,
      registered: () => this.#registration?.proxies ?? [],
    });
    this.services = options.logsCalls ? withCallLog(services, options.logger) : services;
    metrics.proxyCacheHits.readFrom(() => cache.hits);
    metrics.proxyCacheMisses.readFrom(() => cache.misses);
    metrics.proxyCacheKeys.readFrom(() => cache.size);
    metrics.proxyWatchersCoalesced.readFrom(() => this.#watches.coalesced);
    if (resolver !== undefined && self !== undefined) {
      const client = localClient({ clock, members: [{ name: "proxy", services: () => this.services }] });
      this.#registration = new Registration({ client, clock, logger: options.logger, self, ...resolver });
    }
  }

  /** @throws the system error if an address cannot be bound */
  async start(): Promise<void> {
    const { clock, logger, limits, upstream, advertisedUrl, enableProfiling, address, metricsAddress, connectionsMax } = this.#options;
    const { metrics } = this;
    const services = this.#options.hasUser === true ? withAnonymousClients(this.services, this.#upstream) : this.services;
    const onBug = (error: unknown): void => this.#fail(Error.isError(error) ? error : new Error(String(error)));
    this.#grpc = await createGrpcServer({ services, metrics, clock, logger, maxRequestBytes: REQUEST_BYTES_MAX, limits, onBug });
    this.#http = await buildProxyHttp({
      ...{ services, metrics, clock, logger, enableProfiling },
      upstream: this.#upstream,
      tls: upstream.tls,
      advertised: advertisedUrl !== "",
    });
    await this.#listen(address, new ConnectionLimit(connectionsMax), { secure: true, grpc: true });
    if (metricsAddress !== undefined) {
      await this.#listen(metricsAddress.address, new EvictingConnectionLimit(OPERATOR_CONNECTIONS_MAX, clock), {
        secure: metricsAddress.secure,
        grpc: false,
      });
    }
    for (const port of this.#ports) port.serve();
    this.#syncLater();
  }

  /** The current upstream endpoints. */
  get endpoints(): readonly string[] {
    return this.#upstream.endpoints;
  }

  /** The client port that was actually bound. */
  get port(): number {
    return this.#ports[0]?.port ?? 0;
  }

  /** The separate port for health and metrics; 0 if there is none. */
  get metricsPort(): number {
    return this.#ports[1]?.port ?? 0;
  }

  /** Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#sync?.cancel();
    await this.#registration?.close();
    this.#watches.close(api.rpcError("server-stopped"));
    const ports = this.#ports.map((port) => port.close());
    await Promise.all([this.#grpc?.close(CLOSE_GRACE), this.#http?.close(CLOSE_GRACE)]);
    this.#keepAlives.close();
    this.#upstream.close();
    await Promise.all(ports);
  }

  async #listen(address: ListenAddress, connections: ConnectionLimit, serves: { secure: boolean; grpc: boolean }): Promise<void> {
    const { clock, logger, tls } = this.#options;
    const port = new ClientPort({
      ...{ clock, address, connections },
      http: (socket) => this.#http?.handle(socket),
      http2: http2Handler({ http: () => this.#http, grpc: serves.grpc ? () => this.#grpc : undefined }),
      tls:
        tls === undefined || !serves.secure
          ? undefined
          : { identity: tls, onRefused: (rejection) => logger.warn({ ...rejection }, "rejected connection") },
      onError: (error) => logger.error({ error: error.message }, "the listener failed"),
    });
    this.#ports.push(port);
    await port.listen();
  }

  /** Periodically replaces the endpoints with the client URLs of the voting members. */
  #syncLater(): void {
    const { clock, syncMs, logger } = this.#options;
    if (syncMs <= 0 || this.#closed !== undefined) return;
    this.#sync = clock.timer(syncMs, async () => {
      try {
        const request = api.MemberListRequest.create({ linearizable: true });
        const { members } = await this.#upstream.call(api.ClusterService.memberList, request, {}, "read", SYNC_MS);
        this.#upstream.useEndpoints(members.flatMap(({ isLearner, clientUrls }) => (isLearner ? [] : clientUrls)));
      } catch (error) {
        logger.warn({ error: (error as Error).message }, "Auto sync endpoints failed.");
      }
      this.#syncLater();
    });
  }
}

const SYNC_MS = 5000;
