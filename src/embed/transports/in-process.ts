/**
 * Runs a complete member in this thread, like etcd's embed package for Go. It installs no signal
 * handlers, never exits the process, keeps no global state, and releases everything on `close()`.
 * The other two transports lead to a member that runs here.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { SERVER_VERSION } from "../../api/versions.ts";
import { BytePool } from "../../base/async/byte-pool.ts";
import { pause, settlesWithin, unlessAborted } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { hexId } from "../../base/ids.ts";
import { type Logger, silentLogger } from "../../base/logger.ts";
import { Scheduler } from "../../base/scheduler/scheduler.ts";
import { systemClock } from "../../base/system/clock.ts";
import { collectNearLimit } from "../../base/system/garbage-collector.ts";
import { systemRandom } from "../../base/system/random.ts";
import { requireCodeGeneration } from "../../base/system/runtime.ts";
import { inProcess } from "../../client/index.ts";
import { ConfigError, type ConfigProblem, type ResolvedConfig, withBoundPorts } from "../../config/config.ts";
import { listFeatures } from "../../config/feature-gates.ts";
import { isSecure, parseUrl } from "../../config/urls.ts";
import { bindMetrics, countedKv, ServerMetrics } from "../../observability/metrics/index.ts";
import {
  damageIn,
  type Intent,
  RejoiningError,
  RestartingError,
  type Server,
  ServerFailedError,
  type Services,
  shortageError,
  shortageIn,
  UnreadableDiskError,
} from "../../server/index.ts";
import { isReadFault } from "../../storage/backend/index.ts";
import type { Connection, MemberEvents, MemberIdentity, MemberTransport, ServingStatus } from "../handle/member-transport.ts";
import { limitExplainer } from "../handle/program-errors.ts";
import { readyWithin } from "../handle/ready.ts";
import { openTokens } from "../instance/auth-tokens.ts";
import { type EmbedContext, httpBasics } from "../instance/context.ts";
import { deferOf, diskOf, serverDependencies } from "../instance/dependencies.ts";
import { directoryWarnings, rejectBuildOutput } from "../instance/directory-checks.ts";
import { openClientPort, openPeerPort, plaintextWarning } from "../instance/exposure.ts";
import { InstanceStarter } from "../instance/instance-starter.ts";
import { isOutOfService } from "../instance/out-of-service.ts";
import { PeerTransports } from "../instance/peer-transports.ts";
import { makeFilesPrivate, warnOfOpenDirectories } from "../instance/private-files.ts";
import { RunningReads } from "../instance/running-reads.ts";
import type { InternalStartOptions } from "../instance/start-options.ts";
import { Supervisor } from "../instance/supervisor.ts";
import { rejectingServices, switchingServices } from "../instance/switching-services.ts";
import { needsTakeover, takeOverEtcd } from "../instance/take-over.ts";
import { ClientListeners } from "../listeners/client-listeners.ts";
import { MemberConsole } from "../listeners/member-console.ts";
import { MetricsListeners } from "../listeners/metrics-listeners.ts";

const TAKING_OVER = "taking over the data of etcd";
const SPACE_RETRY_MS = 1000;
const SPACE_RETRY_MS_MAX = 10_000;
/** How long clients' running calls may take to end when the member closes, except long reads. */
const CLOSE_GRACE_MS = 500;
/** Only long reads remain after this time. */
const SHORT_CALLS_MS = CLOSE_GRACE_MS + 100;
/** For a replica that may not serve, but has a vote already. */
const HAND_OVER_MS = 8000;

export class InProcessTransport implements MemberTransport {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly connection: Connection;
  readonly services: Services;
  readonly metrics: ServerMetrics;
  status: ServingStatus = "starting";
  readonly #options: InternalStartOptions;
  readonly #events: MemberEvents;
  readonly #context: EmbedContext;
  readonly #peers: PeerTransports;
  readonly #clientListeners: ClientListeners;
  readonly #metricsListeners: MetricsListeners;
  readonly #console: MemberConsole;
  readonly #starter: InstanceStarter;
  readonly #supervisor: Supervisor<Server, ServerFailedError>;
  readonly #reads = new RunningReads();
  readonly #closing = new AbortController();
  readonly #firstReady = Promise.withResolvers<void>();
  #starting: Promise<void> | undefined;
  #clientUrls: readonly string[] = [];
  #fatalError: ServerFailedError | undefined;
  /** The last outages in a row that a failed read has caused. */
  #readFaults = 0;
  /** Set until the replica is first ready, if only authentication can protect its client port. */
  #openClientPort: ConfigProblem | undefined;

