/**
 * Runs a complete member in this process, like etcd's embed package for Go. It installs no signal
 * handlers, never exits the process, keeps no global state, and releases everything on `close()`.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { SERVER_VERSION } from "../api/versions.ts";
import { DirectoryLostError, LevelBackend, MemoryBackend, systemFileLocks } from "../backend/index.ts";
import { lockForMember } from "../backend/lock-wait.ts";
import { addAbortListener, removeAbortListener } from "../base/async/abort-listeners.ts";
import type { Clock } from "../base/clock.ts";
import type { Disk } from "../base/disk.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { hexId, type MemberId } from "../base/ids.ts";
import { type Logger, silentLogger } from "../base/logger.ts";
import type { Random } from "../base/random.ts";
import { systemClock } from "../base/system/clock.ts";
import { descriptorLimit, openDescriptors } from "../base/system/descriptors.ts";
import { systemDisk } from "../base/system/disk.ts";
import { systemRandom } from "../base/system/random.ts";
import { type EtcdClient, localClient } from "../client/index.ts";
import { localAddressOf } from "../config/addresses.ts";
import { type EtcdConfig, type ListenUrl, type ResolvedConfig, resolveConfig, withBoundPorts } from "../config/config.ts";
import { listFeatures } from "../config/feature-gates.ts";
import { isSecure, parseUrl } from "../config/urls.ts";
import { bindMetrics, metricsObserver, ServerMetrics } from "../metrics/index.ts";
import type { FetchOptions, HttpPeerTransport, PeerObserver, PeerTransport } from "../peer/index.ts";
import {
  damageIn,
  holdsMember,
  type RemoteMembers,
  RestartingError,
  Server,
  type ServerConfig,
  ServerFailedError,
  type ServerPorts,
  type Services,
  shortageError,
  shortageIn,
} from "../server/index.ts";
import {
  buildHttpApp,
  buildMetricsApp,
  ClientDescriptors,
  ClientPort,
  ConnectionLimit,
  createGrpcServer,
  createTracer,
  type GrpcServer,
  type HttpApp,
  type HttpAppOptions,
  http2Handler,
  RequestLog,
  type Tracer,
} from "../serving/index.ts";
import type { TlsIdentity } from "../tls/index.ts";
import { openTokens } from "./auth-tokens.ts";
import { addressOf, boundUrl, byAddress, clientPort, handOver, portTls } from "./client-ports.ts";
import type { ConsoleRecorder } from "./console/recorder.ts";
import { consoleMode, consoleUrl } from "./console/url.ts";
import { discoverCluster, type InitialCluster } from "./discovery/index.ts";
import { LeaderChanges } from "./leader-changes.ts";
import { PeersOnDemand } from "./peers-on-demand.ts";
import { closeFilesToOthers, makeFilesPrivate, warnOfOpenDirectories } from "./private-files.ts";
import { readyWithin } from "./ready.ts";
import { Supervisor } from "./supervisor.ts";
import { refusingServices, switchingHealth, switchingServices } from "./switching-services.ts";
import { needsTakeover, takeOverEtcd, takeoverHealth } from "./take-over.ts";
import type { ClientThreads } from "./thread/client-threads.ts";

/**
 * The state of a member. Apart from "ready", "closing" and "closed":
 * - "starting": it has not served yet.
 * - "waiting": it cannot serve because the disk is full, file descriptors ran out, or it is
 *   restarting to repair damaged data. It recovers automatically.
 * - "failed": it stopped permanently (see `failed`) and has not been closed yet.
 */
export type EtcdStatus = "starting" | "ready" | "waiting" | "failed" | "closing" | "closed";

