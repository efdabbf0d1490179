/**
 * A cluster, its clients and their network in simulated time, on one thread, driven by one seed.
 */

import { autopilotAndJoining } from "../../add-ons/autopilot/index.ts";
import { jobAdmission } from "../../add-ons/jobs/index.ts";
import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { Disk } from "../../base/disk.ts";
import type { MemberId } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { type Random, seededRandom } from "../../base/random.ts";
import { createClient, type EtcdClient, type Transport } from "../../client/index.ts";
import { resolveConfig } from "../../config/index.ts";
import { MemoryNetwork } from "../../net/peer/index.ts";
import { diagnostics } from "../../observability/diagnostics/index.ts";
import { inThreadHasher, Server, type ServerConfig, type ServerOptions } from "../../server/index.ts";
import { DataDirectoryLockedError, type DirectoryLock, MemoryBackend, MemoryStorage } from "../../storage/backend/index.ts";
import { gatedClock } from "../gate.ts";
import { ClientHost, type Target } from "./client-network.ts";
import type { PlannedFault } from "./fault-plan.ts";
import { SimClock } from "./sim-clock.ts";
import { SimDisk } from "./sim-disk.ts";
import { realTurn } from "./sim-globals.ts";
import { SimLock } from "./sim-lock.ts";
import { SimProcess } from "./sim-process.ts";

/** A machine: its disk stays when its process dies. */
class Seat implements Target {
  readonly name: string;
  readonly disk = new SimDisk();
  readonly lock = new SimLock();
  readonly stores = new Map<string, MemoryStorage>();
  incarnation: SimProcess | undefined;
  memberId: MemberId | undefined;
  starts = 0;

  constructor(name: string) {
    this.name = name;
  }

  services(): Server["services"] {
    const { server } = this.incarnation as SimProcess;
    return (server as Server).services;
  }
}

/** A record of an injected fault, for debugging a failure. */
export interface FaultEvent {
  /** Simulated time since the members became ready. */
  readonly atMs: number;
  readonly what: string;
}

/** How a client reaches the members. */
interface Route {
  readonly endpoints: readonly string[];
  readonly transport: Transport;
  /** Whether faults may cut the client off or pause it. */
  readonly hasFaults: boolean;
}

/** Apart from `maxTxnOps`, only holdfast's own tests vary these. */
export interface WorldOptions {
  readonly autoCompactionRetention?: string;
  readonly maxTxnOps?: number | undefined;
  /** The real event-loop iterations before time advances. Default 1. */
  readonly iterationsPerEvent?: number;
  /** Default: all members, without encoding. */
  route?(host: ClientHost, targets: readonly Target[]): Route;
}

const HEARTBEAT_MS = 100;
const ELECTION_MS = 1000;
const PEER_TRAVEL_MS = 1;
const SEGMENT_BYTES = 1024 * 1024;
const START_WITHIN_MS = 60_000;
const STORE_FILE = "STORE";

export class World {
  readonly clock = new SimClock();
  readonly random: Random;
  readonly events: FaultEvent[] = [];
  /**
   * Set if a member stopped by itself or could not start. This is not the tested program's fault.
   */
  failure: unknown;
  readonly #seats: readonly Seat[];
  readonly #network: MemoryNetwork;
  readonly #deferred: (() => void)[] = [];
  readonly #options: WorldOptions;
  readonly #clients: EtcdClient[] = [];
  /** The targets of client faults. */
  readonly #hosts: ClientHost[] = [];
  readonly #lastArrivalMs = new Map<string, number>();
  /** Of partitions that overlap. */
  readonly #partitions = new Set<ReadonlySet<Seat>>();
  #startMs = 0;

