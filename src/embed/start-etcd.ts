/**
 * Runs a complete member in this process, like etcd's embed package for Go. It installs no signal
 * handlers, never exits the process, keeps no global state, and releases everything on `close()`.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { SERVER_VERSION } from "../api/versions.ts";
import { DirectoryLostError, isReadFault } from "../backend/index.ts";
import { addAbortListener, removeAbortListener } from "../base/async/abort-listeners.ts";
import { pause, unlessAborted } from "../base/async/waiting.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { hexId, type MemberId } from "../base/ids.ts";
import { silentLogger } from "../base/logger.ts";
import { systemClock } from "../base/system/clock.ts";
import { reclaimMemory } from "../base/system/memory-reclaimer.ts";
import { systemRandom } from "../base/system/random.ts";
import { type EtcdClient, localClient } from "../client/index.ts";
import { type EtcdConfig, type ResolvedConfig, resolveConfig, withBoundPorts } from "../config/config.ts";
import { listFeatures } from "../config/feature-gates.ts";
import { isSecure, parseUrl } from "../config/urls.ts";
import { bindMetrics, metricsObserver, ServerMetrics } from "../metrics/index.ts";
import {
  damageIn,
  holdsMember,
  type Intent,
  RejoiningError,
  RestartingError,
  Server,
  type ServerDependencies,
  ServerFailedError,
  type Services,
  shortageError,
  shortageIn,
  UnreadableDiskError,
} from "../server/index.ts";
import { discoverCluster, type InitialCluster } from "./discovery/index.ts";
import { embeddingOf } from "./handle/embedding.ts";
import type { EtcdServer, EtcdStatus, InternalStartOptions, StartOptions } from "./handle/etcd-server.ts";
import { LeaderChanges } from "./handle/leader-changes.ts";
import { limitExplainer } from "./handle/program-errors.ts";
import { readyWithin } from "./handle/ready.ts";
import { openTokens } from "./instance/auth-tokens.ts";
import type { EmbedContext } from "./instance/context.ts";
import { diskOf, serverDependencies } from "./instance/dependencies.ts";
import { exposureWarning, peerExposure } from "./instance/exposure.ts";
import { PeerTransports } from "./instance/peer-transports.ts";
import { makeFilesPrivate, warnOfOpenDirectories } from "./instance/private-files.ts";
import { Supervisor } from "./instance/supervisor.ts";
import { rejectingServices, switchingServices } from "./instance/switching-services.ts";
import { needsTakeover, takeOverEtcd } from "./instance/take-over.ts";
import { ClientListeners } from "./listeners/client-listeners.ts";
import { MemberConsole } from "./listeners/member-console.ts";
import { MetricsListeners } from "./listeners/metrics-listeners.ts";
import type { WorkerAccess } from "./listeners/worker-port.ts";
import { countedKv } from "./vitals/counted-kv.ts";
import { warn } from "./warning.ts";

export type { EtcdServer, EtcdStatus } from "./handle/etcd-server.ts";

const SPACE_RETRY_MS = 1000;
const SPACE_RETRY_MS_MAX = 10_000;

/** See `start.ts`, which loads this file with all that it needs. */
export async function startEtcd(config: EtcdConfig = {}, options: InternalStartOptions = {}): Promise<EtcdServer> {
  const { signal, lockTimeoutMs = 0, readyTimeoutMs = 0, ownsHeap = false } = options;
  signal?.throwIfAborted();
  if (config.thread === true) return (await import("./transports/thread.ts")).startInThread(config, options);
  const member = new EmbeddedMember(resolveConfig(config), lockTimeoutMs, readyTimeoutMs, ownsHeap);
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

class EmbeddedMember implements EtcdServer {
  readonly metrics: ServerMetrics;
  readonly services: Services;
  readonly #context: EmbedContext;
  readonly #supervisor: Supervisor<Server, ServerFailedError>;
  readonly #transports: PeerTransports;
  readonly #clientListeners: ClientListeners;
  readonly #metricsListeners: MetricsListeners;
  readonly #console: MemberConsole;
  #tokens: ServerDependencies["tokens"];
  #memberId: MemberId | undefined;
  #clientUrls: readonly string[] = [];
  #closing: Promise<void> | undefined;
  #status: EtcdStatus = "starting";
  /** Only the first instance may found a cluster, or force a new one and remove its members. */
  #hasStarted = false;
  /** The last outages in a row that a failed read has caused. */
  #readFaults = 0;
  #options: InternalStartOptions = {};
  #client: EtcdClient | undefined;
  readonly #leaderChanges = new LeaderChanges(() => this.leader);
  #ready: Promise<void>;
  readonly #readyTimeoutMs: number;
  readonly #lockTimeoutMs: number;
  /** Cancels a pending start when the member is closed. */
  readonly #abort = new AbortController();

  constructor(config: ResolvedConfig, lockTimeoutMs: number, readyTimeoutMs: number, ownsHeap: boolean) {
    this.#lockTimeoutMs = lockTimeoutMs;
    const { injected } = config;
    this.metrics = new ServerMetrics({ extensive: config.extensiveMetrics });
    for (const { name, stage, on } of listFeatures(config.featureGates)) this.metrics.setFeature(name, stage, on);
    const services = switchingServices(() => this.#currentServices());
    this.services = { ...services, kv: countedKv(services.kv, this.metrics.traffic) };
    this.#context = {
      config,
      tls: {},
      ownsHeap,
      logger: injected.logger ?? silentLogger,
      clock: injected.clock ?? systemClock(),
      random: injected.random ?? systemRandom(),
      disk: diskOf(config),
      metrics: this.metrics,
      services: this.services,
      signal: this.#abort.signal,
      instance: () => this.#supervisor.instance,
      server: () => this.server,
      status: () => this.#status,
    };
    this.#transports = new PeerTransports(this.#context);
    this.#clientListeners = new ClientListeners(this.#context);
    this.#metricsListeners = new MetricsListeners(this.#context);
    this.#console = new MemberConsole(this.#context);
    this.#supervisor = new Supervisor({
      clock: this.#context.clock,
      logger: this.#context.logger,
      startInstance: async () => this.#whenReplayed(await this.#startInstance()),
      onStarted: (instance) => this.#follow(instance),
      onOutage: (outage) => {
        this.#readFaults = outage instanceof UnreadableDiskError ? this.#readFaults + 1 : 0;
        this.#setStatus("waiting");
        this.#clientListeners.accept();
      },
      outageOf: (error) => {
        const { failure } = error;
        if (failure === "replaced") return new RejoiningError({ cause: error });
        // A restart in memory would begin without the data.
        if (config.server.inMemory || this.#transports.spent) return undefined;
        if (damageIn(error) !== undefined) return new RestartingError({ cause: error });
        if (isReadFault(error)) return new UnreadableDiskError({ cause: error });
        return failure === "space" || failure === "descriptors" ? shortageError(failure, { cause: error }) : undefined;
      },
      // Another process may have taken the port temporarily.
      mayRetry: (error) => shortageIn(error) !== undefined || isReadFault(error) || (error as { code?: unknown }).code === "EADDRINUSE",
      toFailure,
    });
    this.#readyTimeoutMs = readyTimeoutMs;
    this.#ready = this.#supervisor.ready;
    this.#supervisor.ready.then(
      () => this.#setStatus("ready"),
      () => undefined, // `ready` reports the error to the owner.
    );
    void this.#supervisor.failed.then(() => this.#setStatus("failed"));
  }

  get server(): Server {
    const { instance } = this.#supervisor;
    if (instance === undefined) throw new EtcdError("not-started", GrpcCode.FailedPrecondition, "the member is not started");
    return instance;
  }

  get name(): string {
    return this.#context.config.server.name;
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
      const member = { name: this.name, services: () => this.services, explain: limitExplainer(this.#context.config.server) };
      this.#client = localClient({ members: [member], clock: this.#context.clock, embedding: embeddingOf(this) });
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
    return this.#transports.urls;
  }

  get workerAccess(): WorkerAccess | undefined {
    return this.#clientListeners.workerAccess;
  }

  onLeaderChanged(listener: (leader: string) => void): () => void {
    return this.#leaderChanges.listen(listener);
  }

  abortStart(): void {
    this.#abort.abort();
  }

  async start(options: InternalStartOptions): Promise<void> {
    const { clock, logger } = this.#context;
    this.#options = options;
    reclaimMemory(() => this.#supervisor.instance?.state.sizeInUse ?? 0, this.#abort.signal);
    for (const notice of this.#context.config.notices) logger[notice.level](notice.fields, notice.message);
    this.#tokens = await openTokens(this.#context.config.authTokens, clock);
    if (this.#context.config.tls.client !== undefined || this.#context.config.tls.peer !== undefined) {
      const { openMemberTls } = await import("../config/open-tls.ts");
      this.#context.tls = await openMemberTls(this.#context.config, logger, options.join?.replica.dns?.url);
    }
    await this.#transports.bind();
    await this.#takeOver(options);
    const clientUrls = await this.#clientListeners.bind();
    if (options.servesWorkers === true) await this.#clientListeners.bindWorkerPort();
    await this.#metricsListeners.bind();
    this.#clientUrls = clientUrls;
    this.#context.config = withBoundPorts(this.#context.config, { peer: this.#transports.urls, client: this.#clientUrls });
    this.#logSettings();
    const { inMemory, dataDirectory } = this.#context.config.server;
    if (!inMemory) await warnOfOpenDirectories([dataDirectory, join(dataDirectory, "member"), join(dataDirectory, "member/snap")], logger);
    // Only after binding, so that the umask does not affect the permissions of socket files.
    if (options.privateFiles === true) makeFilesPrivate();
    await this.#startFirstInstance(options);
    if (options.countsCrashes === true) this.#console.recordStart();
    this.#metricsListeners.startStatus = undefined;
    this.#ready = readyWithin(this.#readyTimeoutMs, {
      ready: this.#supervisor.ready,
      notReadyReason: () => this.#supervisor.outage?.message ?? this.#supervisor.instance?.notReadyReason,
      clock,
      logger,
    });
    await this.#serve();
  }

  async #startFirstInstance({ waitsForSpace, onStatus }: InternalStartOptions): Promise<void> {
    const { clock, logger, signal } = this.#context;
    const { message } = shortageError("space");
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await this.#supervisor.start();
      } catch (error) {
        if (waitsForSpace !== true || this.#transports.spent || shortageIn(error) !== "space") throw error;
        if (attempt === 1) logger.error({ error: String(error) }, message);
      }
      onStatus?.(message);
      this.#metricsListeners.startStatus = message;
      await this.#metricsListeners.serve();
      await pause(clock, Math.min(attempt * SPACE_RETRY_MS, SPACE_RETRY_MS_MAX), signal);
    }
  }

  /**
   * Runs before the client ports are bound. It may take minutes, and other members serve clients
   * meanwhile.
   */
  async #takeOver({ privateFiles, onStatus }: StartOptions): Promise<void> {
    const { disk, signal } = this.#context;
    if (!(await needsTakeover(this.#context.config.server, disk))) return;
    const report = (status: string): void => {
      this.#metricsListeners.startStatus = status;
      onStatus?.(status);
    };
    report("taking over the data of etcd");
    // The peer ports are known to be free. While they are open, etcd's leader makes a new TLS
    // connection for every message that is rejected. The first instance binds them again.
    await this.#transports.release();
    await this.#metricsListeners.bind();
    await this.#metricsListeners.serve();
    const allow = privateFiles === true ? makeFilesPrivate() : undefined;
    try {
      await takeOverEtcd(this.#context.config.server, this.#dependencies(), { signal, onStatus: report });
    } finally {
      allow?.();
    }
    report("took over the data of etcd, opening the store");
  }

  #logSettings(): void {
    const { server, shown } = this.#context.config;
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
    this.#context.logger.info(fields, "starting an etcd server");
  }

  /** Starts one server instance: everything except the client-facing listeners. */
  async #startInstance(): Promise<Server> {
    const { clock, logger, disk } = this.#context;
    const { server: config, backup } = this.#context.config;
    // Deleted files look like damage, and a full volume may be emptied or unmounted. A restart
    // without the files would found a new, empty cluster.
    if (this.#hasStarted && !(await holdsMember(config, { disk, logger }))) {
      throw new DirectoryLostError(config.dataDirectory, "the member's data was removed while it was running");
    }
    const { join: joining, onWarning = warn, onWaiting } = this.#options;
    const backupOptions = backup && (await (await import("../continuous-backup/index.ts")).prepareBackup(backup, this.#context.signal));
    const hasOpenPeerPort = !this.#context.config.insecure && peerExposure(this.#context) !== undefined;
    const transport = await this.#transports.take();
    try {
      const instance = await Server.start({
        config: { ...config, replica: joining?.replica, hasOpenPeerPort, forceNewCluster: config.forceNewCluster && !this.#hasStarted },
        deps: this.#dependencies(),
        transport,
        fetchMembers: this.#transports.membersFetcher(transport),
        joinNetwork: this.#transports.joinNetwork(joining?.access),
        discoverCluster: this.#discovery(),
        suspectsDisk: this.#readFaults > 1,
        ...backupOptions,
        observer: {
          ...metricsObserver(this.metrics, () => this.#memberId, clock),
          // Later, so that an exception in the program's callback cannot stop the member.
          onWarning: (code, text) => queueMicrotask(() => onWarning(code, text)),
          onWaiting: (reason) => queueMicrotask(() => onWaiting?.(reason)),
        },
        onIdentity: ({ memberId }) => {
          if (this.#memberId === memberId) return;
          // Log this only now, so that a start that fails earlier does not warn about tokens.
          if (this.#memberId === undefined && this.#context.config.authTokens.kind === "simple")
            logger.warn({}, "simple token is not cryptographically signed");
          this.#memberId = memberId;
          this.#transports.observe(memberId);
        },
      });
      this.#hasStarted = true;
      return instance;
    } catch (error) {
      await transport.close();
      throw error;
    }
  }

  /**
   * Invariant: clients never see a restarted instance while it replays its log. The store may lag
   * (after a full disk) or be empty (after damage), so the replay passes through earlier states,
   * including those without authentication. As at the first start, clients get the instance only
   * when it is ready, or when it is healing and rejects them itself.
   */
  async #whenReplayed(instance: Server): Promise<Server> {
    if (this.#supervisor.outage === undefined || instance.outage !== undefined) return instance;
    const { clock, logger, signal } = this.#context;
    const ready = unlessAborted(instance.ready, signal);
    // The supervisor handles an instance that has failed, and closes it after an abort.
    await readyWithin(0, { ready, notReadyReason: () => instance.notReadyReason, clock, logger }).catch(() => undefined);
    return instance;
  }

  #dependencies(): ServerDependencies {
    return { ...serverDependencies(this.#context, this.#lockTimeoutMs, this.#tokens), processVitals: () => this.#console.vitals() };
  }

  #discovery(): (() => Promise<InitialCluster>) | undefined {
    const { clock, logger, signal } = this.#context;
    const { discovery, server: config } = this.#context.config;
    if (discovery === undefined) return undefined;
    return () => discoverCluster({ discovery, config, clock, logger, signal });
  }

  #currentServices(): Services {
    const { outage, instance } = this.#supervisor;
    if (outage === undefined) return this.server.services;
    return rejectingServices(outage, () =>
      instance === undefined ? { server: SERVER_VERSION, cluster: "not_decided", storage: "unknown" } : instance.services.health.versions(),
    );
  }

  handOver(intent: Intent, withinMs: number): Promise<boolean> {
    return this.server.handOver(intent, withinMs);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close().finally(() => {
      this.#status = "closed";
    });
    return this.#closing;
  }

  #follow(instance: Server): void {
    const { peer, client } = this.#context.config.tls;
    bindMetrics(this.metrics, instance, (peer?.secrets ?? client?.secrets) !== undefined);
    instance.onLeaderChanged((leader) => this.#leaderChanges.changed(hexId(leader)));
    if (this.#status !== "waiting") return;
    // A restarted instance has found its leader already.
    if (instance.leader !== 0n) this.#leaderChanges.changed(hexId(instance.leader));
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

  async #serve(): Promise<void> {
    const { logger } = this.#context;
    await this.#metricsListeners.serve();
    if (!this.#clientListeners.isBound) return;
    const { beforeServing } = this.#options;
    this.#clientListeners.isHeld = beforeServing !== undefined;
    await this.#clientListeners.createServers(this.#console.httpPlugin());
    // During a lasting outage, respond with errors, also to probes. Otherwise clients wait briefly
    // until the member is ready.
    if (this.services.health.outage() !== undefined) this.#clientListeners.accept();
    this.#supervisor.ready.then(
      async () => {
        if (beforeServing !== undefined) await beforeServing(this.#context);
        this.#clientListeners.isHeld = false;
        this.#clientListeners.accept();
        if (this.#closing !== undefined) return;
        logger.info({ name: this.name }, "ready to serve client requests");
        for (const url of this.#clientUrls) {
          const secure = isSecure(parseUrl(url));
          logger.info(
            { address: url },
            secure ? "serving client traffic securely" : "serving client traffic insecurely; this is strongly discouraged!",
          );
        }
        this.#warnOfExposure();
        this.#console.logUrl(this.#clientUrls);
        void this.#console.openRecorder();
      },
      () => undefined,
    );
  }

  /** Other members have etcd's defaults, and `doctor` reports them. */
  #warnOfExposure(): void {
    const { join: joining, onWarning = warn } = this.#options;
    const text = joining && exposureWarning(this.#context, this.server.state.auth.enabled);
    if (text === undefined) return;
    this.#context.logger.warn({ reason: text }, "this replica is insecure");
    queueMicrotask(() => onWarning("HOLDFAST_INSECURE", text));
  }

  async #close(): Promise<void> {
    const isGraceful = this.#status !== "failed";
    this.#status = "closing";
    this.#abort.abort();
    this.#client?.close();
    this.#leaderChanges.end();
    // Close the client side first, so that clients do not see a partly stopped member.
    await this.#clientListeners.close(this.#metricsListeners);
    // All calls have ended; their last spans need not wait for the rest.
    const tracesSent = this.#clientListeners.closeTracer();
    // Close it while the directory lock is still held.
    await this.#console.close(isGraceful);
    await this.#supervisor.close();
    await this.#transports.release();
    await this.#context.config.injected.passwords?.close();
    await tracesSent;
  }
}

/** Wraps a restart error that cannot be retried. */
function toFailure(error: unknown): ServerFailedError {
  const cause = error instanceof Error ? error : new Error(String(error));
  return new ServerFailedError("storage", cause.message, { cause });
}
