/** A simulated machine: disk, clocks, and at most one process, which is a whole member. */

import { autopilotAndJoining } from "../../../src/add-ons/autopilot/index.ts";
import { jobAdmission } from "../../../src/add-ons/jobs/index.ts";
import type { JoinNetwork, ReplicaConfig } from "../../../src/add-ons/joining/protocol.ts";
import { restoreBackup } from "../../../src/add-ons/offline/restore.ts";
import type { Disk } from "../../../src/base/disk.ts";
import type { ClusterId, MemberId } from "../../../src/base/ids.ts";
import type { Logger } from "../../../src/base/logger.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { type Random, seededRandom } from "../../../src/base/random.ts";
import type { PeerTransport } from "../../../src/net/peer/index.ts";
import type { ServerConfig, ServerDependencies } from "../../../src/server/config/config.ts";
import { type AddOns, Server } from "../../../src/server/index.ts";
import type { ServerObserver } from "../../../src/server/member/observer.ts";
import type { RemoteMembers } from "../../../src/server/start/running-members.ts";
import type { MemoryStorage } from "../../../src/storage/backend/memory.ts";
import { SimLock } from "../../../src/testing/simulation/sim-lock.ts";
import { DiskDeadError, type DiskEventKind, ModelDisk } from "../../support/model-disk.ts";
import { type BackendDelay, StoreRack } from "./backend.ts";
import { MachineClock, ProcessClock } from "./clock.ts";
import { CopyRoom } from "./copy-room.ts";
import { seedFor } from "./dice.ts";
import type { MemberSettings } from "./plan.ts";
import { Phase, type Process, type Scheduler, type SimEvent } from "./scheduler.ts";

export const DATA = "/data";
export const LOG = `${DATA}/member/wal`;
export const SNAPSHOTS = `${DATA}/member/snap`;
export const CLUSTER_TOKEN = "sim";

/** A member may take its hold for granted for so long. */
const LOCK_GRACE_MS = 5;
const CHANGES: ReadonlySet<DiskEventKind> = new Set(["make-directory", "create", "write", "truncate", "rename", "remove"]);

/** One run of a member's process. */
export class Life implements Process {
  readonly index: number;
  readonly number: number;
  readonly startedAt: number;
  readonly random: Random;
  dead = false;
  blockedUntil = 0;
  parked: SimEvent[] = [];
  inputFirst = false;
  server: Server | undefined;
  transport: PeerTransport | undefined;
  /** Something was done to its disk that may make it stop. */
  diskFaulted = false;
  /** Since when its directories may be somebody else's. */
  lockLostAt = Number.POSITIVE_INFINITY;
  ready = false;
  wasQuarantined = false;
  /** It was told to. */
  isStopping = false;
  /** Told when the process dies, so that clients learn that their connections broke. */
  readonly onDeath: (() => void)[] = [];
  // What the oracle saw last.
  term = 0;
  commit = 0;
  applied = 0;

  constructor(index: number, number: number, startedAt: number, random: Random) {
    this.index = index;
    this.number = number;
    this.startedAt = startedAt;
    this.random = random;
  }
}

export interface MachineOptions {
  readonly index: number;
  readonly seed: number;
  readonly scheduler: Scheduler;
  readonly settings: MemberSettings;
  readonly disk: { readonly syncMs: number; readonly backendWriteMs: number };
  readonly clockPercent: number;
  readonly noBattery: boolean;
  /** What the monotonic clock shows at the start of the run, at least. */
  readonly uptimeMs: number;
  readonly hasClientUrls: boolean;
  /** Overrides what the settings give. */
  readonly config: Partial<ServerConfig>;
  /** The process died in a disk operation. */
  onDiskDeath(machine: Machine): void;
  /** The process changes something in directories that may be somebody else's. */
  onTrespass(machine: Machine, what: string): void;
  /** The process has read a row in a way that can block its event loop. */
  onBlockingRead(machine: Machine): void;
}

export interface LifePorts {
  readonly transport: (clock: ProcessClock) => PeerTransport;
  fetchMembers(machine: Machine, url: string, timeoutMs: number): Promise<RemoteMembers | undefined>;
  readonly joinNetwork?: JoinNetwork | undefined;
  readonly replica?: ReplicaConfig | undefined;
  readonly observer: ServerObserver;
  readonly createBackup?: AddOns["createBackup"];
  readonly logger: Logger;
  onIdentity(life: Life, identity: { memberId: MemberId; clusterId: ClusterId }): void;
}

