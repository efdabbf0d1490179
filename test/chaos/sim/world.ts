/**
 * A cluster on simulated machines, its clients and everything that goes wrong, driven by one plan.
 * Everything happens in events of the scheduler; nothing here looks at real time. The safety phase
 * lets the faults loose; then a majority is healed and must go on (liveness.ts).
 */

import { InvariantError } from "../../../src/base/assert.ts";
import type { Clock } from "../../../src/base/clock.ts";
import { EtcdError } from "../../../src/base/errors.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { hexId } from "../../../src/base/ids.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { seededRandom } from "../../../src/base/random.ts";
import { MemoryNetwork, type Parcel } from "../../../src/net/peer/memory-transport.ts";
import type { CallContext, Services } from "../../../src/server/calls/services.contract.ts";
import { damageIn } from "../../../src/server/failures/damage.ts";
import type { Server } from "../../../src/server/server.ts";
import type { RemoteMembers } from "../../../src/server/start/running-members.ts";
import { DataDirectoryLockedError } from "../../../src/storage/backend/index.ts";
import { EntryUntranslatableError, toEtcd } from "../../../src/storage/etcd-compat/raft/index.ts";
import { AutopilotChecks } from "./autopilot-checks.ts";
import { autopilotConfig } from "./autopilot-plan.ts";
import { BackupTrial } from "./backup-trial.ts";
import { Dice, seedFor } from "./dice.ts";
import type { Excuse } from "./exclusions.ts";
import { isExplainedByDisk } from "./excuses.ts";
import type { History, ObservedLeader, Op } from "./history.ts";
import { Joiner } from "./joiner.ts";
import { Links } from "./links.ts";
import { type Life, type LifePorts, Machine, machineLogger } from "./machine.ts";
import { Migration } from "./migration.ts";
import { isQuorum, Oracle } from "./oracle.ts";
import type { Plan, Target } from "./plan.ts";
import { Recovery } from "./recovery.ts";
import { Phase, Scheduler, type SimEvent } from "./scheduler.ts";
import { TraceHash, type TraceLine } from "./trace.ts";
import { Violation } from "./violation.ts";

export interface WorldOptions {
  readonly trace?: TraceLine | undefined;
}

export type CallResult<T> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly reason: string };

const DURABILITY_CHECK_MS = 2500;
const START_RETRY_MS = 700;
/** Some heartbeats of any plan. */
const LOCK_NOTICE_MS = 1000;

/** Answers that mean that the process is gone; the world knows better what became of it. */
const DEATH_NAMES = new Set(["DiskDeadError", "BackendClosedError"]);

/** Members keep some entries in another form if they got them as etcd sends them. */
function inLogOfEtcd(entry: Parameters<typeof toEtcd>[0]): Uint8Array {
  try {
    return toEtcd(entry).data;
  } catch (error) {
    if (error instanceof EntryUntranslatableError) return entry.data;
    throw error;
  }
}

export class World implements History {
  readonly plan: Plan;
  readonly hash = new TraceHash();
  readonly scheduler = new Scheduler(this.hash);
  readonly oracle: Oracle;
  readonly links: Links;
  readonly backup: BackupTrial | undefined;
  readonly migration: Migration;
  readonly network: MemoryNetwork;
  readonly machines: Machine[] = [];
  readonly ops: Op[] = [];
  readonly observed: ObservedLeader[] = [];
  readonly faultCounts: Record<string, number> = {};
  readonly byMember = new Map<MemberId, Machine>();
  readonly recovery = new Recovery(this);
  readonly autopilot: AutopilotChecks | undefined;
  violation: Violation | undefined;
  /** The broken promise that explains `violation`. It came before the violation. */
  excuse: Excuse | undefined;
  /** When the last fault ended, once the run is calm. */
  faultsEndedAt = 0;
  steadyUntil = Number.POSITIVE_INFINITY;
  /** Clients and the operator end their work. */
  stopping = false;
  /** Until then, a slow watcher reads no events. */
  readersPausedUntil = 0;
  /** A change of the members was asked for, and its outcome is not known yet. */
  memberChangePending = false;
  /** When the operator's last leadership transfer times out. */
  transferDeadline = Number.NEGATIVE_INFINITY;
  /** The faults are over. */
  calm = false;
  readonly #trace: TraceLine | undefined;
  readonly #dice: Dice;
  readonly #joiner: Joiner;
  /** Of calls that were answered: making one takes longer than anything else that a client does. */
  readonly #controllers: AbortController[] = [];