/** A running member. */
export interface EtcdServer {
  readonly name: string;
  /** The member ID in lower-case hex, as etcd prints it. */
  readonly id: string;
  readonly clusterId: string;
  /**
   * Resolves when the member has joined the cluster, has a leader and serves requests. Rejects if
   * it stops first, or after {@link StartOptions.readyTimeoutMs}.
   */
  readonly ready: Promise<void>;
  /**
   * Resolves with the reason if the member stops permanently by itself: a disk failure, an
   * invariant violation or its removal from the cluster. Otherwise it stays pending. A full disk or
   * a lack of file descriptors is not fatal: the member rejects requests until the resource is
   * available, then resumes.
   */
  readonly failed: Promise<ServerFailedError>;
  /** The leader's ID in hex. Undefined if no leader is known. */
  readonly leader: string | undefined;
  readonly isLeader: boolean;
  /** The member's current state. */
  readonly status: EtcdStatus;
  /**
   * An in-process client with the interface of `holdfast/client`. It uses no sockets and is closed
   * with the member.
   */
  readonly client: EtcdClient;
  /**
   * Yields the hex ID of the current leader and then of each new one, until the member is closed:
   * `for await (const leader of server.leaderChanged)`.
   */
  readonly leaderChanged: AsyncIterable<string>;
  /** Calls `listener` with the hex ID of each new leader. Returns an unsubscribe function. */
  onLeaderChanged(listener: (leader: string) => void): () => void;
  /**
   * The v3 services, called in process without sockets or encoding. The object stays the same
   * across in-process restarts.
   */
  readonly services: Services;
  /** The client URLs, with the ports that were actually bound. */
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
  readonly metrics: ServerMetrics;
  /** The current server instance, for tests and tools. Not covered by semantic versioning. */
  readonly server: Server;
  /**
   * Transfers leadership, shuts down gracefully and releases all resources. Idempotent, and allowed
   * in any state.
   */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

const PEER_FRAME_BYTES = 64 * 1024 * 1024;
/** How long clients' running calls may take to end when the member closes. */
const CLOSE_GRACE_MS = 500;
/**
 * Bounds for incoming peer connections. Between them, the limit is a share of the file descriptor
 * limit.
 */
const PEER_CONNECTIONS_MAX = 1024;
const PEER_CONNECTIONS_MIN = 96;
/**
 * Metrics connections have their own limit, so that monitoring works when client connections are
 * exhausted.
 */
const METRICS_CONNECTIONS_MAX = 32;

export interface StartOptions {
  /**
   * Aborting it cancels the start, releases everything and rejects with its reason. It has no
   * effect afterwards.
   */
  readonly signal?: AbortSignal | undefined;
  /**
   * How long to wait for a data directory that another member has locked, in this or another
   * process. Default 0: fail immediately.
   */
  readonly lockTimeoutMs?: number | undefined;
  /**
   * The timeout for `ready`, counted from the start. It then rejects with `reason` "not-ready" and
   * says what the member is waiting for. The member keeps running, so close it if you give up.
   * Default 0: no timeout, and the reason is logged.
   */
  readonly readyTimeoutMs?: number | undefined;
  /**
   * Makes new files readable only by the process's user, as etcd does. This sets the process-wide
   * umask, so use it only in a process dedicated to the member.
   */
  readonly privateFiles?: boolean | undefined;
  /**
   * Gets a line of text about once a second while the start takes over a data directory of etcd.
   * Not with `thread`.
   */
  readonly onStatus?: ((status: string) => void) | undefined;
}

/** See `start.ts`, which loads this file with all that it needs. */
export async function startEtcd(config: EtcdConfig = {}, options: StartOptions = {}): Promise<EtcdServer> {
  const { signal, lockTimeoutMs = 0, readyTimeoutMs = 0 } = options;
  signal?.throwIfAborted();
  if (config.thread === true) return (await import("./thread/thread-member.ts")).startInThread(config, options);
  const member = new Member(resolveConfig(config), lockTimeoutMs, readyTimeoutMs);
  const onAbort = (): void => member.abortStart();
  addAbortListener(signal, onAbort);
  try {
    await member.start(options);
    signal?.throwIfAborted();
  } catch (error) {
    await member.close();
    throw signal?.aborted === true ? signal.reason : error;
  } finally {
    removeAbortListener(signal, onAbort);
  }
  return member;
}

class Member implements EtcdServer {
  #config: ResolvedConfig;
  readonly metrics: ServerMetrics;
  readonly services: Services;
  readonly #logger: Logger;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #disk: Disk;
  readonly #supervisor: Supervisor<Server, ServerFailedError>;
  readonly #clientPorts: ClientPort[] = [];
  readonly #metricsPorts: ClientPort[] = [];
  #descriptors: ClientDescriptors | undefined;
  /** Instead of ports of this thread. */
  #clientThreads: ClientThreads | undefined;
  /** Bound early so that the ports are known. The first server instance takes it over. */
  #boundTransport: PeerTransport | undefined;
  /** True once an injected transport object has been used. It cannot be reused after a restart. */
  #transportSpent = false;
  #http: HttpApp | undefined;
  #metricsHttp: HttpApp | undefined;
  #grpc: GrpcServer | undefined;
  #tracer: Tracer | undefined;
  /** The console's recorder, if the console is enabled. */
  #memory: ConsoleRecorder | undefined;
  #tokens: ServerPorts["tokens"];
  #clientIdentity: TlsIdentity | undefined;
  #peerIdentity: TlsIdentity | undefined;
  #memberId: MemberId | undefined;
  /** Filled in when the member knows its id; nothing is observed before. */
  readonly #peerObserver: PeerObserver = {};
  #clientUrls: readonly string[] = [];
  #peerUrls: readonly string[] = [];
  /** What a takeover of etcd's data is doing, until the store is open. */
  #takeoverStatus: string | undefined;
  #closing: Promise<void> | undefined;
  #status: EtcdStatus = "starting";
  #client: EtcdClient | undefined;
  readonly #leaderListeners = new Set<(leader: string) => void>();
  readonly #leaderChanges = new LeaderChanges(() => this.leader);
  #ready: Promise<void>;
  readonly #readyTimeoutMs: number;
  readonly #lockTimeoutMs: number;
  /** Cancels a pending start when the member is closed. */
  readonly #abort = new AbortController();