/** A copy of everything that a machine has stored. */
export interface MachineImage {
  readonly disk: ModelDisk;
  readonly stores: ReadonlyMap<string, MemoryStorage>;
}

export class Machine {
  readonly index: number;
  readonly name: string;
  readonly clock: MachineClock;
  readonly disk: ModelDisk;
  readonly stores = new StoreRack();
  readonly copyRoom = new CopyRoom();
  readonly lock = new SimLock();
  /** Its present peer URL. */
  url: string;
  life: Life | undefined;
  lives = 0;
  memberId: MemberId | undefined;
  /** How it joins when it has no data yet. */
  initialCluster: readonly { readonly name: string; readonly urls: readonly string[] }[] = [];
  initialState: "new" | "existing" = "new";
  /**
   * Its data was damaged or lost, and it has not been healed: it may refuse to start, or stop at
   * any time.
   */
  damaged = false;
  /** A bit was flipped while it was damaged already. Healing may not have removed that one. */
  damagedAgain = false;
  /** It may belong to a second cluster, so the oracle and the watchers ignore it. */
  isOutsider = false;
  /** Set once it has lost its data, because before that no member could reach it. */
  listensBeforeFounding = false;
  /** How often it has lost its identity file. */
  identitiesLost = 0;
  /** It refused to start, or was told that it is removed: only wiping helps. */
  retired: string | undefined;
  /** Syncs take that long, instead of what the plan says. */
  slowSyncMs = 0;
  /** Writes to the store take that long. */
  slowStoreWriteMs = 0;
  /** Each read takes `readMs`, but ends at the time `until` at the latest. */
  slowReads: { readonly readMs: number; readonly until: number } | undefined;
  /** Faults under way that make the disk fail. */
  diskFaults = 0;
  clientsCut: "no" | "all" | "answers" = "no";
  /** A start is scheduled. */
  starting: SimEvent | undefined;
  /** The damage for which the process last stopped by itself. */
  lastDamage: string | undefined;
  /** What the next death in a disk operation is. */
  nextDeath: { readonly how: "kill" | "power-loss"; readonly downMs: number } | undefined;

  readonly #options: MachineOptions;
  readonly #random: Random;
  /** While the disk hangs: completes the operations that wait for it. */
  #hung: (() => void)[] | undefined;

