/**
 * Gives a process access to the member of its data directory, for as long as the process wants it.
 * The process calls the host's member until the host ends, and then tries to become the host.
 *
 * Invariant: a process only ever uses one cluster. Once it has seen a cluster it creates no other,
 * and it fails if its data directory turns out to hold another one.
 */
import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { assert } from "../../base/assert.ts";
import { pause, unlessAborted } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { grpc } from "../../client/grpc/index.ts";
import { type Channel, inProcess } from "../../client/index.ts";
import { ConfigError } from "../../config/config.ts";
import { ServerFailedError } from "../../server/index.ts";
import type { EtcdServer } from "../handle/etcd-server.ts";
import { dialWorkerPort, type WorkerAccess } from "../listeners/worker-port.ts";
import { type JoinSettings, memberConfig } from "../replica/join-settings.ts";
import { findOwnAddress, type OwnAddress, type Peers, systemMachine } from "../replica/own-address.ts";
import { startInCluster } from "../start-in-cluster.ts";
import { HostDirectory, type HostFacts, type MemberFacts } from "./host-directory.ts";

/** How often the other processes check the host, and the host updates its file. */
const POLL_MS = 100;
const RESOLVE_MS = 500;
/** Kubernetes kills a pod 30 s after it has asked it to stop. */
const HAND_OVER_MS = 20_000;

export interface MemberAccessOptions {
  readonly settings: JoinSettings;
  readonly lockTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Ends the access. */
  readonly signal: AbortSignal;
  /** Called when a member becomes usable, and with undefined when it no longer is. */
  onChannel(channel: Channel | undefined): void;
  /** Called often while a member is usable. */
  onFacts(facts: MemberFacts): void;
  /** Undefined: the member serves. */
  onWaiting(reason: string | undefined): void;
  onWarning(code: string, text: string): void;
}

export class MemberAccess {
  readonly #options: MemberAccessOptions;
  readonly #directory: HostDirectory;
  readonly #machine = systemMachine();
  #member: EtcdServer | undefined;
  /** Why the member, which has been ready, cannot serve now. */
  #outage: string | undefined;
  #isServing = false;
  #clusterId: string | undefined;
  #instance = "";

  constructor(options: MemberAccessOptions) {
    this.#options = options;
    this.#directory = new HostDirectory(options.settings.dataDirectory);
  }

  /** The member, if it runs in this process. */
  get member(): EtcdServer | undefined {
    return this.#member;
  }

  /** Never resolves. Rejects with a fatal error or the signal's reason. Then call {@link stop}. */
  async run(): Promise<never> {
    await this.#followHost();
    throw await this.#host();
  }