  constructor(seed: number, members: number, options: WorldOptions = {}) {
    this.#options = options;
    this.random = seededRandom(seed);
    this.#seats = Array.from({ length: members }, (_, i) => new Seat(`m${i + 1}`));
    this.#network = new MemoryNetwork({
      clock: this.clock,
      route: ({ from, to }) => [this.#peerDelay(from, to)],
      carry: ({ to }, delayMs, arrive) => {
        this.clock.timer(delayMs, () => {
          const { incarnation } = this.#seats.find(({ memberId }) => memberId === to) ?? {};
          if (incarnation === undefined) arrive();
          else incarnation.gate.pass(arrive);
        });
      },
    });
  }

  get nowMs(): number {
    return this.clock.monotonicMs() - this.#startMs;
  }

  async start(): Promise<void> {
    for (const seat of this.#seats) this.#boot(seat);
    const endMs = this.clock.monotonicMs() + START_WITHIN_MS;
    await this.drive(
      () =>
        this.#seats.every(({ incarnation }) => incarnation?.ready === true) ||
        this.failure !== undefined ||
        this.clock.monotonicMs() > endMs,
    );
    if (this.failure !== undefined) throw this.failure;
    if (!this.#seats.every(({ incarnation }) => incarnation?.ready === true)) throw new Error("the simulated members did not become ready");
    this.#startMs = this.clock.monotonicMs();
  }

  /** Advances time until `over` returns true. */
  async drive(over: () => boolean): Promise<void> {
    for (;;) {
      // Run everything that needs no simulated time.
      for (let left = this.#options.iterationsPerEvent ?? 1; left > 0; left -= 1) await realTurn();
      if (over()) return;
      const deferred = this.#deferred.shift();
      if (deferred !== undefined) deferred();
      else this.clock.fireNext();
    }
  }

  newClient(name: string): EtcdClient {
    const host = new ClientHost(name, this.clock, this.random);
    const { hasFaults, ...route } = this.#options.route?.(host, this.#seats) ?? {
      endpoints: this.#seats.map((seat) => seat.name),
      transport: host.transport(this.#seats),
      hasFaults: true,
    };
    const client = createClient({ ...route, clock: { ...gatedClock(this.clock, host.process), isSeeded: true } });
    this.#clients.push(client);
    if (hasFaults) this.#hosts.push(host);
    return client;
  }

  /** Injects a planned fault, if it has a target. Returns an idempotent function that heals it. */
  apply(fault: PlannedFault): () => void {
    const { kind } = fault;
    this.#startOthers();
    switch (kind) {
      case "kill":
        return this.#kill(this.#chosenSeat(fault));
      case "pause":
        return this.#pause(this.#chosenSeat(fault));
      case "partition":
        return this.#partition(fault);
      case "client-cut":
      case "client-pause":
        return this.#holdClient(kind, fault);
      default:
        return kind satisfies never;
    }
  }

  end(): void {
    for (const client of this.#clients) client.close();
    for (const { incarnation } of this.#seats) incarnation?.die();
    this.#deferred.length = 0;
  }

  // -- members --

  #boot(seat: Seat): void {
    seat.starts += 1;
    const incarnation = new SimProcess(seat.name, this.clock, this.random);
    seat.incarnation = incarnation;
    this.#run(seat, incarnation).catch((error: unknown) => {
      if (!incarnation.dead) this.failure ??= error;
    });
  }

  async #run(seat: Seat, incarnation: SimProcess): Promise<void> {
    const server = await Server.start(this.#optionsOf(seat, incarnation));
    incarnation.server = server;
    void server.failed.then((error) => {
      if (!incarnation.dead) this.failure ??= error;
    });
    await server.ready;
    incarnation.ready = !incarnation.dead;
  }

  #optionsOf(seat: Seat, incarnation: SimProcess): ServerOptions {
    const transport = this.#network.transport({ clock: incarnation.clock });
    incarnation.transport = transport;
    const disk = seat.disk.for(incarnation);
    return {
      config: this.#configOf(seat),
      deps: {
        clock: incarnation.clock,
        random: this.random,
        disk,
        logger: silentLogger,
        lockDirectories: async () => seat.lock.take(incarnation),
        openBackend: (directory) => openStore(seat, disk, directory, this.clock),
        defer: (fn) => void this.#deferred.push(() => incarnation.run(fn)),
        passwords: inThreadHasher(),
      },
      transport,
      fetchMembers: async () => transport.fetchMembers?.(),
      addOns: { ...autopilotAndJoining({ network: undefined, replica: undefined }), ...diagnostics(), ...jobAdmission },
      onIdentity: ({ memberId }) => {
        seat.memberId = memberId;
      },
    };
  }

  /**
   * Starts a second process on each running member's data, as a careless supervisor might. It must
   * be rejected.
   */
  #startOthers(): void {
    for (const seat of this.#seats) {
      const { incarnation } = seat;
      if (incarnation?.dead !== false) continue;
      const other = new SimProcess(seat.name, this.clock, this.random);
      const options = this.#optionsOf(seat, other);
      const lockDirectories = async (): Promise<DirectoryLock> => {
        // The member may die while the second process inspects the data, which then belongs to its
        // restart.
        if (incarnation.dead) throw new DataDirectoryLockedError("the simulated one", undefined);
        return seat.lock.take(other);
      };
      Server.start({ ...options, deps: { ...options.deps, lockDirectories } }).then(
        () => {
          this.failure ??= new Error(`a second process was let in on the data of ${seat.name}`);
        },
        (error: unknown) => {
          other.die();
          if (!(error instanceof DataDirectoryLockedError)) this.failure ??= error;
        },
      );
    }
  }

  #configOf(seat: Seat): ServerConfig {
    const urlOf = (name: string): string => `http://${name}.holdfast.test:2380`;
    const { server } = resolveConfig({
      name: seat.name,
      dataDir: "/data",
      listenPeerUrls: [],
      listenClientUrls: [],
      advertiseClientUrls: [`http://${seat.name}.holdfast.test:2379`],
      initialAdvertisePeerUrls: [urlOf(seat.name)],
      initialCluster: this.#seats.map(({ name }) => `${name}=${urlOf(name)}`).join(","),
      heartbeatInterval: HEARTBEAT_MS,
      electionTimeout: ELECTION_MS,
      autoCompactionRetention: this.#options.autoCompactionRetention,
      maxTxnOps: this.#options.maxTxnOps,
      transport: this.#network.transport(),
    });
    return { ...server, limits: { ...server.limits, walSegmentBytes: SEGMENT_BYTES } };
  }

  #peerDelay(from: MemberId, to: MemberId): number {
    const nowMs = this.clock.monotonicMs();
    const pair = `${from}>${to}`;
    const arrivesMs = Math.max(this.#lastArrivalMs.get(pair) ?? 0, nowMs + (PEER_TRAVEL_MS * (256 + this.random.below(1024))) / 1024);
    this.#lastArrivalMs.set(pair, arrivesMs);
    return arrivesMs - nowMs;
  }

  // -- faults --

  #note(what: string): void {
    this.events.push({ atMs: Math.round(this.nowMs), what });
  }

  #chosenSeat({ leader, choice }: PlannedFault): Seat {
    const leading = this.#seats.find(
      ({ incarnation }) => incarnation?.ready === true && !incarnation.gate.shut && incarnation.server?.isLeader === true,
    );
    if (leader && leading !== undefined) return leading;
    return this.#seats[choice % this.#seats.length] as Seat;
  }

  #kill(seat: Seat): () => void {
    const { incarnation } = seat;
    if (incarnation === undefined || incarnation.dead) return () => undefined;
    this.#note(`${seat.name} is killed`);
    incarnation.die();
    for (const storage of seat.stores.values()) storage.kill();
    let down = true;
    return () => {
      if (!down) return;
      down = false;
      this.#note(`${seat.name} starts`);
      this.#boot(seat);
    };
  }

  #pause(seat: Seat): () => void {
    const { incarnation } = seat;
    if (incarnation === undefined || incarnation.dead || incarnation.gate.shut) return () => undefined;
    this.#note(`${seat.name} is paused`);
    incarnation.gate.close();
    return () => {
      if (!incarnation.gate.shut) return;
      this.#note(`${seat.name} goes on`);
      incarnation.gate.open();
    };
  }

  #partition(fault: PlannedFault): () => void {
    const chosen = this.#chosenSeat(fault);
    this.#note(`${chosen.name} is alone`);
    const alone = new Set([chosen]);
    this.#partitions.add(alone);
    this.#cutWays();
    return () => {
      if (!this.#partitions.delete(alone)) return;
      this.#note(`${chosen.name} is heard again`);
      this.#cutWays();
    };
  }

  #cutWays(): void {
    const groups = new Map<string, MemberId[]>();
    for (const seat of this.#seats) {
      if (seat.memberId === undefined) continue;
      const group = [...this.#partitions].map((alone) => (alone.has(seat) ? "1" : "0")).join("");
      groups.getOrInsert(group, []).push(seat.memberId);
    }
    this.#network.partition([...groups.values()]);
  }

  #holdClient(kind: "client-cut" | "client-pause", { choice, loses }: PlannedFault): () => void {
    const host = this.#hosts[choice % Math.max(1, this.#hosts.length)];
    const gate = kind === "client-cut" ? host?.network : host?.process;
    if (host === undefined || gate === undefined || gate.shut) return () => undefined;
    this.#note(`${host.name} is ${kind === "client-cut" ? "cut off" : "paused"}`);
    gate.close();
    return () => {
      if (!gate.shut) return;
      this.#note(`${host.name} is back${loses ? ", its connections are not" : ""}`);
      if (loses) host.disconnect();
      gate.open();
    };
  }
}

/**
 * A store is a file that names it: so renaming and removing its directory does to it what it does
 * to a real one.
 */
async function openStore(seat: Seat, disk: Disk, directory: string, clock: Clock): Promise<MemoryBackend> {
  const nextTurn = (): Promise<void> => new Promise((resolve) => void clock.timer(0, resolve));
  await disk.makeDirectory(directory);
  const path = `${directory}/${STORE_FILE}`;
  if (await disk.exists(path)) {
    const file = await disk.open(path);
    const known = seat.stores.get(utf8Text(await file.read(0, await file.sizeBytes())));
    if (known !== undefined) return new MemoryBackend(known, nextTurn);
  }
  const id = `${seat.starts}-${seat.stores.size}`;
  const storage = new MemoryStorage();
  seat.stores.set(id, storage);
  const file = await disk.open(path, { create: true });
  await file.truncate(0);
  await file.write(0, utf8Bytes(id));
  return new MemoryBackend(storage, nextTurn);
}
