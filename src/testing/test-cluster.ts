/** In-process clusters for testing how a program handles member failures. */

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { performance } from "node:perf_hooks";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { realTimers } from "../base/system/timers.ts";
import { type EtcdClient, FLAG, type LocalMember, type LocalServices, localClient, OptionNames } from "../client/index.ts";
import type { EtcdConfig } from "../config/index.ts";
import { startEtcd } from "../embed/start.ts";
import type { EtcdServer } from "../embed/start-etcd.ts";
import { MemoryNetwork } from "../net/peer/index.ts";
import { fixture, type Hooks } from "./fixture.ts";
import { Gate, gatedClock, gatedServices } from "./gate.ts";
import { adviceForSetting } from "./options.ts";
import { VirtualClock } from "./virtual-clock.ts";

export interface TestClusterOptions {
  /** The number of members, named `m1`, `m2` and so on. Default 3. */
  readonly size?: number | undefined;
  /** Makes each member also listen on a free port of 127.0.0.1: see `endpoints`. Default false. */
  readonly listen?: boolean | undefined;
  /** How long a client's watch stream may be unresponsive before it fails over. Default 1000. */
  readonly watchSilenceMs?: number | undefined;
  /** Additional configuration for all members. */
  readonly config?: EtcdConfig | undefined;
}

interface MemberSlot {
  readonly name: string;
  readonly gate: Gate;
  server: EtcdServer | undefined;
  /** The services of `server`, wrapped by the gate. */
  services: LocalServices | undefined;
  memberId: EtcdServer["server"]["memberId"] | undefined;
  /** Serializes the starts and stops of this member. */
  busy: Promise<void>;
}

const HEARTBEAT_MS = 50;
const ELECTION_MS = 500;
const WATCH_SILENCE_MS = 1000;
const LEADER_WITHIN_MS = 20_000;
const POLL_MS = 5;

/**
 * A cluster on an in-process network, with short timeouts and real WALs and stores in a temporary
 * directory. An action on a member is complete when its promise resolves, but the other members may
 * react later.
 */
export class TestCluster {
  /** The clock of all members and clients. */
  readonly clock = new VirtualClock();
  readonly names: readonly string[];
  readonly #options: TestClusterOptions;
  readonly #directory: string;
  readonly #network: MemoryNetwork;
  readonly #slots: ReadonlyMap<string, MemberSlot>;
  readonly #clients = new Set<EtcdClient>();
  #groups: readonly (readonly string[])[] | undefined;
  #client: EtcdClient | undefined;
  #closed: Promise<void> | undefined;

