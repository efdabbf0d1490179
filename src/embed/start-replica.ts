/** The object that `joinCluster` returns. It outlives the members that `MemberAccess` provides. */

import type { Socket } from "node:net";
import * as api from "../api/index.ts";
import { addAbortListener, removeAbortListener } from "../base/async/abort-listeners.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { silentLogger } from "../base/logger.ts";
import { systemClock } from "../base/system/clock.ts";
import { rejectOn } from "../base/system/runtime.ts";
import { type Channel, createClient, type EtcdClient } from "../client/index.ts";
import { ServerFailedError, type Services } from "../server/index.ts";
import { sharedEmbeddingOf } from "./handle/embedding.ts";
import type { EtcdServer, EtcdStatus } from "./handle/etcd-server.ts";
import { LeaderChanges } from "./handle/leader-changes.ts";
import { nameOptionsIn } from "./handle/program-errors.ts";
import { readyWithin } from "./handle/ready.ts";
import { startOrReuse } from "./hot-reload.ts";
import { switchingHealth } from "./instance/switching-services.ts";
import { linkedServices } from "./link/channel.ts";
import { dialWorkerPort } from "./listeners/worker-port.ts";
import { type JoinSettings, readJoinSettings } from "./replica/join-settings.ts";
import type { JoinConfig, JoinOptions, Replica } from "./replica/replica.contract.ts";
import type { MemberFacts } from "./transports/host-directory.ts";
import { MemberAccess } from "./transports/shared-worker.ts";
import { SwitchingChannel } from "./transports/switching-channel.ts";
import { warn } from "./warning.ts";

/** A previous host may still be shutting down. */
const LOCK_TIMEOUT_MS = 10_000;
/** A start that takes longer emits a process warning, because most programs pass no logger. */
const WARN_MS = 20_000;

/** Resolves before the member is ready. @throws ConfigError, the signal's reason */
export async function startReplica(config: JoinConfig, options: JoinOptions): Promise<Replica> {
  // Bun lacks the pre-shared-key cipher that the processes of one host use.
  rejectOn(["bun", "deno"], "joinCluster");
  try {
    const settings = readJoinSettings(config, options);
    // The marker keeps a member of `startEtcd` with equal settings from being reused.
    const compared = { ...config, dataDir: settings.dataDirectory, isReplica: true };
    return (await startOrReuse(compared, options, async () => new RunningReplica(settings, options))) as Replica;
  } catch (error) {
    throw nameOptionsIn(error);
  }
}

class RunningReplica implements Replica {
  readonly ready: Promise<void>;
  readonly failed: Promise<ServerFailedError>;
  readonly client: EtcdClient;
  readonly services: Services;
  readonly #access: MemberAccess;
  readonly #channel: SwitchingChannel;
  readonly #ending = new AbortController();
  readonly #leaderChanges = new LeaderChanges(() => this.leader);
  /** Settles when the access has ended and its member is closed. */
  readonly #stopped: Promise<boolean>;
  #how: "close" | "leave" | undefined;
  #facts: MemberFacts | undefined;
  #status: EtcdStatus = "starting";
  #waitingFor: string | undefined;
  #settleReady: { resolve: () => void; reject: (error: unknown) => void } | undefined;
  #settleFailed: ((error: ServerFailedError) => void) | undefined;