  constructor(config: ResolvedConfig, options: InternalStartOptions, events: MemberEvents) {
    const { injected, server } = config;
    this.#options = options;
    this.#events = events;
    this.clock = injected.clock ?? systemClock();
    this.logger = injected.logger ?? silentLogger;
    this.metrics = new ServerMetrics({ extensive: config.extensiveMetrics });
    if (!server.inMemory)
      this.metrics.measureFiles({ store: join(server.dataDirectory, "member", "snap"), wal: server.walDirectory }, systemClock());
    for (const { name, stage, on } of listFeatures(config.featureGates)) this.metrics.setFeature(name, stage, on);
    const switching = switchingServices(() => this.#currentServices());
    const services = { ...switching, kv: countedKv(switching.kv, this.metrics.traffic) };
    this.services = this.#reads.track(services);
    const channel = inProcess([{ name: server.name, services: () => this.services }]).connect(server.name);
    this.connection = { channel, isShared: false, explain: limitExplainer(server) };
    const context: EmbedContext = {
      config,
      tls: {},
      tokens: undefined,
      ownsHeap: options.ownsHeap ?? false,
      pool: new BytePool(this.clock, config.memory.poolBytes),
      scheduler: new Scheduler(this.clock, deferOf(config), this.metrics.scheduling),
      logger: this.logger,
      clock: this.clock,
      random: injected.random ?? systemRandom(),
      disk: diskOf(config),
      metrics: this.metrics,
      services,
      signal: this.#closing.signal,
      instance: () => this.#supervisor.instance,
      server: () => this.server,
      isServing: () => this.status === "ready" && this.#fatalError === undefined && !this.#closing.signal.aborted,
      isOutOfService: () => isOutOfService(this.#supervisor, this.#fatalError !== undefined),
      fatalError: () => this.#fatalError,
    };
    this.#context = context;
    this.#peers = new PeerTransports(context);
    this.#clientListeners = new ClientListeners(context);
    this.#metricsListeners = new MetricsListeners(context);
    this.#console = new MemberConsole(context);
    const processVitals = (): ReturnType<MemberConsole["vitals"]> => this.#console.vitals();
    const takeover = { isNeeded: () => needsTakeover(server, context.disk), run: () => this.#takeOver() };
    const onWaiting = (reason: string | undefined): void => {
      this.#metricsListeners.reportStart(reason);
      options.onWaiting?.(reason);
    };
    const { onWarning } = events;
    const parts = { context, options, peers: this.#peers, processVitals, takeover, onWarning, onWaiting };
    this.#starter = new InstanceStarter({ ...parts, openClientPort: () => this.#openClientPort });
    this.#supervisor = this.#createSupervisor();
  }

  get server(): Server {
    const { instance } = this.#supervisor;
    if (instance === undefined) throw new EtcdError("not-started", GrpcCode.FailedPrecondition, "the member is not started");
    return instance;
  }

  get identity(): MemberIdentity | undefined {
    const { instance } = this.#supervisor;
    if (instance === undefined) return undefined;
    return {
      name: this.#context.config.server.name,
      id: hexId(instance.memberId),
      clusterId: hexId(instance.clusterId),
      clientUrls: this.#clientUrls,
      peerUrls: this.#peers.urls,
      workerAccess: this.#clientListeners.workerAccess,
    };
  }

  get leader(): string | undefined {
    const { leader } = this.server;
    return leader === 0n ? undefined : hexId(leader);
  }

  get isLeader(): boolean {
    return this.server.isLeader;
  }

  get waitingFor(): string | undefined {
    return this.#supervisor.outage?.message ?? this.#supervisor.instance?.notReadyReason;
  }

  start(): Promise<void> {
    this.#starting = this.#start();
    return this.#starting;
  }

  handOver(intent: Intent, withinMs: number): Promise<boolean> {
    return this.server.handOver(intent, withinMs);
  }

  async close(): Promise<void> {
    const isGraceful = this.#fatalError === undefined;
    this.#closing.abort();
    // A pending start may still bind a port.
    await Promise.allSettled([this.#starting]);
    // Close the client side first, so that clients do not see a partly stopped member.
    await this.#finishCalls();
    // All calls have ended; their last spans need not wait for the rest.
    const tracesSent = this.#clientListeners.closeTracer();
    // Close it while the directory lock is still held.
    await this.#console.close(isGraceful);
    await this.#supervisor.close();
    await this.#peers.release();
    await this.#context.config.injected.passwords?.close();
    await tracesSent;
  }

  /**
   * Long reads get the request timeout, as in etcd. Leadership moves without waiting for them, but
   * after the other calls, because a leader change can fail a write.
   */
  async #finishCalls(): Promise<void> {
    const { clock } = this;
    const longReadsMs = this.#fatalError === undefined ? httpBasics(this.#context).requestTimeoutMs : 0;
    const finished = Promise.all([
      this.#clientListeners.close(this.#metricsListeners, { graceMs: CLOSE_GRACE_MS, longReadsMs: Math.max(CLOSE_GRACE_MS, longReadsMs) }),
      longReadsMs > 0 && settlesWithin(clock, longReadsMs, this.#reads.idle()),
    ]);
    if (!(await settlesWithin(clock, SHORT_CALLS_MS, finished))) await this.#supervisor.instance?.prepareClose();
    await finished;
  }

  async #start(): Promise<void> {
    const [context, options] = [this.#context, this.#options];
    const { clock, logger } = context;
    const { client, clientHttp, metrics } = context.config.listen;
    if (client.length + clientHttp.length + metrics.length > 0 || options.servesWorkers === true) requireCodeGeneration();
    collectNearLimit(() => (context.ownsHeap ? undefined : (this.#supervisor.instance?.heapBytes ?? 0)), context.signal);
    for (const notice of context.config.notices) logger[notice.level](notice.fields, notice.message);
    rejectBuildOutput(context.config);
    for (const { code, text } of directoryWarnings(context.config)) this.#warn(code, text);
    context.tokens = await openTokens(context.config.authTokens, clock);
    if (context.config.tls.client !== undefined || context.config.tls.peer !== undefined) {
      const { openMemberTls } = await import("../../config/open-tls.ts");
      context.tls = await openMemberTls(context.config, logger, options.join?.replica.dns?.url);
    }
    if (options.join !== undefined) this.#checkPorts();
    await this.#peers.bind();
    // A takeover may take minutes, so it runs before the client ports are bound. Other members serve
    // clients meanwhile.
    if (await needsTakeover(context.config.server, context.disk)) {
      // The peer ports are known to be free. While they are open, etcd's leader makes a new TLS
      // connection for every message that is rejected. The first instance binds them again.
      await this.#peers.release();
      this.#metricsListeners.reportStart(TAKING_OVER);
      await this.#metricsListeners.open();
      await this.#takeOver();
    }
    this.#clientUrls = await this.#clientListeners.bind();
    if (options.servesWorkers === true) await this.#clientListeners.bindWorkerPort();
    await this.#metricsListeners.open();
    context.config = withBoundPorts(context.config, { peer: this.#peers.urls, client: this.#clientUrls });
    this.#logSettings();
    const { inMemory, dataDirectory } = context.config.server;
    if (!inMemory) await warnOfOpenDirectories([dataDirectory, join(dataDirectory, "member"), join(dataDirectory, "member/snap")], logger);
    // Only after binding, so that the umask does not affect the permissions of socket files.
    if (options.privateFiles === true) makeFilesPrivate();
    await this.#startFirstInstance();
    if (options.countsCrashes === true) this.#console.recordStart();
    await this.#serve();
  }

  /**
   * Invariant: a replica serves no other machine without a credential, unless its user has asked for
   * that. Authentication is a state of the cluster, so the client port's check ends when the replica
   * is ready, and connections wait until then. Other members have etcd's defaults.
   */
  #checkPorts(): void {
    const problem = openPeerPort(this.#context);
    if (problem !== undefined) throw new ConfigError([problem]);
    if (this.#options.enableAuthentication === undefined) this.#openClientPort = openClientPort(this.#context);
  }

  #onReady(): void {
    if (this.#openClientPort !== undefined && !this.server.state.auth.enabled) {
      const error = new ConfigError([this.#openClientPort]);
      const stop = (): void => {
        this.#events.onNotReady(error);
        this.#onFailed(toFailure(error));
      };
      void this.handOver("close", HAND_OVER_MS).then(stop, stop);
      return;
    }
    this.#openClientPort = undefined;
    this.status = "ready";
    this.#firstReady.resolve();
    this.#events.onReady();
  }

  #onFailed(failure: ServerFailedError): void {
    this.#fatalError = failure;
    // A port that still waits for the start would pass /livez.
    this.#clientListeners.accept();
    this.#events.onFailed(failure);
  }

  async #takeOver(): Promise<void> {
    const { privateFiles, onStatus, lockTimeoutMs = 0 } = this.#options;
    const { config, signal } = this.#context;
    const report = (status: string): void => {
      this.#metricsListeners.reportStart(status);
      onStatus?.(status);
    };
    report(TAKING_OVER);
    const allow = privateFiles === true ? makeFilesPrivate() : undefined;
    try {
      await takeOverEtcd(config.server, serverDependencies(this.#context, lockTimeoutMs), { signal, onStatus: report });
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
    this.logger.info(fields, "starting an etcd server");
  }

  async #startFirstInstance(): Promise<void> {
    const { waitsForSpace, onStatus } = this.#options;
    const { clock, logger, signal } = this.#context;
    const { message } = shortageError("space");
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await this.#supervisor.start();
      } catch (error) {
        if (waitsForSpace !== true || this.#peers.spent || shortageIn(error) !== "space") throw error;
        if (attempt === 1) logger.error({ error: String(error) }, message);
      }
      onStatus?.(message);
      this.#metricsListeners.reportStart(message);
      await pause(clock, Math.min(attempt * SPACE_RETRY_MS, SPACE_RETRY_MS_MAX), signal);
    }
  }

  async #serve(): Promise<void> {
    if (!this.#clientListeners.isBound) return;
    this.#clientListeners.isHeld = this.#options.enableAuthentication !== undefined || this.#openClientPort !== undefined;
    await this.#clientListeners.createServers(this.#console.httpPlugin());
    // During a lasting outage, respond with errors, also to probes. Otherwise clients wait briefly
    // until the member is ready.
    if (this.services.health.outage() !== undefined) this.#clientListeners.accept();
    void this.#firstReady.promise.then(() => this.#acceptClients());
  }

  async #acceptClients(): Promise<void> {
    const { logger, signal, config } = this.#context;
    const { enableAuthentication } = this.#options;
    if (enableAuthentication !== undefined) await enableAuthentication(this.#context);
    this.#clientListeners.isHeld = false;
    this.#clientListeners.accept();
    if (signal.aborted) return;
    logger.info({ name: config.server.name }, "ready to serve client requests");
    for (const url of this.#clientUrls) {
      const secure = isSecure(parseUrl(url));
      logger.info(
        { address: url },
        secure ? "serving client traffic securely" : "serving client traffic insecurely; this is strongly discouraged!",
      );
    }
    const warning = this.#options.join && plaintextWarning(this.#context, this.server.state.auth.enabled);
    if (warning !== undefined) this.#warn("HOLDFAST_INSECURE", warning);
    this.#console.logUrl(this.#clientUrls);
    void this.#console.openRecorder();
  }

  #warn(code: string, text: string): void {
    this.logger.warn({ code }, text);
    // Later, so that an exception in the program's callback cannot stop the member.
    queueMicrotask(() => this.#events.onWarning(code, text));
  }

  #createSupervisor(): Supervisor<Server, ServerFailedError> {
    return new Supervisor({
      clock: this.clock,
      logger: this.logger,
      startInstance: async () => this.#whenReplayed(await this.#starter.start({ suspectsDisk: this.#readFaults > 1 })),
      onStarted: (instance) => this.#follow(instance),
      onReady: () => this.#onReady(),
      onOutage: (outage) => {
        this.#readFaults = outage instanceof UnreadableDiskError ? this.#readFaults + 1 : 0;
        this.status = "waiting";
        this.#clientListeners.accept();
      },
      onFailed: (failure) => this.#onFailed(failure),
      outageOf: (failure) => this.#outageOf(failure),
      // Another process may have taken the port temporarily.
      mayRetry: (error) => shortageIn(error) !== undefined || isReadFault(error) || (error as { code?: unknown }).code === "EADDRINUSE",
      toFailure,
    });
  }

  #outageOf(error: ServerFailedError): EtcdError | undefined {
    const { failure } = error;
    if (failure === "replaced") return new RejoiningError({ cause: error });
    // A restart in memory would begin without the data.
    if (this.#context.config.server.inMemory || this.#peers.spent) return undefined;
    if (damageIn(error) !== undefined) return new RestartingError({ cause: error });
    if (isReadFault(error)) return new UnreadableDiskError({ cause: error });
    return failure === "space" || failure === "descriptors" ? shortageError(failure, { cause: error }) : undefined;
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

  #follow(instance: Server): void {
    const { peer, client } = this.#context.config.tls;
    bindMetrics(this.metrics, instance, (peer?.secrets ?? client?.secrets) !== undefined);
    instance.onLeaderChanged((leader) => this.#events.onLeaderChanged(hexId(leader)));
    // A restarted instance has found its leader already.
    if (this.status === "waiting" && instance.leader !== 0n) this.#events.onLeaderChanged(hexId(instance.leader));
  }

  #currentServices(): Services {
    const { outage, instance } = this.#supervisor;
    if (outage === undefined) return this.server.services;
    return rejectingServices(outage, () =>
      instance === undefined ? { server: SERVER_VERSION, cluster: "not_decided", storage: "unknown" } : instance.services.health.versions(),
    );
  }
}

/** Wraps an error of a start that cannot be retried. */
function toFailure(error: unknown): ServerFailedError {
  const cause = Error.isError(error) ? error : new Error(String(error));
  return new ServerFailedError("storage", cause.message, { cause });
}