  /** @internal Use {@link startTestCluster} instead. */
  constructor(options: TestClusterOptions, directory: string) {
    this.#options = options;
    this.#directory = directory;
    this.#network = new MemoryNetwork({ clock: this.clock });
    this.names = Array.from({ length: options.size ?? 3 }, (_, i) => `m${i + 1}`);
    this.#slots = new Map(
      this.names.map((name) => [
        name,
        { name, gate: new Gate(), server: undefined, services: undefined, memberId: undefined, busy: Promise.resolve() },
      ]),
    );
  }

  /** A client for all members, with failover. */
  get client(): EtcdClient {
    this.#client ??= this.newClient();
    return this.#client;
  }

  /** The client URLs of the running members. Empty unless `listen` is set. */
  get endpoints(): readonly string[] {
    return [...this.#slots.values()].flatMap(({ server }) => server?.clientUrls ?? []);
  }

  /** Creates a client for the named members, or for all. It is closed with the cluster. */
  newClient(...names: readonly string[]): EtcdClient {
    const members = (names.length === 0 ? this.names : names).map((name) => this.#localMember(this.#slot(name)));
    const client = localClient({ members, clock: this.clock, watchSilenceMs: this.#options.watchSilenceMs ?? WATCH_SILENCE_MS });
    this.#clients.add(client);
    return client;
  }

  /** Returns a running member. */
  member(name: string): EtcdServer {
    const { server } = this.#slot(name);
    if (server === undefined) throw new Error(`${name} is not running`);
    return server;
  }

  /** Waits for a leader that can reach a quorum, and returns its name. */
  async leader(): Promise<string> {
    const endMs = performance.now() + LEADER_WITHIN_MS;
    for (;;) {
      for (const slot of this.#slots.values()) {
        if (slot.server?.isLeader === true && !slot.gate.shut && this.#reachesMajority(slot.name)) return slot.name;
      }
      if (performance.now() > endMs) throw new Error("no leader was elected");
      await new Promise<void>((resolve) => realTimers.setTimeout(resolve, POLL_MS));
    }
  }

  /** Returns the name of the first running, unpaused member that is not the leader. */
  async follower(): Promise<string> {
    const leader = await this.leader();
    const found = this.#slots.values().find(({ name, server, gate }) => name !== leader && server !== undefined && !gate.shut);
    if (found === undefined) throw new Error("there is no running follower");
    return found.name;
  }

  /** Kills a member like `kill -9`, without notifying the others. Its data is kept. */
  kill(name: string): Promise<void> {
    const slot = this.#slot(name);
    return this.#serialize(slot, async () => {
      const { server } = slot;
      if (server === undefined) return;
      slot.server = undefined;
      this.#updateNetwork(name);
      slot.gate.open();
      await server.server.close({ transfer: false });
      await server.close();
    });
  }

  /** Shuts a member down gracefully, transferring leadership first. Its data is kept. */
  stop(name: string): Promise<void> {
    const slot = this.#slot(name);
    return this.#serialize(slot, async () => {
      const { server } = slot;
      if (server === undefined) return;
      slot.gate.open();
      await server.close();
      slot.server = undefined;
      this.#updateNetwork();
    });
  }

  /**
   * Starts a member, stopping it first if it is running. Resolves when it is serving, which
   * requires a quorum.
   */
  async restart(name: string): Promise<void> {
    await this.stop(name);
    await this.start(name);
    await this.member(name).ready;
  }

  /** Starts a member without waiting for it to serve. */
  start(name: string): Promise<void> {
    const slot = this.#slot(name);
    return this.#serialize(slot, async () => {
      if (slot.server !== undefined) return;
      const server = await startEtcd(this.#configOf(slot));
      slot.server = server;
      slot.memberId = server.server.memberId;
      this.#updateNetwork();
    });
  }

  /**
   * Partitions the network into groups that cannot reach each other. A member in no group is
   * isolated. Clients still reach every member. Example: `partition(["m1"], ["m2", "m3"])`.
   */
  partition(...groups: readonly (readonly string[])[]): void {
    for (const name of groups.flat()) this.#slot(name);
    this.#groups = groups;
    this.#updateNetwork();
  }

  /** Undoes {@link partition}. */
  heal(): void {
    this.#groups = undefined;
    this.#updateNetwork();
  }

  /**
   * Pauses a member like SIGSTOP. Time passes, but it responds to neither its peers nor this
   * cluster's clients.
   */
  pause(name: string): void {
    this.#slot(name).gate.close();
    this.#updateNetwork();
  }

  /** Undoes {@link pause}. */
  resume(name: string): void {
    this.#slot(name).gate.open();
    this.#updateNetwork();
  }

  /** Advances the clock of all members and clients. */
  advance(ms: number): Promise<void> {
    return this.clock.advance(ms);
  }

  /** Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    for (const client of this.#clients) client.close();
    // Kill rather than stop: no member remains to take over leadership.
    await Promise.all(this.names.map((name) => this.kill(name)));
    await rm(this.#directory, { recursive: true, force: true });
  }

  #slot(name: string): MemberSlot {
    const slot = this.#slots.get(name);
    if (slot === undefined) throw new Error(`there is no member ${name}; the members are ${this.names.join(", ")}`);
    return slot;
  }

  /** Runs the actions on one member in sequence. */
  #serialize(slot: MemberSlot, act: () => Promise<void>): Promise<void> {
    const done = slot.busy.then(act);
    slot.busy = done.catch(() => undefined);
    return done;
  }

  #localMember(slot: MemberSlot): LocalMember {
    return {
      name: slot.name,
      services: () => {
        const { server } = slot;
        if (server === undefined) throw new EtcdError("server-stopped", GrpcCode.Unavailable, "etcdserver: server stopped");
        if (slot.services === undefined || gatedOf.get(slot.services) !== server) {
          slot.services = gatedServices(server.services, slot.gate);
          gatedOf.set(slot.services, server);
        }
        return slot.services;
      },
    };
  }

  /** @param dead an additional member to isolate */
  #updateNetwork(dead?: string): void {
    this.#network.partition(this.#partitionGroups(dead));
    const running = [...this.#slots.values()].filter(({ server }) => server !== undefined);
    const connected = running.filter(({ name, gate }) => !gate.shut && this.#reachesMajority(name)).map(({ name }) => this.member(name));
    this.clock.activity.servers = () => connected;
    this.clock.activity.isDegraded = connected.length < running.length;
    this.clock.activity.onFault(this.clock.monotonicMs());
  }

  /**
   * Returns the groups of members that can currently reach each other.
   * @param dead an additional member to isolate
   */
  #partitionGroups(dead?: string): EtcdServer["server"]["memberId"][][] {
    const groups = new Map<unknown, EtcdServer["server"]["memberId"][]>();
    for (const { name, gate, memberId } of this.#slots.values()) {
      if (memberId === undefined) continue;
      const at = this.#groups?.findIndex((group) => group.includes(name)) ?? 0;
      const group = gate.shut || name === dead || at < 0 ? name : at;
      groups.getOrInsert(group, []).push(memberId);
    }
    return [...groups.values()];
  }

  #reachesMajority(name: string): boolean {
    const { memberId } = this.#slot(name);
    const group = this.#partitionGroups().find((ids) => memberId !== undefined && ids.includes(memberId)) ?? [];
    const running = new Set([...this.#slots.values()].filter(({ server }) => server !== undefined).map((slot) => slot.memberId));
    return group.filter((id) => running.has(id)).length > this.names.length / 2;
  }

  #configOf(slot: MemberSlot): EtcdConfig {
    const urlOf = (name: string): string => `http://${name}.holdfast.test:2380`;
    return {
      name: slot.name,
      dataDir: join(this.#directory, slot.name),
      // These tests do not simulate power loss, so fsync is unnecessary.
      unsafeNoFsync: true,
      listenPeerUrls: [],
      listenClientUrls: this.#options.listen === true ? ["http://127.0.0.1:0"] : [],
      ...(this.#options.listen === true ? {} : { advertiseClientUrls: [`http://${slot.name}.holdfast.test:2379`] }),
      initialAdvertisePeerUrls: [urlOf(slot.name)],
      initialCluster: this.names.map((name) => `${name}=${urlOf(name)}`).join(","),
      heartbeatInterval: HEARTBEAT_MS,
      electionTimeout: ELECTION_MS,
      transport: () => this.#network.transport(),
      clock: gatedClock(this.clock, slot.gate),
      defer: (fn) => void realTimers.setImmediate(() => slot.gate.pass(fn)),
      ...this.#options.config,
    };
  }
}

const OPTIONS = new OptionNames<TestClusterOptions>({ size: true, listen: FLAG, watchSilenceMs: true, config: true }, adviceForSetting);
const gatedOf = new WeakMap<LocalServices, EtcdServer>();

/** Starts a cluster, of three members by default, and resolves when all are serving. */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  OPTIONS.check("startTestCluster", options);
  const directory = await mkdtemp(join(tmpdir(), "holdfast-test-"));
  const cluster = new TestCluster(options, directory);
  try {
    await Promise.all(cluster.names.map((name) => cluster.start(name)));
    await Promise.all(cluster.names.map((name) => cluster.member(name).ready));
    return cluster;
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

/** Runs a cluster for all tests of a file or suite: see `useTestEtcd`. */
export function useTestCluster(hooks: Hooks, options?: TestClusterOptions): () => TestCluster {
  return fixture(hooks, () => startTestCluster(options));
}