  constructor(config: ResolvedConfig, lockTimeoutMs: number, readyTimeoutMs: number) {
    this.#config = config;
    this.#lockTimeoutMs = lockTimeoutMs;
    const { injected } = config;
    this.#logger = injected.logger ?? silentLogger;
    this.#clock = injected.clock ?? systemClock();
    this.#random = injected.random ?? systemRandom();
    this.#disk = config.server.unsafeNoFsync ? withoutSync(injected.disk ?? systemDisk()) : (injected.disk ?? systemDisk());
    this.metrics = new ServerMetrics({ extensive: config.extensiveMetrics });
    for (const { name, stage, on } of listFeatures(config.featureGates)) this.metrics.setFeature(name, stage, on);
    this.#supervisor = new Supervisor({
      clock: this.#clock,
      logger: this.#logger,
      begin: () => this.#begin(),
      onBegun: (instance) => this.#follow(instance),
      onOutage: () => {
        this.#setStatus("waiting");
        this.#answerClients();
      },
      passes: (error) => {
        const { failure } = error;
        const isRepairable = damageIn(error) !== undefined && !config.server.inMemory && !this.#transportSpent;
        if (isRepairable) return new RestartingError({ cause: error });
        const passes = (failure === "space" || failure === "descriptors") && !this.#transportSpent;
        return passes ? shortageError(failure, { cause: error }) : undefined;
      },
      // Another process may have taken the port temporarily.
      mayRetry: (error) => shortageIn(error) !== undefined || (error as { code?: unknown }).code === "EADDRINUSE",
      toFailure,
    });
    this.#readyTimeoutMs = readyTimeoutMs;
    this.#ready = this.#supervisor.ready;
    this.#supervisor.ready.then(
      () => this.#setStatus("ready"),
      () => undefined, // The owner is told by `ready` itself.
    );
    void this.#supervisor.failed.then(() => this.#setStatus("failed"));
    this.services = switchingServices(() => this.#presentServices());
  }

  get server(): Server {
    const { instance } = this.#supervisor;
    if (instance === undefined) throw new EtcdError("not-started", GrpcCode.FailedPrecondition, "the member is not started");
    return instance;
  }

  get name(): string {
    return this.#config.server.name;
  }

  get id(): string {
    return hexId(this.server.memberId);
  }

  get clusterId(): string {
    return hexId(this.server.clusterId);
  }

  get ready(): Promise<void> {
    return this.#ready;
  }

  get failed(): Promise<ServerFailedError> {
    return this.#supervisor.failed;
  }

  get leader(): string | undefined {
    const { leader } = this.server;
    return leader === 0n ? undefined : hexId(leader);
  }

  get isLeader(): boolean {
    return this.server.isLeader;
  }

  get status(): EtcdStatus {
    return this.#status;
  }

  get client(): EtcdClient {
    if (this.#client === undefined) {
      this.#client = localClient({ members: [{ name: this.name, services: () => this.services }], clock: this.#clock });
      if (this.#closing !== undefined) this.#client.close();
    }
    return this.#client;
  }

  get leaderChanged(): AsyncIterable<string> {
    return this.#leaderChanges;
  }

  get clientUrls(): readonly string[] {
    return this.#clientUrls;
  }

  get peerUrls(): readonly string[] {
    return this.#peerUrls;
  }

  onLeaderChanged(listener: (leader: string) => void): () => void {
    this.#leaderListeners.add(listener);
    return () => this.#leaderListeners.delete(listener);
  }

  abortStart(): void {
    this.#abort.abort();
  }

  async start(options: StartOptions): Promise<void> {
    for (const notice of this.#config.notices) this.#logger[notice.level](notice.fields, notice.message);
    this.#tokens = await openTokens(this.#config.authTokens, this.#clock);
    if (this.#config.tls.client !== undefined || this.#config.tls.peer !== undefined) {
      const { client, peer } = await (await import("../config/open-tls.ts")).openTls(this.#config, this.#logger);
      this.#clientIdentity = client;
      this.#peerIdentity = peer;
    }
    if (this.#config.injected.transport === undefined && this.#config.listen.peer.length > 0) {
      const transport = await this.#httpTransport(this.#config.listen.peer.map((url) => url.url));
      this.#boundTransport = transport;
      await transport.bind();
      this.#peerUrls = transport.boundUrls();
    }
    await this.#takeOver(options);
    await this.#bindClientPorts();
    this.#config = withBoundPorts(this.#config, { peer: this.#peerUrls, client: this.#clientUrls });
    this.#logSettings();
    const { inMemory, dataDirectory } = this.#config.server;
    if (!inMemory)
      await warnOfOpenDirectories([dataDirectory, join(dataDirectory, "member"), join(dataDirectory, "member/snap")], this.#logger);
    // Only after binding, so that the umask does not affect the permissions of socket files.
    if (options.privateFiles === true) makeFilesPrivate();
    await this.#supervisor.start();
    this.#takeoverStatus = undefined;
    this.#ready = readyWithin(this.#readyTimeoutMs, {
      ready: this.#supervisor.ready,
      awaited: () => this.#supervisor.outage?.message ?? this.#supervisor.instance?.awaited,
      clock: this.#clock,
      logger: this.#logger,
    });
    await this.#serve(this.#config.server);
  }

  /**
   * Runs before the client ports are bound. It may take minutes, and other members serve clients
   * meanwhile.
   */
  async #takeOver({ privateFiles, onStatus }: StartOptions): Promise<void> {
    if (!(await needsTakeover(this.#config.server, this.#disk))) return;
    const report = (status: string): void => {
      this.#takeoverStatus = status;
      onStatus?.(status);
    };
    report("taking over the data of etcd");
    // The peer ports are known to be free. While they are open, etcd's leader makes a new TLS
    // connection for every message that is rejected. The first instance binds them again.
    await this.#boundTransport?.close();
    this.#boundTransport = undefined;
    await this.#bindMetricsPorts();
    await this.#serveMetrics();
    const allow = privateFiles === true ? makeFilesPrivate() : undefined;
    try {
      await takeOverEtcd(this.#config.server, this.#serverPorts(), { signal: this.#abort.signal, onStatus: report });
    } finally {
      allow?.();
    }
    report("took over the data of etcd, opening the store");
  }

  #logSettings(): void {
    const { server, shown } = this.#config;
    const fields = {
      "etcd-version": SERVER_VERSION,
      "node-version": process.version,
      "node-os": process.platform,
      "node-arch": process.arch,
      "member-initialized": !server.inMemory && existsSync(join(server.dataDirectory, "member")),
      ...shown,
      "initial-advertise-peer-urls": server.initialAdvertisePeerUrls,
      "advertise-client-urls": server.advertiseClientUrls,
    };
    this.#logger.info(fields, "starting an etcd server");
  }

  /** Starts one server instance: everything except the client-facing listeners. */
  async #begin(): Promise<Server> {
    const { server: config } = this.#config;
    // Deleted files look like damage. A restart without them would found a new, empty cluster.
    if (this.#supervisor.outage instanceof RestartingError && !(await holdsMember(config, { disk: this.#disk, logger: this.#logger }))) {
      throw new DirectoryLostError(config.dataDirectory, "the member's data was removed while it was running");
    }
    const transport = await this.#takeTransport();
    try {
      return await Server.start({
        config,
        ports: this.#serverPorts(),
        transport,
        askMembers: async (url, { timeoutMs, signal }) =>
          transport.fetchMembers === undefined
            ? askMembers(url, {
                clock: this.#clock,
                timeoutMs,
                signal: AbortSignal.any([signal, this.#abort.signal]),
                tls: this.#peerIdentity,
              })
            : transport.fetchMembers(),
        discoverCluster: this.#discovery(),
        observer: metricsObserver(this.metrics, () => this.#memberId, this.#clock),
        onIdentity: ({ memberId }) => {
          if (this.#memberId !== undefined) return;
          // Log this only now, so that a start that fails earlier does not warn about tokens.
          if (this.#config.authTokens.kind === "simple") this.#logger.warn({}, "simple token is not cryptographically signed");
          this.#memberId = memberId;
          Object.assign(this.#peerObserver, this.metrics.peerObserver(memberId));
        },
      });
    } catch (error) {
      await transport.close();
      throw error;
    }
  }

  #serverPorts(): ServerPorts {
    const { server: config, injected } = this.#config;
    const { passwords } = injected;
    const realClock = systemClock();
    return {
      clock: this.#clock,
      realMs: () => realClock.monotonicMs(),
      random: this.#random,
      disk: this.#disk,
      logger: this.#logger,
      lockDirectories: (directories) =>
        lockForMember(directories, this.#logger, { clock: this.#clock, timeoutMs: this.#lockTimeoutMs, signal: this.#abort.signal }),
      openBackend: async (directory) => {
        if (config.inMemory) return new MemoryBackend();
        const backend = await LevelBackend.open({ directory, files: systemFileLocks() });
        await closeFilesToOthers(directory);
        return backend;
      },
      defer: injected.defer ?? ((fn) => void setImmediate(fn)),
      // Shared by all instances, so it is closed only after the last one.
      ...(passwords === undefined
        ? {}
        : {
            passwords: {
              hash: (password, salt, signal) => passwords.hash(password, salt, signal),
              verify: (password, hash, signal) => passwords.verify(password, hash, signal),
              close: () => Promise.resolve(),
            },
          }),
      tokens: this.#tokens,
    };
  }

  #discovery(): (() => Promise<InitialCluster>) | undefined {
    const { discovery, server: config } = this.#config;
    if (discovery === undefined) return undefined;
    return () => discoverCluster({ discovery, config, clock: this.#clock, logger: this.#logger, signal: this.#abort.signal });
  }

  /** Each server instance gets its own transport. */
  async #takeTransport(): Promise<PeerTransport> {
    const { transport } = this.#config.injected;
    if (typeof transport === "function") return transport();
    if (transport !== undefined) {
      this.#transportSpent = true;
      return transport;
    }
    const bound = this.#boundTransport;
    this.#boundTransport = undefined;
    if (bound !== undefined) return bound;
    const load = (): Promise<PeerTransport> => this.#httpTransport(this.#peerUrls);
    return this.#peerUrls.length > 0 ? load() : new PeersOnDemand({ load, onError: (error) => this.server.fail(error) });
  }

  async #httpTransport(listenUrls: readonly string[]): Promise<HttpPeerTransport> {
    const { server } = this.#config;
    const { createHttpPeerTransport: create } = await import("../peer/index.ts");
    return create({
      listenUrls,
      reusePort: this.#config.listen.reusePort,
      advertisedPeerUrls: server.initialAdvertisePeerUrls,
      serverVersion: SERVER_VERSION,
      clock: this.#clock,
      random: this.#random,
      logger: this.#logger,
      observer: this.#peerObserver,
      tls: this.#peerIdentity,
      localAddress: this.#config.featureGates.SetMemberLocalAddr ? this.#localAddress(server.initialAdvertisePeerUrls) : undefined,
      // One entry must always fit into a frame.
      limits: {
        frameBytesMax: Math.max(PEER_FRAME_BYTES, 2 * server.maxRequestBytes),
        connectionsMax: Math.min(PEER_CONNECTIONS_MAX, Math.max(PEER_CONNECTIONS_MIN, Math.floor(descriptorLimit() / 8))),
      },
    });
  }

  /**
   * Feature gate SetMemberLocalAddr: dial from the advertised address, for peers that check source
   * addresses.
   */
  #localAddress(advertised: readonly string[]): string | undefined {
    const address = localAddressOf(advertised);
    if (address === undefined) this.#logger.warn({}, "unable to set a member local address due to lack of suitable local addresses");
    else this.#logger.info({ LocalAddr: address }, "setting member local address from AdvertisePeerURLs");
    return address;
  }

  #presentServices(): Services {
    const { outage, instance } = this.#supervisor;
    if (outage === undefined) return this.server.services;
    return refusingServices(outage, () =>
      instance === undefined ? { server: SERVER_VERSION, cluster: "not_decided", storage: "unknown" } : instance.services.health.versions(),
    );
  }

  close(): Promise<void> {
    this.#closing ??= this.#close().finally(() => {
      this.#status = "closed";
    });
    return this.#closing;
  }

  #follow(instance: Server): void {
    bindMetrics(this.metrics, instance);
    instance.onLeaderChanged((leader) => {
      const id = hexId(leader);
      this.#leaderChanges.changed(id);
      for (const listener of [...this.#leaderListeners]) listener(id);
    });
    if (this.#status !== "waiting") return;
    instance.ready.then(
      () => this.#setStatus("ready"),
      () => undefined, // As above.
    );
  }

  #setStatus(status: "ready" | "waiting" | "failed"): void {
    if (this.#closing !== undefined || this.#status === "failed") return;
    this.#status = status;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #bindClientPorts(): Promise<void> {
    const { listen } = this.#config;
    const separate = listen.clientHttp.length > 0;
    const urls: string[] = [];
    const { connections } = this.#shareDescriptors();
    if (listen.threads > 0 && listen.client.length > 0) urls.push(...(await this.#startClientThreads()));
    else {
      for (const place of byAddress(listen.client)) {
        const port = this.#clientPort(place, connections, { http: !separate, http2: true });
        await port.listen();
        urls.push(...place.map((url) => boundUrl(url, port.port)));
      }
    }
    for (const url of listen.clientHttp) await this.#clientPort([url], connections, { http: true, http2: false }).listen();
    await this.#bindMetricsPorts();
    this.#clientUrls = urls;
  }

  /** Idempotent: a takeover binds them early. */
  async #bindMetricsPorts(): Promise<void> {
    const { listen } = this.#config;
    if (this.#metricsPorts.length > 0) return;
    const forOperators = new ConnectionLimit(METRICS_CONNECTIONS_MAX);
    for (const url of listen.metrics) {
      const port = new ClientPort({
        clock: this.#clock,
        address: addressOf(url, listen.reusePort),
        connections: forOperators,
        http: (socket) => handOver(socket, {}, this.#metricsHttp),
        http2: http2Handler({ http: () => this.#metricsHttp, grpc: undefined }),
        tls: url.secure ? portTls(this.#clientIdentity, this.#logger) : undefined,
        onError: (error) => this.#logger.warn({ error: error.message }, "metrics listener failed"),
      });
      this.#metricsPorts.push(port);
      await port.listen();
    }
  }

  /** Idempotent. */
  async #serveMetrics(): Promise<void> {
    if (this.#metricsPorts.length === 0 || this.#metricsHttp !== undefined) return;
    const health = switchingHealth(() =>
      this.#takeoverStatus === undefined ? this.services.health : takeoverHealth(this.#takeoverStatus),
    );
    this.#metricsHttp = await buildMetricsApp({ ...this.#httpBasics(), health });
    for (const port of this.#metricsPorts) port.serve();
  }

  #httpBasics(): { metrics: ServerMetrics; clock: Clock; logger: Logger; requestTimeoutMs: number } {
    return { metrics: this.metrics, clock: this.#clock, logger: this.#logger, requestTimeoutMs: 5000 + 2 * this.#config.server.electionMs };
  }

  async #startClientThreads(): Promise<readonly string[]> {
    const { ClientThreads: Threads } = await import("./thread/client-threads.ts");
    this.#clientThreads = new Threads({
      count: this.#config.listen.threads,
      config: this.#config,
      services: this.services,
      metrics: this.metrics,
      clock: this.#clock,
      logger: this.#logger,
      http: () => this.#http,
      authEnabled: () => this.#supervisor.instance?.state.auth.enabled === true,
      onBug: (error) => this.server.fail(error),
    });
    return this.#clientThreads.listen();
  }

  #shareDescriptors(): ClientDescriptors {
    const limit = this.#config.listen.client.length > 0 ? descriptorLimit() : Number.POSITIVE_INFINITY;
    this.#descriptors = new ClientDescriptors({ clock: this.#clock, logger: this.#logger, limit, countOpen: openDescriptors });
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
    const port = clientPort(urls, {
      clock: this.#clock,
      logger: this.#logger,
      connections,
      identity: this.#clientIdentity,
      reusePort: this.#config.listen.reusePort,
      http: serves.http ? () => this.#http : undefined,
      grpc: serves.http2 ? () => this.#grpc : undefined,
    });
    this.#clientPorts.push(port);
    return port;
  }

  async #serve(config: ServerConfig): Promise<void> {
    const { services } = this;
    const onBug = (error: unknown): void => this.server.fail(error);
    await this.#serveMetrics();
    if (this.#clientPorts.length === 0 && this.#clientThreads === undefined) return;
    const { tracing } = this.#config;
    if (tracing !== undefined) {
      this.#tracer = await createTracer({ ...tracing, clock: this.#clock, random: this.#random, logger: this.#logger });
      const { address, serviceName, instanceId, samplingRate } = tracing;
      const fields = { address, "service-name": serviceName, "service-instance-id": instanceId, "sampling-rate": samplingRate };
      this.#logger.info(fields, "distributed tracing setup enabled");
    }
    const { requests } = this.#config;
    const requestLog =
      this.#config.injected.logger === undefined ? undefined : new RequestLog({ ...requests, logger: this.#logger, clock: this.#clock });
    this.#http = await buildHttpApp({
      ...this.#httpBasics(),
      requestLog,
      tracer: this.#tracer,
      services,
      cors: this.#config.cors,
      hostWhitelist: this.#config.hostWhitelist,
      enableGateway: this.#config.enableGrpcGateway,
      enableProfiling: this.#config.enableProfiling,
      clientCertAuth: config.clientCertAuth,
      authEnabled: () => this.server.state.auth.enabled,
      maxRequestBytes: config.maxRequestBytes,
      maxTxnOps: config.maxTxnOps,
      raftStatus: () => this.server.raftStatus(),
      onBug,
      console: this.#consoleOptions(),
    });
    this.#grpc = await createGrpcServer({
      services,
      requestLog,
      metrics: this.metrics,
      clock: this.#clock,
      logger: this.#logger,
      maxRequestBytes: config.maxRequestBytes,
      maxTxnOps: config.maxTxnOps,
      limits: this.#config.grpc,
      tracer: this.#tracer,
      onBug,
    });
    // During a lasting outage, respond with errors, also to probes. Otherwise clients wait briefly
    // until the member is ready.
    if (services.health.outage() !== undefined) this.#answerClients();
    this.#supervisor.ready.then(
      () => {
        this.#answerClients();
        if (this.#closing !== undefined) return;
        this.#logger.info({ name: config.name }, "ready to serve client requests");
        for (const url of this.#clientUrls) {
          const secure = isSecure(parseUrl(url));
          this.#logger.info(
            { address: url },
            secure ? "serving client traffic securely" : "serving client traffic insecurely; this is strongly discouraged!",
          );
        }
        this.#logConsoleUrl();
        void this.#openRecorder();
      },
      () => undefined,
    );
  }

  /** Loads the console's recorder once clients are being served. */
  async #openRecorder(): Promise<void> {
    const { inMemory, dataDirectory } = this.#config.server;
    if (consoleMode(this.#config) === "off") return;
    const { ConsoleRecorder: Memory } = await import("./console/recorder.ts");
    const memory = await Memory.open({
      clock: this.#clock,
      logger: this.#logger,
      metrics: this.metrics,
      member: () => (this.#status === "ready" ? this.#supervisor.instance : undefined),
      file: inMemory ? undefined : { disk: this.#disk, directory: join(dataDirectory, "member") },
    });
    if (this.#closing === undefined) this.#memory = memory;
    else await memory.close();
  }

  #logConsoleUrl(): void {
    const mode = consoleMode(this.#config);
    if (mode === "off") return;
    const { listen } = this.#config;
    const urls = listen.clientHttp.length > 0 ? listen.clientHttp.map(({ url }) => url) : this.#clientUrls;
    const mustSayWho = this.#config.server.clientCertAuth || this.server.state.auth.enabled;
    const address = consoleUrl(urls, mode !== "auto" || mustSayWho);
    if (address !== undefined) this.#logger.info({ address, mode }, "serving the console");
    else
      this.#logger.info(
        { mode },
        "not serving the console: anyone who can reach the client URLs could change the store; pass --console on to serve it anyway",
      );
  }

  #consoleOptions(): HttpAppOptions["console"] {
    const mode = consoleMode(this.#config);
    if (mode === "off") return undefined;
    const certificates = async () =>
      (await import("./console/certificate-times.ts")).certificateTimes(this.#clientIdentity, this.#peerIdentity);
    return { mode, service: () => this.server.console(() => this.#memory, certificates) };
  }

  #answerClients(): void {
    if (this.#closing !== undefined || this.#grpc === undefined) return;
    for (const port of this.#clientPorts) port.serve();
    this.#clientThreads?.serve();
  }

  async #close(): Promise<void> {
    this.#status = "closing";
    this.#abort.abort();
    this.#client?.close();
    this.#leaderChanges.end();
    // Close the client side first, so that clients do not see a partly stopped member. A port
    // closes with its last connection, and watches and idle connections end only with their HTTP
    // server.
    const portsClosed = Promise.all([...this.#clientPorts, ...this.#metricsPorts].map((port) => port.close()));
    const threadsClosed = this.#clientThreads?.close(CLOSE_GRACE_MS);
    await Promise.all([this.#http?.close({ graceMs: CLOSE_GRACE_MS }), this.#grpc?.close({ graceMs: CLOSE_GRACE_MS })]);
    await this.#metricsHttp?.close({ graceMs: 0 });
    await portsClosed;
    await threadsClosed;
    this.#descriptors?.close();
    // All calls have ended; their last spans need not wait for the rest.
    const tracesSent = this.#tracer?.close();
    // Close it while the directory lock is still held.
    await this.#memory?.close();
    await this.#supervisor.close();
    await this.#boundTransport?.close();
    await this.#config.injected.passwords?.close();
    await tracesSent;
  }
}

/** Wraps a restart error that cannot be retried. */
function toFailure(error: unknown): ServerFailedError {
  const cause = error instanceof Error ? error : new Error(String(error));
  return new ServerFailedError("storage", cause.message, { cause });
}

async function askMembers(url: string, options: FetchOptions): Promise<RemoteMembers | undefined> {
  const { fetchMembers: fetch } = await import("../peer/index.ts");
  try {
    return await fetch(url, options);
  } catch (error) {
    if (EtcdError.is(error)) return undefined;
    throw error;
  }
}

/** `--unsafe-no-fsync`: a power failure may lose what was acknowledged. */
function withoutSync(disk: Disk): Disk {
  const nothing = (): Promise<void> => Promise.resolve();
  return {
    ...disk,
    syncDirectory: nothing,
    async open(path, options) {
      const file = await disk.open(path, options);
      return {
        read: (position, length) => file.read(position, length),
        readNow: file.readNow?.bind(file),
        write: (position, bytes) => file.write(position, bytes),
        writeNow: (position, bytes) => file.writeNow(position, bytes),
        sync: nothing,
        syncNow: () => undefined,
        sizeBytes: () => file.sizeBytes(),
        truncate: (sizeBytes) => file.truncate(sizeBytes),
        close: () => file.close(),
      };
    },
  };
}