  constructor(plan: Plan, options: WorldOptions = {}) {
    this.plan = plan;
    this.#trace = options.trace;
    this.#dice = new Dice(seedFor(plan.seed, 5));
    this.#joiner = new Joiner(this);
    this.backup = plan.backup === undefined ? undefined : new BackupTrial(this, plan.backup);
    this.migration = new Migration(this);
    this.links = new Links(plan, this.scheduler);
    this.oracle = new Oracle({
      now: () => this.scheduler.now,
      hash: this.hash,
      machines: this.machines,
      founders: this.founders,
      dataOf: plan.etcd === undefined ? (entry) => entry.data : inLogOfEtcd,
      violate: (check, detail) => this.violate(check, detail),
    });
    this.network = new MemoryNetwork({
      // Every transport has its member's clock, and parcels are carried by the world.
      clock: { monotonicMs: () => this.scheduler.now, wallMs: () => 0, timer: () => ({ cancel: () => undefined }) },
      route: (parcel) => this.#route(parcel),
      carry: (parcel, delayMs, arrive) => this.#carry(parcel, delayMs, arrive),
      speaksEtcd: (id) => this.migration.runsEtcd(this.byMember.get(id)),
    });
    this.links.onCut = (from, to, cut) => this.#cut(from, to, cut);
    for (let i = 0; i < plan.members; i++) this.addMachine();
    const cluster = this.machines.map((machine) => ({ name: machine.name, urls: [machine.url] }));
    for (let i = 0; i < (plan.autopilot?.standbys ?? 0); i++) this.addMachine();
    for (const machine of this.machines) machine.initialCluster = cluster;
    this.autopilot = plan.autopilot === undefined ? undefined : new AutopilotChecks(this, plan.autopilot);
  }

  /** How many members the first log entries name. */
  get founders(): number {
    return this.plan.joinFounders === undefined ? this.plan.members : 1;
  }

