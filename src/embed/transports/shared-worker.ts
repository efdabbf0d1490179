/**
 * Reaches the member that the processes of one data directory share. One of them, the host, runs
 * the member. The others call it through its worker port, and one of them takes over when it ends.
 *
 * Invariant: a process only ever uses one cluster and those that recoveries replace it with. It
 * creates no other, and it fails if its data directory turns out to hold another one.
 */
import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { rpcError } from "../../api/index.ts";
import { assert } from "../../base/assert.ts";
import { pause, unlessAborted } from "../../base/async/waiting.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { grpc } from "../../client/grpc/index.ts";
import { type Channel, inProcess } from "../../client/index.ts";
import { ConfigError } from "../../config/config.ts";
import { ServerFailedError, type Services } from "../../server/index.ts";
import type { EtcdServer, WorkerAccess } from "../handle/etcd-server.ts";
import type { Connection, MemberEvents, MemberTransport, ServingStatus } from "../handle/member-transport.ts";
import { explainingChannel } from "../handle/program-errors.ts";
import { switchingHealth } from "../instance/switching-services.ts";
import { linkedServices } from "../link/channel.ts";
import { dialWorkerPort } from "../listeners/worker-port.ts";
import { HostDirectory } from "./host-directory.ts";
import { HostElection } from "./host-election.ts";
import { type HostFacts, type MemberFacts, readHostFile } from "./host-file.ts";
import type { HostOptions } from "./host-options.ts";
import type { Hosting } from "./hosting.ts";
import { SwitchingChannel } from "./switching-channel.ts";

/** How often the other processes check the host, and the host updates its file. */
const POLL_MS = 100;
/** How long the running calls of a host may take before it hands the member over. */
const FINISH_CALLS_MS = 5000;
/** A start that takes longer emits a process warning, because most programs pass no logger. */
const WARN_MS = 20_000;
/** For a reason that names a command. Most programs pass no logger, and would not show it otherwise. */
const COMMAND_WARN_MS = 2000;

export interface SharedWorkerOptions extends Pick<Connection, "credentials" | "explain"> {
  readonly dataDirectory: string;
  /** The `address` option. All processes of the directory that have peers must have the same one. */
  readonly address: string | undefined;
  readonly options: HostOptions;
  readonly hosting: Hosting;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Receives the reason for waiting whenever it changes. */
  readonly onStatus: ((status: string) => void) | undefined;
}

export class SharedWorkerTransport implements MemberTransport {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly connection: Connection;
  readonly services: Services;
  identity: MemberFacts | undefined;
  waitingFor: string | undefined;
  /** Whether the member has left the cluster. Valid after `close`. */
  hasLeft = false;
  readonly #options: SharedWorkerOptions;
  readonly #events: MemberEvents;
  readonly #directory: HostDirectory;
  readonly #election: HostElection;
  readonly #channel = new SwitchingChannel(() => this.waitingFor ?? "the member is not ready");
  readonly #closing = new AbortController();
  /** Settles when this process has released its member and the host's lock. */
  #stopped: Promise<void> | undefined;
  #slowStartWarning: Timer | undefined;
  #wasReady = false;
  #mustLeave = false;
  #clusterId: string | undefined;
  /** The last cluster that a recovery was seen to replace while there was no host. */
  #replacedId: string | undefined;
  /** The member, if this process is the host. */
  #member: EtcdServer | undefined;