  constructor(options: MachineOptions) {
    this.#options = options;
    this.index = options.index;
    this.name = `m${options.index}`;
    this.url = `http://${this.name}.sim:2380`;
    this.#random = seededRandom(seedFor(options.seed, 2, options.index));
    this.clock = new MachineClock(options.scheduler, {
      startMs: options.uptimeMs + this.#random.below(1_000_000) / 10,
      rate: options.clockPercent / 100,
    });
    this.disk = new ModelDisk({
      random: this.#random,
      onDeath: () => options.onDiskDeath(this),
      onEvent: ({ kind, path }) => {
        const lostAt = this.life?.lockLostAt ?? Number.POSITIVE_INFINITY;
        if (options.scheduler.now - lostAt > LOCK_GRACE_MS && CHANGES.has(kind)) options.onTrespass(this, `${kind} of ${path}`);
      },
      delay: (event) => (event.kind === "sync" || event.kind === "sync-directory" ? this.#syncDelay() : undefined),
      // The store's reads are delayed as a whole.
      readDelay: ({ path }) => (path.includes("/db") || this.life === undefined ? undefined : this.#slowRead(this.life)),
    });
  }

  get running(): boolean {
    return this.life !== undefined;
  }

  get server(): Server | undefined {
    return this.life?.server;
  }

  get isQuarantined(): boolean {
    return this.server?.raftStatus().quarantined === true;
  }

  get isDiskHung(): boolean {
    return this.#hung !== undefined;
  }

  hangDisk(): void {
    this.#hung ??= [];
  }

  resumeDisk(): void {
    const waiting = this.#hung ?? [];
    this.#hung = undefined;
    for (const complete of waiting) complete();
  }

  /** Boots the member. The promise rejects with what `Server.start` rejects with. */
  async start(ports: LifePorts): Promise<Life> {
    const { scheduler, seed, settings, noBattery } = this.#options;
    this.lives += 1;
    const life = new Life(this.index, this.lives, scheduler.now, seededRandom(seedFor(seed, 3, this.index, this.lives)));
    this.life = life;
    if (noBattery) this.clock.resetWall();
    const clock = new ProcessClock(scheduler, this.clock, life, seededRandom(seedFor(seed, 4, this.index, this.lives)));
    const delay: BackendDelay = (what) => this.#backendDelay(life, what);
    const limited: BackendDelay = (what, bytes) => {
      this.copyRoom.take(bytes);
      return delay(what, bytes);
    };
    const disk = diskOf(this.disk, life);
    const serverPorts: ServerDependencies = {
      clock,
      random: life.random,
      disk,
      logger: ports.logger,
      lockDirectories: async () => this.lock.take(life),
      resolveHost: (host) => Promise.reject(new Error(`no such host: ${host}`)),
      openBackend: (directory, guard) => {
        const { storeSegmentBytes } = settings;
        const guarded = storeSegmentBytes === undefined ? undefined : guard?.(disk);
        const reads = {
          isCached: () => this.slowReads === undefined && this.#random.below(4) > 0,
          onBlocking: () => this.#options.onBlockingRead(this),
        };
        return this.stores.open(guarded ?? disk, directory, /\/db\.incoming-/.test(directory) ? limited : delay, storeSegmentBytes, reads);
      },
      defer: (fn) => {
        scheduler.after(0, fn, life, Phase.deferred);
      },
    };
    const transport = ports.transport(clock);
    life.transport = transport;
    const server = await Server.start({
      config: { ...this.#config(settings), isReplica: ports.replica !== undefined, listensBeforeFounding: this.listensBeforeFounding },
      deps: serverPorts,
      transport,
      fetchMembers: (url, { timeoutMs }) => ports.fetchMembers(this, url, timeoutMs),
      observer: ports.observer,
      addOns: {
        ...autopilotAndJoining({ network: ports.joinNetwork, replica: ports.replica }),
        ...jobAdmission,
        createBackup: ports.createBackup,
      },
      onIdentity: (identity) => {
        if (!life.dead) ports.onIdentity(life, identity);
      },
    });
    life.server = server;
    return life;
  }

  /**
   * A second process on the same data, as a careless supervisor starts it. It must not get as far
   * as the disk.
   */
  async startAnother({ transport, logger }: Pick<LifePorts, "transport" | "logger">): Promise<void> {
    const { scheduler, settings } = this.#options;
    const life = new Life(this.index, 0, scheduler.now, seededRandom(0));
    const clock = new ProcessClock(scheduler, this.clock, life, life.random);
    const network = transport(clock);
    try {
      await Server.start({
        config: this.#config(settings),
        deps: {
          clock,
          random: life.random,
          disk: readingOnly(this.disk),
          logger,
          lockDirectories: async () => this.lock.take(life),
          openBackend: () => Promise.reject(new DiskDeadError()),
          defer: (fn) => void scheduler.after(0, fn, life, Phase.deferred),
        },
        transport: network,
        fetchMembers: async () => undefined,
      });
    } finally {
      life.dead = true;
      await network.close();
    }
  }

  /**
   * True for every URL that it was ever given, also by a change that was only heard of as failed.
   */
  answersAt(url: string): boolean {
    return url.startsWith(`http://${this.name}.`) || url.startsWith(`http://${this.name}-`);
  }

  /** The process is gone; with "power-loss" so is everything that was not on the disk. */
  kill(how: "kill" | "power-loss"): void {
    const { life } = this;
    this.starting?.cancel();
    this.starting = undefined;
    if (life !== undefined) {
      life.dead = true;
      life.parked = [];
      this.life = undefined;
      void life.transport?.close();
    }
    // The next process would otherwise live without time, which no machine does to one that it
    // runs.
    this.clock.thaw();
    this.disk.crash(how, this.#random);
    if (how === "power-loss") this.stores.powerLoss(this.#random);
    else this.stores.kill();
    if (life !== undefined) for (const told of [...life.onDeath]) told();
  }

  /** A new disk, in the place of the old one: what ailed that one went with it. */
  async wipe(): Promise<void> {
    this.disk.faults.syncError = undefined;
    this.disk.faults.freeBytes = undefined;
    this.copyRoom.free();
    await this.removeTree(DATA);
    this.stores.clear();
    this.retired = undefined;
  }

  /** Durably. The process must be down. */
  async removeTree(path: string): Promise<void> {
    await this.disk.removeTree(path);
    await this.disk.syncDirectory(path.slice(0, path.lastIndexOf("/") + 1));
  }

  takeImage(): MachineImage {
    return { disk: this.disk.clone(), stores: this.stores.copy() };
  }

  /** The process must be down. */
  revertTo(image: MachineImage): void {
    this.disk.revertTo(image.disk);
    this.stores.revertTo(image.stores);
  }

  /**
   * Another machine with the same flags and a copy of the disk. It is not among the world's
   * machines.
   */
  clone(): Machine {
    const clone = new Machine(this.#options);
    clone.url = this.url;
    clone.initialCluster = this.initialCluster;
    clone.initialState = this.initialState;
    clone.revertTo(this.takeImage());
    return clone;
  }

  /**
   * Runs the real restore on a wiped machine, with the member's own flags. It takes no simulated
   * time.
   */
  async restore(backup: Uint8Array): Promise<void> {
    const { scheduler, settings } = this.#options;
    const tool = new Life(this.index, 0, scheduler.now, this.#random);
    await restoreBackup({
      ...this.#config(settings),
      source: { sizeBytes: backup.length, read: async (position, length) => backup.slice(position, position + length) },
      skipHashCheck: false,
      bumpRevision: 0,
      markCompacted: false,
      disk: this.disk,
      clock: new ProcessClock(scheduler, this.clock, tool, tool.random),
      logger: silentLogger,
      lockDirectories: async () => this.lock.take(tool),
      openBackend: (directory) => this.stores.open(this.disk, directory, () => undefined, this.#options.settings.storeSegmentBytes),
      defer: queueMicrotask,
    });
  }

  #config(settings: MemberSettings): ServerConfig {
    return {
      name: this.name,
      dataDirectory: DATA,
      walDirectory: LOG,
      inMemory: false,
      initialCluster: this.initialCluster,
      initialClusterState: this.initialState,
      initialClusterToken: CLUSTER_TOKEN,
      initialAdvertisePeerUrls: [this.url],
      advertiseClientUrls: this.#options.hasClientUrls ? [`http://${this.name}.sim:2379`] : [],
      heartbeatMs: settings.heartbeatMs,
      electionMs: settings.electionMs,
      initialElectionTickAdvance: settings.initialElectionTickAdvance,
      preVote: settings.preVote,
      strictReconfigCheck: settings.strictReconfigCheck,
      forceNewCluster: false,
      maxLearners: settings.maxLearners,
      snapshotCount: settings.snapshotCount,
      snapshotCatchUpEntries: settings.snapshotCatchUpEntries,
      maxWals: settings.maxWals,
      quotaBackendBytes: settings.quotaBackendBytes,
      autopilot: settings.autopilot,
      maxRequestBytes: 1_572_864,
      maxTxnOps: 128,
      autoCompactionMode: "revision",
      autoCompactionRetention: settings.autoCompactionRevisions,
      compactionBatchLimit: settings.compactionBatchLimit,
      compactionSleepMs: settings.compactionSleepMs,
      watchProgressNotifyMs: settings.watchProgressNotifyMs,
      warningApplyMs: 100,
      leaseCheckpoint: settings.leaseCheckpoint,
      initialCorruptCheck: false,
      corruptCheckMs: 0,
      compactHashCheckMs: 0,
      valueCacheBytes: settings.valueCacheBytes,
      walInlineSyncMs: settings.walInlineSyncMs,
      unsafeNoFsync: false,
      bcryptCost: 4,
      authTokenTtlMs: 300_000,
      clientCertAuth: false,
      limits: {
        walSegmentBytes: settings.walSegmentBytes,
        appendBytesMax: settings.appendBytesMax,
        inflightMessagesMax: settings.inflightMessagesMax,
        committedBytesMax: settings.committedBytesMax,
        uncommittedBytesMax: settings.uncommittedBytesMax,
        watchStreamBytesMax: settings.watchStreamBytesMax,
        catchUpRevisionsMax: settings.catchUpRevisionsMax,
        unbatchedResponsesPerSecond: settings.unbatchedResponsesPerSecond ?? 0,
        savedIndexKeysMin: 4,
        ...(settings.logBytesMax === undefined ? {} : { logBytesMax: settings.logBytesMax }),
        ...(settings.pendingBytesMax === undefined ? {} : { pendingBytesMax: settings.pendingBytesMax }),
      },
      ...this.#options.config,
    };
  }

  #syncDelay(): Promise<void> | undefined {
    const { life } = this;
    if (life === undefined) return undefined;
    const { syncMs } = this.#options.disk;
    const ms = this.slowSyncMs > 0 ? (this.slowSyncMs * (50 + this.#random.below(100))) / 100 : this.#latency(syncMs);
    return this.#wait(life, ms);
  }

  #backendDelay(life: Life, what: Parameters<BackendDelay>[0]): Promise<void> | undefined {
    if (what === "scan" || (what === "read" && this.slowReads !== undefined)) return this.#slowRead(life);
    const { backendWriteMs, syncMs } = this.#options.disk;
    if (what === "checkpoint") return this.#wait(life, this.slowSyncMs + 2 * this.#latency(syncMs));
    if (what === "read") return this.#random.below(4) === 0 ? this.#wait(life, this.#latency(1)) : undefined;
    if (this.slowStoreWriteMs > 0) return this.#wait(life, this.slowStoreWriteMs);
    if (backendWriteMs === 0 && this.slowSyncMs === 0 && !this.isDiskHung) return undefined;
    return this.#wait(life, this.#latency(backendWriteMs) + (this.#random.below(10) === 0 ? this.slowSyncMs : 0));
  }

  #slowRead(life: Life): Promise<void> | undefined {
    const { slowReads } = this;
    return slowReads && this.#wait(life, Math.max(0.05, Math.min(slowReads.readMs, slowReads.until - this.#options.scheduler.now)));
  }

  /** Around `meanMs`, never nothing. */
  #latency(meanMs: number): number {
    return 0.05 + (meanMs * this.#random.below(2048)) / 1024;
  }

  #wait(life: Life, ms: number): Promise<void> {
    return new Promise((resolve) => {
      const complete = (): void => void this.#options.scheduler.after(ms, resolve, life, Phase.input);
      if (this.#hung === undefined) complete();
      else this.#hung.push(complete);
    });
  }
}

/**
 * The disk for a process that has not got the lock: it may look whose data this is, and change
 * nothing. Nothing that it does is an event of the machine's own process.
 */
function readingOnly(disk: ModelDisk): Disk {
  const refuse = (): never => {
    throw new DiskDeadError();
  };
  return {
    ...diskOf(disk, { dead: true }),
    list: async (path) => {
      const names = disk.filesBelow(path).map((file) => file.slice(path.length + 1));
      return names.filter((name) => !name.includes("/"));
    },
    async open(path, options) {
      if (options?.create === true) refuse();
      const bytes = disk.peek(path);
      return {
        read: async (position, length) => bytes.slice(position, position + length),
        sizeBytes: async () => bytes.length,
        close: async () => undefined,
        write: refuse,
        writeNow: refuse,
        sync: refuse,
        syncNow: refuse,
        truncate: refuse,
      };
    },
  };
}

/**
 * The disk as one process sees it: what a dead one still tries has no effect. (Open files know by
 * themselves that their process is gone.)
 */
function diskOf(disk: ModelDisk, life: { readonly dead: boolean }): Disk {
  const alive = (): void => {
    if (life.dead) throw new DiskDeadError();
  };
  return {
    async makeDirectory(path) {
      alive();
      return disk.makeDirectory(path);
    },
    async list(path) {
      alive();
      return disk.list(path);
    },
    async open(path, options) {
      alive();
      return disk.open(path, options);
    },
    async rename(from, to) {
      alive();
      return disk.rename(from, to);
    },
    async remove(path) {
      alive();
      return disk.remove(path);
    },
    async removeTree(path) {
      alive();
      return disk.removeTree(path);
    },
    async syncDirectory(path) {
      alive();
      return disk.syncDirectory(path);
    },
    async exists(path) {
      alive();
      return disk.exists(path);
    },
    async freeBytes() {
      alive();
      return disk.freeBytes();
    },
  };
}

export function machineLogger(trace: ((what: string) => void) | undefined): Logger {
  if (trace === undefined) return silentLogger;
  const line =
    (level: string) =>
    (fields: Readonly<Record<string, unknown>>, message: string): void => {
      const text = Object.entries(fields)
        .filter(([name]) => name !== "stack")
        .map(
          ([name, value]) => `${name}=${typeof value === "object" && value !== null ? JSON.stringify(value, plainNumbers) : String(value)}`,
        )
        .join(" ");
      trace(`${level} ${message}${text === "" ? "" : ` (${text})`}`);
    };
  const logger: Logger = { debug: line("debug"), info: line("info"), warn: line("warn"), error: line("error"), child: () => logger };
  return logger;
}

function plainNumbers(_key: string, value: unknown): unknown {
  if (typeof value === "bigint") return String(value);
  return value instanceof Error ? value.message : value;
}