  /** Returns true if the member has left the cluster. */
  async stop(how: "close" | "leave" | "failed"): Promise<boolean> {
    try {
      if (how === "failed" || this.#member === undefined || this.#options.settings.peers === undefined) return false;
      const intent = how === "leave" || (await this.#endsForGood()) ? "leave" : "close";
      return (await this.#member.handOver?.(intent, HAND_OVER_MS)) === true;
    } finally {
      await Promise.resolve(this.#member?.close()).finally(() => this.#directory.release());
    }
  }

  #endsForGood(): Promise<boolean> {
    const { settings, logger } = this.#options;
    return settings.endsForGood().catch((error: unknown) => {
      logger.warn({ error: String(error) }, "cannot determine whether this replica will return; it stays a member");
      return false;
    });
  }

  /** Returns when this process has become the host. */
  async #followHost(): Promise<void> {
    const { settings, clock, signal, onChannel, onFacts, onWaiting } = this.#options;
    // The file of a dead host remains until the next host has locked the directory and replaced it.
    let confirmed: string | undefined;
    let connected: string | undefined;
    while (!(await this.#directory.tryToHost())) {
      const host = this.#directory.read();
      const member = host?.instance === confirmed && host !== undefined ? this.#usableMember(host) : undefined;
      confirmed = host?.instance ?? confirmed;
      if (member !== undefined) {
        this.#requireSameCluster(member);
        onFacts(member);
        if (connected !== confirmed) onChannel(channelTo(member.workerAccess));
        connected = confirmed;
        onWaiting(host?.waitingFor);
      } else if (host !== undefined) {
        if (connected !== undefined) onChannel(undefined);
        connected = undefined;
        const user = `process ${host.pid} on ${host.hostname} uses ${settings.dataDirectory}`;
        onWaiting(host.waitingFor === undefined ? user : `${user}: ${host.waitingFor}`);
      }
      await pause(clock, POLL_MS, signal);
    }
    onChannel(undefined);
  }

  #usableMember(host: HostFacts): MemberFacts | undefined {
    const { peers, dataDirectory } = this.#options.settings;
    // Another container on the same volume. Its loopback interface is not this one's.
    if (host.hostname !== hostname()) return undefined;
    if (host.address === peers?.own?.text) return host.member;
    const message = `process ${host.pid} uses ${dataDirectory} with another address (${host.address ?? "none"}); give each replica its own dataDir`;
    throw new ConfigError([{ setting: "dataDir", message }]);
  }

  /** Runs the member until it fails. */
  async #host(): Promise<ServerFailedError> {
    const { settings, lockTimeoutMs, signal, onWarning } = this.#options;
    signal.throwIfAborted();
    this.#instance = randomUUID();
    this.#wait("the member is starting");
    const onWaiting = (reason: string | undefined): void => {
      this.#outage = reason;
      if (!this.#isServing && reason !== undefined && !signal.aborted) this.#wait(reason);
    };
    const member = await startInCluster(
      memberConfig(settings.config, await this.#ownAddress()),
      { signal, lockTimeoutMs, onWarning, onWaiting, servesWorkers: true },
      { ...settings.cluster, knownCluster: this.#clusterId },
    );
    this.#member = member;
    this.#requireSameCluster(member);
    await unlessAborted(member.ready, signal);
    return this.#serve(member);
  }

  async #ownAddress(): Promise<OwnAddress | undefined> {
    const { settings, clock, signal } = this.#options;
    if (settings.peers === undefined) return undefined;
    const hasData = existsSync(join(settings.dataDirectory, "member"));
    for (;;) {
      const own = await unlessAborted(findOwnAddress(settings.peers, this.#machine, hasData), signal);
      if (typeof own === "object") {
        this.#warnOfSinglePeer(settings.peers, own);
        return own;
      }
      this.#wait(own);
      await pause(clock, RESOLVE_MS, signal);
    }
  }

  /** No other founder can keep the only one from creating a second cluster. */
  #warnOfSinglePeer(peers: Peers, own: OwnAddress): void {
    if (peers.kind !== "list" || peers.urls.length > 1 || peers.first.text === own.url.text) return;
    const text = `peers has only ${peers.first.text}, which may create a second cluster if it loses its disk; add the other replicas to peers`;
    this.#options.onWarning("HOLDFAST_SINGLE_PEER", text);
  }

  /** Offers the member to this process and the others, until it fails. */
  async #serve(member: EtcdServer): Promise<ServerFailedError> {
    const { clock, signal, onChannel, onFacts, onWaiting } = this.#options;
    let failure: ServerFailedError | undefined;
    void member.failed.then((error) => {
      failure = error;
    });
    const facts = (): MemberFacts => ({ ...factsOf(member), ...(this.#outage === undefined ? {} : { status: "waiting" }) });
    const unsubscribe = member.onLeaderChanged(() => onFacts(facts()));
    this.#isServing = true;
    try {
      onFacts(facts());
      onChannel(inProcess([{ name: member.name, services: () => member.services }]).connect(member.name));
      while (failure === undefined) {
        onFacts(facts());
        onWaiting(this.#outage);
        this.#publish(facts(), this.#outage);
        await pause(clock, POLL_MS, signal);
      }
      return failure;
    } finally {
      unsubscribe();
      onChannel(undefined);
    }
  }

  #requireSameCluster({ clusterId }: Pick<MemberFacts, "clusterId">): void {
    this.#clusterId ??= clusterId;
    if (clusterId === this.#clusterId) return;
    const { dataDirectory } = this.#options.settings;
    const message = `this process has used cluster ${this.#clusterId}, but ${dataDirectory} now belongs to ${clusterId}; restart it to use that one`;
    throw new ServerFailedError("other-history", message);
  }

  #wait(reason: string): void {
    this.#publish(undefined, reason);
    this.#options.onWaiting(reason);
  }

  #publish(member: MemberFacts | undefined, waitingFor: string | undefined): void {
    const { settings, logger } = this.#options;
    const host = { instance: this.#instance, hostname: hostname(), pid: process.pid, address: settings.peers?.own?.text };
    try {
      this.#directory.publish({ ...host, member, waitingFor });
    } catch (error) {
      // The member survives a full disk, and the next call writes the file again.
      logger.debug({ error: String(error) }, "failed to publish the member to the other processes");
    }
  }
}

function factsOf({ name, id, clusterId, clientUrls, peerUrls, workerAccess, leader, status }: EtcdServer): MemberFacts {
  assert(workerAccess !== undefined, "the host's member has no port for workers");
  return { name, id, clusterId, clientUrls, peerUrls, workerAccess, leader, status };
}

function channelTo(access: WorkerAccess): Channel {
  return grpc({}, () => dialWorkerPort(access, "h2")).connect(`https://127.0.0.1:${access.port}`);
}