  /** The outages of the autopilot trial are long, and a start takes much real time. */
  get #startRetryMs(): number {
    return this.plan.autopilot === undefined ? START_RETRY_MS : 5 * this.plan.settings.electionMs;
  }

  get log() {
    return this.oracle.log;
  }

  get steadyFrom(): number {
    return this.calm ? Math.max(this.oracle.lastLeaderAt, this.faultsEndedAt) : Number.POSITIVE_INFINITY;
  }

  get now(): number {
    return this.scheduler.now;
  }

  // -- the run ----------------------------------------------------------------------------------------------------------------------------------

  begin(): void {
    for (const machine of this.machines) this.startIn(machine, this.#dice.between(0, 300));
    this.every(DURABILITY_CHECK_MS, () => void this.oracle.checkDurability());
  }

  /** Executes one event and looks at what it did. False when nothing is left before `until`. */
  step(until: number): boolean {
    const { scheduler } = this;
    let more: boolean;
    try {
      more = scheduler.step(until);
    } catch (error) {
      // An exception that reaches the event loop ends a real process.
      this.violate("uncaught", error instanceof Error ? (error.stack ?? error.message) : String(error), error);
      return false;
    }
    const { current } = scheduler;
    const machine = current === undefined ? undefined : this.machines[current.index];
    // The process of a clone has the index of its original.
    if (machine?.life !== undefined && machine.life === current) {
      this.recovery.afterEvent(machine, machine.life);
      if (!machine.isOutsider) this.oracle.afterEvent(machine.life);
    }
    return more && this.violation === undefined;
  }

  violate(check: string, detail: string, cause?: unknown): void {
    // The checks that fail in the same event repeat the first finding. An exception does not.
    if (this.violation !== undefined && (this.excuse === undefined || cause === undefined)) return;
    this.violation = new Violation(check, detail, { cause });
    this.excuse = this.recovery.excuseFor(this.violation);
    this.trace("world", `VIOLATION ${check}: ${detail}`);
  }

  /**
   * A promise was rejected and nobody looked: ends a real process, unless it is one that died
   * anyway.
   */
  onUnhandledRejection(reason: unknown): void {
    for (let error = reason; error instanceof Error; error = error.cause) if (DEATH_NAMES.has(error.name)) return;
    this.violate("unhandled-rejection", reason instanceof Error ? (reason.stack ?? reason.message) : String(reason), reason);
  }

  count(fault: string): void {
    this.faultCounts[fault] = (this.faultCounts[fault] ?? 0) + 1;
  }

  trace(who: string, what: string): void {
    this.#trace?.(this.scheduler.now, who, what);
  }

  get tracing(): boolean {
    return this.#trace !== undefined;
  }

  after(ms: number, run: () => void): SimEvent {
    return this.scheduler.after(ms, run);
  }

  /** Until the end of the run. */
  every(ms: number, run: () => void): void {
    this.after(ms, () => {
      run();
      this.every(ms, run);
    });
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.scheduler.after(ms, resolve);
    });
  }

  /** Waits until `check` holds, looking now and then; false when it did not in that time. */
  async until(check: () => boolean, withinMs: number, everyMs = 50): Promise<boolean> {
    const end = this.now + withinMs;
    while (!check()) {
      if (this.now >= end) return false;
      await this.sleep(everyMs);
    }
    return true;
  }

  // -- machines -----------------------------------------------------------------------------------------------------------------------------------

  addMachine(): Machine {
    const { plan } = this;
    const index = this.machines.length;
    const machine = new Machine({
      index,
      seed: plan.seed,
      scheduler: this.scheduler,
      settings: index % 2 === 1 ? (plan.otherSettings ?? plan.settings) : plan.settings,
      disk: plan.uneven?.slowDisk === index ? { ...plan.disk, syncMs: plan.uneven.syncMs } : plan.disk,
      clockPercent: plan.clockPercent[index % plan.clockPercent.length] ?? 100,
      noBattery: plan.noBattery,
      uptimeMs: plan.uptimeMs ?? 0,
      hasClientUrls: plan.withoutClientUrls === undefined || (plan.withoutClientUrls === "odd" && index % 2 === 0),
      config: autopilotConfig(plan, index),
      onDiskDeath: (died) => this.#diskDeath(died),
      onBlockingRead: ({ name }) => this.violate("blocking-read", `${name} has read a row on its event loop that may not be cached`),
      onTrespass: ({ name }, what) => this.violate("lock", `${name} has lost its lock, and still there is a ${what}`),
    });
    this.machines.push(machine);
    return machine;
  }

  /** Starts it later, unless it is started or retired by then. */
  startIn(machine: Machine, ms: number): void {
    machine.starting?.cancel();
    machine.starting = this.after(ms, () => {
      machine.starting = undefined;
      this.start(machine);
    });
  }

  start(machine: Machine): void {
    if (machine.running || machine.retired !== undefined) return;
    const { index } = machine;
    const joiner = this.#joiner;
    this.trace(machine.name, `starts (life ${machine.lives + 1})`);
    const ports: LifePorts = {
      transport: (clock) => joiner.listening(machine, this.network.transport({ clock })),
      fetchMembers: (from, url, timeoutMs) => this.fetchMembers(from, url, timeoutMs),
      joinNetwork: this.autopilot === undefined && this.plan.joinFounders === undefined ? undefined : joiner.network(machine),
      replica: joiner.replicaOf(machine),
      observer: {
        onAutopilotAction: (kind) => {
          if (kind === "compact" || kind === "clear-alarm") this.count(`autopilot ${kind}`);
        },
        onEntry: (entry, state) => {
          const { life } = machine;
          if (life !== undefined && !machine.isOutsider) this.oracle.applied(life, entry, state);
          if (life?.dead === false && !machine.isOutsider) this.backup?.applied(state);
          if (life?.dead === false && !machine.isOutsider) this.migration.applied(machine, entry, state);
        },
        ...(this.#trace === undefined
          ? {}
          : { onLeaderChange: (leader: MemberId) => this.trace(machine.name, `follows ${this.nameOf(leader)}`) }),
      },
      createBackup: this.backup?.creator(machine),
      logger: machineLogger(this.#trace === undefined ? undefined : (what) => this.trace(machine.name, what)),
      onIdentity: (life, { memberId, clusterId }) => {
        joiner.identified(machine, life, clusterId);
        machine.memberId = memberId;
        this.byMember.set(memberId, machine);
      },
    };
    const starting = machine.start(ports);
    const life = machine.life as Life;
    life.diskFaulted = machine.diskFaults > 0 || machine.stores.all.some((storage) => storage.failNextWrite !== undefined);
    this.scheduler.current = life;
    starting.then(
      () => {
        if (life.dead) return;
        if (!machine.isOutsider) this.oracle.restarted(life, machine.damaged);
        const server = life.server as NonNullable<typeof life.server>;
        server.failed.then((error) => this.#failed(machine, life, error), ignore);
        server.ready.then(() => {
          life.ready = true;
          joiner.serves(machine, life);
        }, ignore);
      },
      (error: unknown) => this.#startFailed(machine, life, error),
    );
    this.hash.number(index);
  }

  /**
   * By mistake, while the member runs. When that is refused somebody may delete the lock to get it
   * going: then the member must not go on.
   */
  async startAnother(machine: Machine, deletesLock: boolean): Promise<void> {
    const { life } = machine;
    // It may have given the lock back, or have lost it and not noticed yet: whoever comes then is
    // let in.
    if (life === undefined || life.isStopping || life.lockLostAt < this.now) return;
    const ports = { transport: (clock: Clock) => this.network.transport({ clock }), logger: silentLogger };
    const refusal: unknown = await machine.startAnother(ports).catch((error: unknown) => error);
    if (!(refusal instanceof DataDirectoryLockedError)) {
      this.violate("lock", `a second process on the data of ${machine.name} was let in: ${String(refusal)}`);
      return;
    }
    this.trace(machine.name, `a second process on its data is refused${deletesLock ? ", and the lock deleted" : ""}`);
    if (!deletesLock || life.dead) return;
    machine.lock.delete();
    life.diskFaulted = true;
    life.lockLostAt = this.now;
    this.#expectEnd(machine, life);
  }

  #expectEnd(machine: Machine, life: Life): void {
    const noticeMs = Math.max(LOCK_NOTICE_MS, 10 * this.plan.settings.heartbeatMs);
    const wasStarting = life.server === undefined;
    this.after(noticeMs, () => {
      if (life.dead || life.isStopping) return;
      // A member checks its lock on each tick, and has no ticks while it starts or is paused.
      if (wasStarting || life.blockedUntil > this.now - noticeMs) this.#expectEnd(machine, life);
      else this.violate("lock", `${machine.name} has lost its lock and goes on`);
    });
  }

  kill(machine: Machine, how: "kill" | "power-loss"): void {
    this.trace(machine.name, how === "kill" ? "dies" : "loses power");
    machine.kill(how);
  }

  nameOf(id: MemberId): string {
    if (id === 0n) return "nobody";
    return this.byMember.get(id)?.name ?? hexId(id);
  }

  get leader(): Machine | undefined {
    let best: Machine | undefined;
    for (const machine of this.machines) {
      const { server } = machine;
      if (server?.isLeader !== true || machine.isOutsider) continue;
      if (best?.server === undefined || best.server.term < server.term) best = machine;
    }
    return best;
  }

  /** The leader's server, or the one that has applied most. */
  get leaderOrAny(): Server | undefined {
    let best = this.leader?.server;
    if (best !== undefined) return best;
    for (const { server, isOutsider } of this.machines) {
      if (server !== undefined && !isOutsider && (best === undefined || best.appliedIndex < server.appliedIndex)) best = server;
    }
    return best;
  }

  /** Machines whose process is up and that are members as far as anybody knows. */
  get active(): Machine[] {
    return this.machines.filter((machine) => machine.running);
  }

  choose(target: Target, dice: Dice): Machine[] {
    if (typeof target === "number") return this.machines.filter((machine) => machine.index === target);
    const { leader } = this;
    const running = this.active;
    switch (target) {
      case "leader":
        return leader === undefined ? running.slice(0, 1) : [leader];
      case "follower": {
        const others = running.filter((machine) => machine !== leader);
        return others.length === 0 ? [] : [dice.pick(others)];
      }
      case "any":
        return running.length === 0 ? [] : [dice.pick(running)];
      case "all":
        return running;
      case "majority":
        return dice.shuffled(running).slice(0, Math.floor(running.length / 2) + 1);
      default:
        return target satisfies never;
    }
  }

  /** May this disk be damaged without more being lost than the members can bear? */
  mayDamage(machine: Machine): boolean {
    const { conf, confs } = this.oracle;
    if (machine.memberId === undefined || this.memberChangePending || this.calm) return false;
    // A change that is committed but not applied by everybody: wait.
    const last = confs[confs.length - 1];
    if (last === undefined || this.active.some((one) => (one.server?.appliedIndex ?? 0) < last.index)) return false;
    const damaged = (id: MemberId): boolean => {
      const host = this.byMember.get(id);
      // A wiped replica rejoins under a new ID, so its old vote stays lost although the machine has healed.
      return id === machine.memberId || (host !== undefined && (host.damaged || host.memberId !== id));
    };
    if (![...conf.voters, ...conf.learners].includes(machine.memberId)) return false;
    return isQuorum(conf, (id) => !damaged(id)) && conf.voters.length > 2 && conf.votersOutgoing.length === 0;
  }

  #diskDeath(machine: Machine): void {
    const { life } = machine;
    if (life === undefined) return;
    // The rest of this event is the process's last breath: nothing of it gets out.
    life.dead = true;
    void life.transport?.close();
    machine.life = undefined;
    machine.stores.kill();
    for (const told of [...life.onDeath]) told();
    this.trace(machine.name, "dies in a disk operation");
    const { how, downMs } = machine.nextDeath ?? { how: "kill", downMs: 0 };
    machine.nextDeath = undefined;
    // Not before the operation has failed.
    this.after(0, () => {
      this.kill(machine, how);
      this.startIn(machine, downMs);
    });
  }

  /** The process will die in the disk operation that is so many away. */
  dieAtDisk(machine: Machine, operations: number, how: "kill" | "power-loss", downMs: number): void {
    machine.nextDeath = { how, downMs };
    machine.disk.dieAt(machine.disk.events + operations);
  }

  #failed(machine: Machine, life: Life, error: Awaited<Server["failed"]>): void {
    if (life.dead) return;
    const { failure, message } = error;
    this.trace(machine.name, `ended by itself: ${failure}: ${message}`);
    if (failure === "replaced") {
      void this.#joiner.restart(machine, life);
      return;
    }
    const id = life.server?.memberId;
    const isMember = id !== undefined && [...this.oracle.conf.voters, ...this.oracle.conf.learners].includes(id);
    if (failure === "removed") {
      if (isMember) this.violate("C2", `${machine.name} believes that it was removed`);
      machine.retired = "removed";
      this.kill(machine, "kill");
      return;
    }
    this.recovery.stopped(machine, failure === "invariant", message);
    // The last member of the original history finds itself outnumbered: "outnumbered-history".
    if (failure === "other-history" && !machine.damaged && this.steadyUntil < this.now) {
      machine.retired = message;
      this.kill(machine, "kill");
      return;
    }
    const blamesData = failure === "other-history" || failure === "state-lost" || failure === "duplicate";
    const explained = machine.damaged || (life.diskFaulted && !blamesData);
    if (!explained || !isExplainedByDisk(error, machine.damaged) || (failure === "invariant" && !machine.damaged)) {
      this.violate(failure === "invariant" ? "assertion" : "stopped", `${machine.name} ended by itself: ${message}`);
      return;
    }
    const restart = (): void => {
      if (life.dead) return;
      this.kill(machine, "kill");
      this.startIn(machine, this.#startRetryMs);
    };
    // A real process closes the member, which marks a damaged store. A kill can prevent that once.
    const damage = damageIn(error)?.message;
    const isRepeated = damage !== undefined && damage === machine.lastDamage;
    machine.lastDamage = damage;
    if (isRepeated) void life.server?.close({ transfer: false }).then(restart, restart);
    else restart();
  }

  #startFailed(machine: Machine, life: Life, error: unknown): void {
    if (life.dead) return;
    const name = error instanceof Error ? error.name : "";
    const text = error instanceof Error ? error.message : String(error);
    this.trace(machine.name, `did not start: ${name}: ${text}`);
    this.kill(machine, "kill");
    this.recovery.stopped(machine, error instanceof InvariantError, text);
    const isExplained = isExplainedByDisk(error, machine.damaged);
    // No member responded, or the list is out of date. A disk fault must not delay its correction.
    const cannotJoin = machine.initialState === "existing" && machine.memberId === undefined && name === "BootstrapError";
    if (cannotJoin) this.refreshInitialCluster(machine);
    // A supervisor keeps trying, and one attempt may come when no other member responds.
    const triesAgain = this.recovery.hasLostData(machine) && !this.calm;
    if (isExplained && (triesAgain || machine.diskFaults > 0 || life.diskFaulted)) {
      this.startIn(machine, this.#startRetryMs);
      return;
    }
    if (isExplained && machine.damaged) {
      machine.retired = text;
      return;
    }
    if (cannotJoin) {
      this.startIn(machine, this.#startRetryMs);
      return;
    }
    this.violate("start", `${machine.name} does not start: ${name}: ${error instanceof Error ? error.stack : text}`, error);
  }

  /** As an operator would, from the list that a running member shows. */
  refreshInitialCluster(machine: Machine): void {
    let best: Machine | undefined;
    for (const one of this.machines) {
      if (one === machine || one.server === undefined) continue;
      if (best?.server === undefined || best.server.appliedIndex < one.server.appliedIndex) best = one;
    }
    if (best?.server === undefined) return;
    machine.initialCluster = best.server.state.membership.list().map((member) => ({
      name: this.machines.find((one) => member.peerUrls.some((url) => one.answersAt(url)))?.name ?? `unknown-${hexId(member.id)}`,
      urls: member.peerUrls,
    }));
  }

  async fetchMembers(from: Machine, url: string, timeoutMs: number): Promise<RemoteMembers | undefined> {
    const life = from.life as Life;
    const wait = (ms: number): Promise<void> =>
      new Promise((resolve) => {
        this.scheduler.after(ms, resolve, life);
      });
    const machine = this.machines.find((one) => one.answersAt(url));
    await wait(1);
    if (machine === undefined || this.links.isBlocked(from.index, machine.index) || this.links.isBlocked(machine.index, from.index)) {
      await wait(timeoutMs);
      return undefined;
    }
    const { server } = machine;
    const members = server?.state.membership.list() ?? [];
    return server === undefined || members.length === 0
      ? undefined
      : { clusterId: server.clusterId, members, appliedIndex: server.appliedIndex };
  }

  // -- network --------------------------------------------------------------------------------------------------------------------------------------

  #route(parcel: Parcel): readonly number[] {
    const from = this.byMember.get(parcel.from);
    const to = this.byMember.get(parcel.to);
    if (from === undefined || to === undefined) return [];
    if (parcel.type === "message") {
      this.recovery.sent(parcel.message, from, to);
      this.autopilot?.sent(parcel.message, from);
      if (!from.isOutsider) this.oracle.sent(parcel.message, from.life);
    }
    if (parcel.type === "snapshot-chunk") from.copyRoom.sent(parcel.bytes);
    // A forwarded proposal is not made twice by any transport: streams deliver once or break, and
    // raft does not promise more.
    const once = parcel.type !== "message" || parcel.message.type === "propose";
    return this.links.route(from.index, to.index, once);
  }

  #carry(parcel: Parcel, delayMs: number, arrive: () => void): void {
    const machine = this.byMember.get(parcel.to);
    if (machine === undefined) return;
    const sender = this.byMember.get(parcel.from);
    const identitiesLost = sender?.identitiesLost;
    this.scheduler.after(delayMs, () => {
      // The loss stands for an upgrade, and the release before it cannot have sent this stamp.
      if (sender?.identitiesLost !== identitiesLost) return;
      this.deliver(machine, () => {
        if (parcel.type === "message" && sender !== undefined) this.recovery.received(parcel.message, sender, machine);
        arrive();
      });
    });
  }

  /** Now, or when the process goes on. */
  deliver(machine: Machine, run: () => void): void {
    const { life } = machine;
    if (life === undefined) return;
    if (life.blockedUntil > this.now) {
      this.scheduler.after(0, run, life, Phase.input);
      return;
    }
    this.scheduler.current = life;
    run();
  }

  #cut(from: number, to: number, cut: boolean): void {
    const a = this.machines[from]?.memberId;
    const b = this.machines[to]?.memberId;
    if (a === undefined || b === undefined) return;
    if (cut) this.network.cut(a, b);
    else this.network.heal(a, b);
  }

  // -- clients --------------------------------------------------------------------------------------------------------------------------------------

  /**
   * A call of a client over a network: the request and the answer take time and can be lost; the
   * process can die meanwhile. A result that is not ok says why; only those of `isDefinite` mean
   * that nothing happened.
   */
  call<T>(
    dice: Dice,
    machine: Machine,
    timeoutMs: number,
    work: (services: Services, context: CallContext) => Promise<T>,
  ): Promise<CallResult<T>> {
    const { network } = this.plan;
    const wasOutsider = machine.isOutsider;
    const delay = (): number => 0.02 + (network.clientDelayMs === 0 ? 0 : dice.exponential(network.clientDelayMs));
    const isLost = (): boolean => network.clientLossPerMille > 0 && !this.calm && dice.random.below(1000) < network.clientLossPerMille;
    return new Promise((resolve) => {
      let settled = false;
      let life: Life | undefined;
      let controller = dice.percent(40) ? (this.#controllers.pop() ?? new AbortController()) : undefined;
      const settle = (result: CallResult<T>): void => {
        if (settled) return;
        settled = true;
        timeout.cancel();
        life?.onDeath.splice(life.onDeath.indexOf(broken), 1);
        resolve(result);
      };
      const broken = (): void => {
        this.after(delay(), () => settle({ ok: false, reason: "connection-lost" }));
      };
      const answer = (result: CallResult<T>): void => {
        if (settled || machine.clientsCut !== "no" || isLost()) return;
        this.after(delay(), () => settle(result));
      };
      const timeout = this.after(timeoutMs, () => {
        settle({ ok: false, reason: "client-timeout" });
        const late = controller;
        controller = undefined;
        if (late !== undefined && life !== undefined && !life.dead) this.scheduler.after(delay(), () => late.abort(CLIENT_GONE), life);
      });
      // The next call gets it, and ends early if somebody still listened.
      const done = (): void => {
        if (controller !== undefined) this.#controllers.push(controller);
        controller = undefined;
      };
      const run = (): void => {
        const { server } = machine;
        if (machine.isOutsider !== wasOutsider) return;
        if (settled || server === undefined || machine.life === undefined || machine.life.dead) return;
        life = machine.life;
        life.onDeath.push(broken);
        const running = life;
        let promise: Promise<T>;
        try {
          promise = work(server.services, controller === undefined ? {} : { signal: controller.signal });
        } catch (error) {
          promise = Promise.reject(error);
        }
        promise.then(
          (value) => {
            if (running.dead) return;
            done();
            answer({ ok: true, value });
          },
          (error: unknown) => {
            if (running.dead) return;
            done();
            this.checkRejection(machine, running, error);
            answer({ ok: false, reason: EtcdError.is(error) ? error.reason : "bug" });
          },
        );
      };
      if (isLost() || machine.clientsCut === "all") return;
      this.after(delay(), () => {
        if (machine.server === undefined) answer({ ok: false, reason: "refused" });
        else this.deliver(machine, run);
      });
    });
  }

  /** Fails the run unless a member may end a call or a stream with this error. */
  checkRejection(machine: Machine, life: Life, error: unknown): void {
    if (life.dead || EtcdError.is(error)) return;
    if (error instanceof Error && (error.name === "AbortError" || DEATH_NAMES.has(error.name))) return;
    // A damaged or failed store throws its own errors, and the member then stops.
    if ((machine.damaged || life.diskFaulted) && isExplainedByDisk(error, machine.damaged)) return;
    this.violate("service", `${machine.name} rejected a call with ${error instanceof Error ? error.stack : String(error)}`, error);
  }

  /** A machine for a client: the same as before, mostly. */
  pickServer(dice: Dice, previous: Machine | undefined, roamPercent: number): Machine {
    if (previous?.server !== undefined && !previous.isOutsider && !dice.percent(roamPercent)) return previous;
    const members = this.machines.filter((machine) => !machine.isOutsider);
    const serving = members.filter((machine) => machine.server !== undefined);
    return dice.pick(serving.length === 0 ? members : serving);
  }

  random(purpose: number, part: number): Dice {
    return new Dice(seededRandom(seedFor(this.plan.seed, purpose, part)));
  }
}

/** Made once: an abort without a reason makes one each time. */
const CLIENT_GONE = new DOMException("the client does not wait any more", "AbortError");

function ignore(): void {
  // Whoever waits is told elsewhere.
}