  constructor(settings: JoinSettings, options: JoinOptions) {
    const { signal, lockTimeoutMs = LOCK_TIMEOUT_MS, readyTimeoutMs = 0, onStatus, onWarning = warn } = options;
    const { clock = systemClock(), logger = silentLogger } = settings.config;
    signal?.throwIfAborted();
    this.#channel = new SwitchingChannel(() => this.#waitingFor ?? "the member is not ready", settings.explain);
    this.failed = new Promise((resolve) => {
      this.#settleFailed = resolve;
    });
    const transport = { local: false, connect: () => this.#channel, embedding: sharedEmbeddingOf(this) };
    this.client = createClient({ endpoints: [this.#channel.endpoint], transport, credentials: settings.cluster.credentials, clock });
    this.services = { ...linkedServices(this.#channel), health: switchingHealth(() => this.#hosted("services.health").services.health) };
    const ready = new Promise<void>((resolve, reject) => {
      this.#settleReady = { resolve, reject };
    });
    this.ready = readyWithin(readyTimeoutMs, { ready, notReadyReason: () => this.#waitingFor, clock, logger });
    this.#access = new MemberAccess({
      ...{ settings, lockTimeoutMs, clock, logger, onWarning, signal: this.#ending.signal },
      onChannel: (channel) => this.#onChannel(channel),
      onFacts: (facts) => this.#onFacts(facts),
      onWaiting: (reason) => {
        if (reason !== undefined && reason !== this.#waitingFor) onStatus?.(reason);
        this.#waitingFor = reason;
      },
    });

    const onAbort = (): void => this.#end("close", signal?.reason);
    addAbortListener(signal, onAbort);
    const warning = clock.timer(WARN_MS, () => onWarning("HOLDFAST_JOIN_WAITING", `joinCluster is still waiting: ${this.#waitingFor}`));
    const afterStart = (): void => {
      warning.cancel();
      removeAbortListener(signal, onAbort);
    };
    ready.then(afterStart, afterStart);
    this.#stopped = this.#access.run().catch((error: unknown) => this.#stop(nameOptionsIn(error)));
    this.#stopped.catch((error: unknown) => logger.error({ error: String(error) }, "failed to close the member"));
  }

  get name(): string {
    return this.#known.name;
  }

  get id(): string {
    return this.#known.id;
  }

  get clusterId(): string {
    return this.#known.clusterId;
  }

  get clientUrls(): readonly string[] {
    return this.#facts?.clientUrls ?? [];
  }

  get peerUrls(): readonly string[] {
    return this.#facts?.peerUrls ?? [];
  }

  get leader(): string | undefined {
    return (this.#access.member ?? this.#facts)?.leader;
  }

  get isLeader(): boolean {
    return this.#access.member?.isLeader === true;
  }

  get isHost(): boolean {
    return this.#access.member !== undefined;
  }

  get status(): EtcdStatus {
    return this.#status === "ready" && this.#facts?.status !== "ready" ? "waiting" : this.#status;
  }

  get waitingFor(): string | undefined {
    return this.#waitingFor;
  }

  get leaderChanged(): AsyncIterable<string> {
    return this.#leaderChanges;
  }

  get metrics(): EtcdServer["metrics"] {
    return this.#hosted("metrics").metrics;
  }

  get server(): EtcdServer["server"] {
    return this.#hosted("server").server;
  }

  onLeaderChanged(listener: (leader: string) => void): () => void {
    return this.#leaderChanges.listen(listener);
  }

  dial(): Socket | undefined {
    return this.#facts === undefined ? undefined : dialWorkerPort(this.#facts.workerAccess, "http/1.1");
  }

  async close(): Promise<void> {
    await this.#close("close");
  }

  leave(): Promise<boolean> {
    return this.#close("leave");
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  get #known(): MemberFacts {
    if (this.#facts === undefined) throw new EtcdError("not-started", GrpcCode.FailedPrecondition, "the member is not ready yet");
    return this.#facts;
  }

  #hosted(what: string): EtcdServer {
    const { member } = this.#access;
    if (member !== undefined) return member;
    throw new EtcdError("not-host", GrpcCode.FailedPrecondition, `${what} needs a member that runs in this process; check isHost first`);
  }

  #onChannel(channel: Channel | undefined): void {
    this.#channel.switchTo(channel);
    if (this.#how !== undefined) return;
    if (channel === undefined) {
      if (this.#status === "ready") this.#status = "waiting";
      return;
    }
    this.#status = "ready";
    this.#waitingFor = undefined;
    this.#settleReady?.resolve();
  }

  #onFacts(facts: MemberFacts): void {
    const { leader } = facts;
    const before = this.#facts?.leader;
    this.#facts = facts;
    if (leader === undefined || leader === before) return;
    this.#leaderChanges.changed(leader);
  }

  async #close(how: "close" | "leave"): Promise<boolean> {
    this.#end(how, api.rpcError("server-stopped"));
    try {
      return await this.#stopped;
    } finally {
      this.#status = "closed";
    }
  }

  #end(how: "close" | "leave", reason: unknown): void {
    if (this.#how !== undefined) return;
    this.#how = how;
    this.#status = "closing";
    this.client.close();
    this.#leaderChanges.end();
    this.#ending.abort(reason);
  }

  #stop(error: unknown): Promise<boolean> {
    this.#settleReady?.reject(error);
    if (this.#how !== undefined) {
      this.#channel.end(api.rpcError("server-stopped"));
      return this.#access.stop(this.#how);
    }
    const message = error instanceof Error ? error.message : String(error);
    const failure = error instanceof ServerFailedError ? error : new ServerFailedError("storage", message, { cause: error });
    this.#status = "failed";
    this.#channel.end(failure);
    this.#settleFailed?.(failure);
    return this.#access.stop("failed");
  }
}