  constructor(options: SharedWorkerOptions, events: MemberEvents) {
    const { clock, logger, credentials, explain } = options;
    this.clock = clock;
    this.logger = logger;
    this.#options = options;
    this.#events = events;
    this.#directory = new HostDirectory(options.dataDirectory);
    this.#election = new HostElection({ ...options, directory: this.#directory, onWarning: events.onWarning });
    this.connection = { channel: this.#channel, isShared: true, dataDirectory: options.dataDirectory, credentials, explain };
    const health = switchingHealth(() => this.#hosted("services.health").services.health);
    this.services = { ...linkedServices(explainingChannel(this.#channel, explain)), health };
  }

  get metrics(): EtcdServer["metrics"] {
    return this.#hosted("metrics").metrics;
  }

  get server(): EtcdServer["server"] {
    return this.#hosted("server").server;
  }

  get leader(): string | undefined {
    return (this.#member ?? this.identity)?.leader;
  }

  get isLeader(): boolean {
    return this.#member?.isLeader === true;
  }

  get isHost(): boolean {
    return this.#member !== undefined;
  }

  get status(): ServingStatus {
    if (!this.#wasReady) return "starting";
    return this.#channel.hasTarget && this.identity?.status === "ready" ? "ready" : "waiting";
  }

  /** Resolves immediately, because the member may start in another process. Calls wait for it. */
  async start(): Promise<void> {
    this.#warnIn(WARN_MS);
    this.#stopped = this.#run().catch((error: unknown) => this.#stop(error));
    this.#stopped.catch((error: unknown) => this.logger.error({ error: String(error) }, "failed to close the member"));
  }

  /** Makes `close` remove the member from the cluster. It has no effect after `close`. */
  leaveOnClose(): void {
    if (!this.#closing.signal.aborted) this.#mustLeave = true;
  }

  async close(): Promise<void> {
    this.#closing.abort(rpcError("server-stopped"));
    await this.#stopped;
  }

  /** Rejects with a fatal error, or after `close`. */
  async #run(): Promise<never> {
    for (;;) {
      await this.#followHost();
      await this.#hostUntilOutranked();
      await this.#stopHosting();
    }
  }

  async #hostUntilOutranked(): Promise<void> {
    const tenure = new AbortController();
    const check = (): void => {
      if (this.#isOutranked()) tenure.abort(rpcError("server-stopped"));
      else timer = this.clock.timer(POLL_MS, check);
    };
    // Also during the start, which may be waiting for something that only the requester has.
    let timer = this.clock.timer(POLL_MS, check);
    try {
      await this.#host(AbortSignal.any([this.#closing.signal, tenure.signal]));
    } catch (error) {
      if (!tenure.signal.aborted || this.#closing.signal.aborted) throw error;
    } finally {
      timer.cancel();
    }
  }

  #isOutranked(): boolean {
    try {
      return this.#election.isOutranked;
    } catch (error) {
      // The member survives a lack of file descriptors, and the next poll reads the file again.
      this.logger.debug({ error: String(error) }, "failed to check for a request to hand the member over");
      return false;
    }
  }

  /** The member returns immediately, so it does not leave. New calls wait for the next host. */
  async #stopHosting(): Promise<void> {
    const member = this.#member;
    this.logger.info({}, "handing the member over to a process that has more options");
    this.#channel.switchTo(undefined);
    this.#setWaitingFor("the member is moving to a process that has more options");
    for (let ms = 0; this.#channel.isBusy && ms < FINISH_CALLS_MS; ms += POLL_MS) await pause(this.clock, POLL_MS, undefined);
    if (member !== undefined) await this.#options.hosting.handOver(member, "move");
    await member?.close();
    this.#member = undefined;
    await this.#election.resign();
  }

  /** Calls the member of another process, until this process is the host. */
  async #followHost(): Promise<void> {
    const { dataDirectory } = this.#options;
    // The file of a dead host remains until the next host has locked the directory and replaced it.
    let confirmed: string | undefined;
    let connected: string | undefined;
    while (!(await this.#tryToHost())) {
      const host = readHostFile(dataDirectory);
      const member = host?.instance === confirmed && host !== undefined ? this.#usableMember(host) : undefined;
      confirmed = host?.instance ?? confirmed;
      if (member !== undefined) {
        // Only a recovery changes the cluster of a running host.
        if (connected !== confirmed) this.#requireSameCluster(member);
        this.#setFacts(member);
        if (connected !== confirmed) this.#connect(channelTo(member.workerAccess));
        connected = confirmed;
        this.#setWaitingFor(host?.waitingFor);
      } else if (host !== undefined) {
        this.#channel.switchTo(undefined);
        connected = undefined;
        await this.#lookForRecovery();
        const user = `process ${host.pid} on ${host.hostname} uses ${dataDirectory}`;
        const reason = host.waitingFor === undefined ? user : `${user}: ${host.waitingFor}`;
        // That process may be dead, because only the next host replaces its file.
        this.#setWaitingFor(this.#mustNotFound ? `${reason}; this process has neither peers nor dns, so it will not take over` : reason);
      } else if (this.#mustNotFound) {
        this.#setWaitingFor(`${dataDirectory} belongs to a replica that has stopped, and this process has neither peers nor dns`);
      }
      await pause(this.clock, POLL_MS, this.#closing.signal);
    }
    this.#channel.switchTo(undefined);
  }

  get #mustNotFound(): boolean {
    return this.#clusterId === undefined && this.#election.lacksPeers;
  }

  async #tryToHost(): Promise<boolean> {
    return !this.#mustNotFound && this.#election.tryToHost();
  }

  #usableMember(host: HostFacts): MemberFacts | undefined {
    const { address, dataDirectory } = this.#options;
    // Another container on the same volume. Its loopback interface is not this one's.
    if (host.hostname !== hostname()) return undefined;
    if (host.address !== address) {
      const advice = "give each replica its own dataDir, and call attach in a script";
      const message = `process ${host.pid} uses ${dataDirectory} with another address (${host.address ?? "none"}); ${advice}`;
      throw new ConfigError([{ setting: "dataDir", message }]);
    }
    return this.#election.follow(host) ? host.member : undefined;
  }

  /** Starts the member and offers it to this process and the others, until it fails or is aborted. */
  async #host(signal: AbortSignal): Promise<never> {
    signal.throwIfAborted();
    const instance = randomUUID();
    let isServing = false;
    let outage: string | undefined;
    const report = (facts: MemberFacts | undefined, reason: string | undefined): void => {
      this.#publish(instance, facts, reason);
      this.#setWaitingFor(reason);
    };
    const onWaiting = (reason: string | undefined): void => {
      outage = reason;
      if (!isServing && reason !== undefined && !signal.aborted) report(undefined, reason);
    };
    report(undefined, "the member is starting");
    await this.#lookForRecovery();
    const { onWarning } = this.#events;
    const member = await this.#options.hosting.start({ signal, knownCluster: this.#clusterId, onWaiting, onWarning });
    this.#member = member;
    this.#requireSameCluster(member);
    report(undefined, this.waitingFor);
    await unlessAborted(member.ready, signal);

    isServing = true;
    let failure: ServerFailedError | undefined;
    void member.failed.then((error) => {
      failure = error;
    });
    const refresh = (): void => this.#setFacts(factsOf(member, outage));
    const unsubscribe = member.onLeaderChanged(refresh);
    try {
      refresh();
      this.#connect(inProcess([{ name: member.name, services: () => member.services }]).connect(member.name));
      while (failure === undefined) {
        refresh();
        report(this.identity, outage);
        await pause(this.clock, POLL_MS, signal);
      }
      throw failure;
    } finally {
      unsubscribe();
    }
  }

  #publish(instance: string, member: MemberFacts | undefined, waitingFor: string | undefined): void {
    const { address, options } = this.#options;
    const startingAccess = member === undefined ? this.#member?.workerAccess : undefined;
    const own = { hostname: hostname(), pid: process.pid, address, options, handsOver: true };
    try {
      this.#directory.publish({ ...own, instance, member, startingAccess, waitingFor });
    } catch (error) {
      // The member survives a full disk, and the next call writes the file again.
      this.logger.debug({ error: String(error) }, "failed to publish the member to the other processes");
    }
  }

  /** A failed host stops without `close`, so that another process can take over. */
  async #stop(error: unknown): Promise<void> {
    this.#slowStartWarning?.cancel();
    const member = this.#member;
    try {
      if (!this.#closing.signal.aborted) return this.#fail(error);
      this.#channel.end(rpcError("server-stopped"));
      if (member !== undefined) this.hasLeft = await this.#options.hosting.handOver(member, this.#mustLeave ? "leave" : "close");
    } finally {
      await Promise.resolve(member?.close()).finally(() => this.#directory.release());
    }
  }

  #fail(error: unknown): void {
    // `joinCluster` rejects with the error itself, such as a `ConfigError`.
    this.#events.onNotReady(error);
    const message = Error.isError(error) ? error.message : String(error);
    const failure = error instanceof ServerFailedError ? error : new ServerFailedError("storage", message, { cause: error });
    this.#channel.end(failure);
    this.#events.onFailed(failure);
  }

  #connect(channel: Channel): void {
    this.#channel.switchTo(channel);
    if (this.#closing.signal.aborted) return;
    this.#wasReady = true;
    this.waitingFor = undefined;
    this.#slowStartWarning?.cancel();
    this.#events.onReady();
  }

  #setFacts(facts: MemberFacts): void {
    const before = this.identity?.leader;
    this.identity = facts;
    this.#clusterId = facts.clusterId;
    if (facts.leader !== undefined && facts.leader !== before) this.#events.onLeaderChanged(facts.leader);
  }

  #setWaitingFor(reason: string | undefined): void {
    const { onStatus } = this.#options;
    if (reason !== undefined && reason !== this.waitingFor) {
      onStatus?.(reason);
      if (!this.#wasReady && reason.includes("holdfastutl ")) this.#warnIn(COMMAND_WARN_MS);
    }
    this.waitingFor = reason;
  }

  #warnIn(ms: number): void {
    const warn = (): void => this.#events.onWarning("HOLDFAST_JOIN_WAITING", `joinCluster is still waiting: ${this.waitingFor}`);
    this.#slowStartWarning?.cancel();
    if (!this.#closing.signal.aborted) this.#slowStartWarning = this.clock.timer(ms, warn);
  }

  async #lookForRecovery(): Promise<void> {
    const id = this.#clusterId;
    if (id !== undefined && (await this.#options.hosting.isLeaving(id))) this.#replacedId = id;
  }

  #requireSameCluster({ clusterId }: Pick<MemberFacts, "clusterId">): void {
    this.#clusterId ??= clusterId;
    if (clusterId === this.#clusterId || this.#replacedId === this.#clusterId) return;
    const { dataDirectory } = this.#options;
    const message = `this process has used cluster ${this.#clusterId}, but ${dataDirectory} now belongs to ${clusterId}; restart it to use that one`;
    throw new ServerFailedError("other-history", message);
  }

  #hosted(what: string): EtcdServer {
    if (this.#member !== undefined) return this.#member;
    throw new EtcdError("not-host", GrpcCode.FailedPrecondition, `${what} needs a member that runs in this process; check isHost first`);
  }
}

function factsOf(member: EtcdServer, outage: string | undefined): MemberFacts {
  const { name, id, clusterId, clientUrls, peerUrls, workerAccess, leader, status } = member;
  assert(workerAccess !== undefined, "the host's member has no port for workers");
  return { name, id, clusterId, clientUrls, peerUrls, workerAccess, leader, status: outage === undefined ? status : "waiting" };
}

function channelTo(access: WorkerAccess): Channel {
  return grpc({}, () => dialWorkerPort(access, "h2")).connect(`https://127.0.0.1:${access.port}`);
}
