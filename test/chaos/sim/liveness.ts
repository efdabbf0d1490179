/**
 * The liveness phase (J11): no new faults, a random majority is healed, the rest is healed,
 * isolated, stopped or paused; then there must be one leader soon, and the same one for long,
 * everything asked must be answered, and the healed must come to the same state. At last everybody
 * is healed, and everybody must.
 */
import type { MemberId } from "../../../src/base/ids.ts";
import type { ConfState } from "../../../src/raft/index.ts";
import type { Server } from "../../../src/server/server.ts";
import { runAvailabilityTrial } from "./availability-trial.ts";
import { Dice } from "./dice.ts";
import { endFaults } from "./faults.ts";
import { runForkTrial } from "./fork-trial.ts";
import { writeNothing } from "./kv-client.ts";
import { runLeaseTrial } from "./lease-trial.ts";
import type { Machine } from "./machine.ts";
import { checkHashes } from "./operator.ts";
import { isQuorum } from "./oracle.ts";
import { runRollbackTrial } from "./rollback-trial.ts";
import type { SteadyLoad } from "./steady-load.ts";
import { isLeaseTrial } from "./trial-plan.ts";
import type { World } from "./world.ts";

/**
 * Election timeouts within which a healed majority has a leader, when members have to be started,
 * replay their log and perhaps take over the state first.
 */
const RECOVERY_WITHIN = 40;

/** The longest fsync or write to the store that any fault causes. */
const SLOW_OPERATION_MS_MAX = 9000;

/** At the smallest limits, a follower receives one entry per round trip. */
const LONG_LOG_ENTRIES = 200;

/** The number of the client that writes at the end. */
const WRITER = 900;
/** A member that has just joined catches up first. */
const READY_WITHIN_MS = 60_000;

export class Liveness {
  readonly #world: World;
  readonly #dice: Dice;
  readonly #load: SteadyLoad | undefined;
  readonly #core = new Set<Machine>();
  /** Those that were outside of the core when it began. Who is added later takes part. */
  readonly #frozen = new Set<Machine>();
  finished = false;
  #writes = 0;
  /** The lowest applied index in the core when the faults ended. */
  #logAtCalm = 0;
  #isFrozen = false;
  #isEverybodyHealed = false;

  constructor(world: World, load: SteadyLoad | undefined) {
    this.#world = world;
    this.#load = load;
    this.#dice = new Dice(world.plan.liveness.seed);
  }

  get #electionMs(): number {
    return this.#world.plan.settings.electionMs;
  }

  /** For a member to read all that the others have, at the smallest limits. */
  get #catchUpMs(): number {
    return 60 * this.#electionMs + 150_000;
  }

  async run(): Promise<void> {
    const world = this.#world;
    const { plan } = world;
    world.trace("world", "the faults end");
    world.calm = true;
    world.faultsEndedAt = world.now;
    world.links.calmDown();
    // Who was told to stop before would leave in the middle of the calm.
    for (const machine of world.machines) {
      if (machine.life?.isStopping !== true) continue;
      world.kill(machine, "kill");
      world.startIn(machine, 0);
    }
    this.#growCore();
    this.#freezeRest();
    this.#logAtCalm = Math.min(...[...this.#core].map(({ server }) => server?.appliedIndex ?? 0));
    world.trace("world", `core: ${[...this.#core].map((machine) => machine.name).join(" ")}; the rest: ${plan.liveness.rest}`);

    // A change of the members that was under way may need more of them.
    world.every(200, () => {
      if (this.finished) return;
      this.#growCore();
      this.#startLateMembers();
    });
    if (!(await this.#waitForLeader())) return;
    // The clients go on for a while, then everything that they asked must be answered.
    await world.sleep(3 * this.#electionMs);
    world.stopping = true;
    await this.#load?.stop();
    if (!(await this.#oneMoreWrite())) return;
    if (!(await this.#converged("the core", () => this.#coreVoters()))) return;
    // A steady load must not disturb the calm either.
    void this.#load?.run();
    if (!(await this.#calm())) return;
    await this.#load?.stop();
    if (!(await this.#healEverybody())) return;
    if (plan.migrates === true) {
      await world.migration.finish();
      if (!(await this.#healEverybody())) return;
    }
    const { trial } = plan;
    if (trial !== undefined && trial.kind !== "majority-wiped" && (await this.#readyForTrial())) {
      if (isLeaseTrial(trial.kind)) await runLeaseTrial(world, { ...trial, kind: trial.kind }, this.#voters());
      else if (trial.kind === "voter-rolled-back") await runRollbackTrial(world, trial, this.#voters(), (machine) => this.#write(machine));
      else await runAvailabilityTrial(world, { ...trial, kind: trial.kind }, this.#voters());
      world.faultsEndedAt = world.now;
      if (!(await this.#healEverybody())) return;
    }
    await checkHashes(world);
    await world.oracle.checkDurability();
    if (world.backup !== undefined) await world.backup.check();
    if (world.readersPausedUntil > world.now) await world.sleep(world.readersPausedUntil - world.now);
    // Watchers have what their members have. A member that had given up can still heal meanwhile.
    const damaged = (): number => world.machines.filter((machine) => machine.damaged).length;
    for (let before = Number.POSITIVE_INFINITY; damaged() < before;) {
      before = damaged();
      await world.sleep(Math.max(2000, 2 * plan.settings.electionMs));
    }
    this.finished = true;
    if (trial?.kind === "majority-wiped" && (await this.#readyForTrial())) await runForkTrial(world, trial, this.#voters());
  }

  async #healEverybody(): Promise<boolean> {
    const world = this.#world;
    for (const machine of world.machines) this.#heal(machine);
    this.#isEverybodyHealed = true;
    world.links.calmDown();
    await this.#commitBacklog();
    if (!(await world.until(() => this.#haveAllJoined(), this.#catchUpMs, 100))) {
      world.violate("J11", `not every member that joins by itself has become a voter: ${this.#describe()}`);
      return false;
    }
    if (!(await world.until(() => world.recovery.unsettled().length === 0, this.#catchUpMs, 100))) {
      const names = world.recovery.unsettled().map(({ name }) => name);
      world.violate("O2", `${names.join(", ")} lost data, and neither healed nor stopped: ${this.#describe()}`);
      return false;
    }
    return this.#converged("everybody", () => this.#members());
  }

  /**
   * At the smallest limits, the steady load can leave thousands of uncommitted entries, and a join
   * commits only after them. Waits for those entries, but only while they commit at least as fast
   * as by probing: one entry per heartbeat and round trip.
   */
  async #commitBacklog(): Promise<void> {
    const world = this.#world;
    const { settings, disk, uneven } = world.plan;
    const entryMs = settings.heartbeatMs + world.links.calmRoundTripMs + disk.syncMs + (uneven?.syncMs ?? 0);
    const last = Math.max(0, ...(world.leader?.server?.raftStatus().progress.map(({ match }) => match) ?? []));
    const committed = (): number => world.oracle.log.length;
    while (last - committed() >= LONG_LOG_ENTRIES) {
      const next = committed() + LONG_LOG_ENTRIES;
      if (!(await world.until(() => committed() >= next, LONG_LOG_ENTRIES * entryMs, 100))) return;
    }
  }

  /** All serve, and all vote except for one that would make the number even. */
  #haveAllJoined(): boolean {
    const { plan, machines, oracle, recovery } = this.#world;
    if (plan.joinFounders === undefined) return true;
    // See "flipped-bit-not-healed" in exclusions.ts.
    const joining = machines.filter(
      (one) => one.retired === undefined && (!one.damaged || recovery.hasLostData(one) || one.life?.ready === true),
    );
    const voters = joining.filter(({ memberId }) => memberId !== undefined && oracle.conf.voters.includes(memberId));
    // Beside a second cluster, a member without data joins neither.
    if (machines.some(({ isOutsider }) => isOutsider)) return true;
    return joining.every(({ life }) => life?.ready === true) && voters.length >= joining.length - ((joining.length + 1) % 2);
  }

  /** A trial's fault must be the only one. False if a voter is missing for good. */
  async #readyForTrial(): Promise<boolean> {
    const world = this.#world;
    const { network, faults, durationMs } = world.plan;
    world.links.quicken();
    // A late duplicate of a heartbeat would pass for a sign of life of the leader.
    const hasDuplicates = network.duplicatePerMille > 0 || faults.some(({ kind }) => kind === "network");
    const quietAt = durationMs + (hasDuplicates ? network.lateMs : 0);
    // Members that have just returned may still cause an election.
    await world.sleep(Math.max(quietAt - world.now, 5000 + 4 * this.#electionMs));
    const voters = this.#voters();
    const isServing = ({ life, server }: Machine): boolean => life?.ready === true && server?.leader === world.leader?.memberId;
    return voters.length === world.oracle.conf.voters.length && voters.every(isServing);
  }

  #voters(): Machine[] {
    return this.#world.oracle.conf.voters.map((id) => this.#machineOf(id)).filter((machine) => machine !== undefined);
  }

  /**
   * Members of the present configuration, with their machines as far as they have one that can run.
   */
  #members(): Machine[] {
    const { conf } = this.#world.oracle;
    return [...conf.voters, ...conf.learners]
      .map((id) => this.#machineOf(id))
      .filter((machine): machine is Machine => machine !== undefined);
  }

  /** Not one that was never added, nor one that does not know yet that it was removed. */
  #isMember(machine: Machine): boolean {
    const { oracle, plan } = this.#world;
    return plan.joinFounders !== undefined || oracle.conf.voters.length === 0 || this.#members().includes(machine);
  }

  /** Also of one that was added but never started: then its URL is all that is known of it. */
  #machineOf(id: MemberId): Machine | undefined {
    const world = this.#world;
    const known = world.byMember.get(id);
    let machine = known?.memberId === id ? known : undefined;
    if (machine === undefined) {
      const urls = world.leaderOrAny?.state.membership.get(id)?.peerUrls ?? [];
      machine = world.machines.find((one) => one.memberId === undefined && urls.includes(one.url));
    }
    return machine === undefined || machine.damaged || machine.retired !== undefined ? undefined : machine;
  }

  /** The voters that are in the core. */
  #coreVoters(): Machine[] {
    return this.#voters().filter((machine) => this.#core.has(machine));
  }

  /**
   * What whoever knows most in the core believes. It may not have heard yet that the last change is
   * committed, and elects by the members before it.
   */
  #believed(): ConfState | undefined {
    let best: Server | undefined;
    for (const { server } of this.#core) {
      if (server !== undefined && (best === undefined || best.appliedIndex < server.appliedIndex)) best = server;
    }
    const conf = best?.state.confState;
    return conf?.voters.length === 0 ? undefined : conf;
  }

  /**
   * Adds random members until the core is a majority of the configuration, which may still change
   * by what is under way.
   */
  #growCore(): boolean {
    const { conf } = this.#world.oracle;
    let grew = this.#growTo(conf);
    const believed = this.#believed();
    if (believed !== undefined && believed !== conf && this.#growTo(believed)) grew = true;
    return grew;
  }

  #growTo(conf: ConfState): boolean {
    const world = this.#world;
    const has = (id: MemberId): boolean => {
      const machine = this.#machineOf(id);
      return machine !== undefined && this.#core.has(machine);
    };
    const voters = conf.voters.length === 0 ? world.machines.slice(0, world.plan.members) : conf.voters.map((id) => this.#machineOf(id));
    // A rollback that lost nothing is never healed. Such voters may be needed after others were demoted.
    // They need not be ready: a replica outside the core cannot become ready without its leader.
    const damaged = conf.voters.map((id) => world.byMember.get(id)).filter((one) => one?.damaged === true && one.server !== undefined);
    let grew = false;
    for (const machine of [...this.#dice.shuffled(voters), ...damaged]) {
      if (conf.voters.length > 0 && isQuorum(conf, has)) break;
      if (machine === undefined || this.#core.has(machine)) continue;
      if (this.#isFrozen) this.#connect(machine);
      this.#core.add(machine);
      this.#heal(machine);
      grew = true;
    }
    return grew;
  }

  /** One that was isolated until now. */
  #connect(machine: Machine): void {
    const { links, plan } = this.#world;
    if (plan.liveness.rest !== "isolate") return;
    for (const other of this.#core) {
      links.unblock(machine.index, other.index);
      links.unblock(other.index, machine.index);
    }
  }

  #heal(machine: Machine): void {
    const world = this.#world;
    endFaults(world, machine);
    if (machine.life !== undefined) return;
    // One with a damaged disk, too: were it to come later, with a higher term, it would disturb the
    // calm.
    if (this.#isMember(machine) || (machine.damaged && machine.retired === undefined)) world.startIn(machine, 10);
  }

  /**
   * An addition can commit long after the operator gave up on it, for example when a paused member
   * resumes and forwards the proposal. The machine was no member when it was healed, so it was not
   * started then. A member that has run before is never started here.
   */
  #startLateMembers(): void {
    for (const machine of this.#members()) {
      if (machine.memberId !== undefined || machine.life !== undefined || machine.starting !== undefined) continue;
      if (this.#isEverybodyHealed || this.#core.has(machine)) this.#world.startIn(machine, 10);
    }
  }

  #freezeRest(): void {
    const world = this.#world;
    this.#isFrozen = true;
    const { rest } = world.plan.liveness;
    for (const machine of world.machines) {
      if (this.#core.has(machine)) continue;
      if (rest !== "heal") this.#frozen.add(machine);
      switch (rest) {
        case "heal":
          this.#heal(machine);
          break;
        case "isolate":
          for (const other of world.machines) {
            // Once for two that are both outside: whoever is taken into the core later is connected
            // once.
            if (other === machine || world.links.isBlocked(machine.index, other.index)) continue;
            world.links.block(machine.index, other.index, false);
            world.links.block(other.index, machine.index, false);
          }
          break;
        case "stop":
          if (machine.running) world.kill(machine, "kill");
          machine.starting?.cancel();
          machine.starting = undefined;
          break;
        case "pause":
          if (machine.life !== undefined) world.scheduler.block(machine.life, 100_000_000, true);
          machine.starting?.cancel();
          machine.starting = undefined;
          break;
        default:
          rest satisfies never;
      }
    }
  }

  /** The time begins anew when the agreed configuration turns out to need more members. */
  async #waitForLeader(): Promise<boolean> {
    const world = this.#world;
    const slowest = 100 / Math.min(...world.plan.clockPercent);
    // Copies of what a dead leader said that come that late pass for signs of its life.
    const bound = this.#electionMs * RECOVERY_WITHIN * slowest + 20_000 + world.plan.network.lateMs;
    let end = world.now + bound;
    while (world.now < end) {
      if (this.#growCore()) {
        world.trace("world", `core: ${[...this.#core].map((machine) => machine.name).join(" ")}`);
        end = world.now + bound;
      }
      const { leader } = world;
      if (leader !== undefined && (this.#core.has(leader) || !this.#frozen.has(leader)) && this.#followed(leader)) return true;
      await world.sleep(100);
    }
    // A leader becomes ready only once a majority has its whole log, which can take long.
    const { leader } = world;
    const isElected =
      leader !== undefined && this.#core.has(leader) && this.#coreVoters().every(({ server }) => server?.leader === leader.memberId);
    if (isElected && (await this.#replicatesLongLog(leader))) return true;
    world.violate("J11", `a healed majority has no leader after ${bound} ms: ${this.#describe()}`);
    return false;
  }

  /** Waits for the leader to be ready, as long as its followers keep gaining on a long log. */
  async #replicatesLongLog(leader: Machine): Promise<boolean> {
    const world = this.#world;
    const matches = (): number[] => leader.server?.raftStatus().progress.map(({ match }) => match) ?? [];
    const position = (): number => matches().reduce((sum, match) => sum + match, leader.server?.appliedIndex ?? 0);
    if (Math.max(...matches()) - this.#logAtCalm < LONG_LOG_ENTRIES) return false;
    const end = world.now + this.#catchUpMs;
    // The leader's own log grows by its retries, which is no progress.
    const progress = (): number => position() - Math.max(...matches());
    for (let before = Number.NEGATIVE_INFINITY; progress() > before && world.now < end;) {
      before = progress();
      if (await world.until(() => this.#followed(leader), 10 * this.#electionMs, 100)) return true;
    }
    return false;
  }

  #followed(leader: Machine): boolean {
    const id = leader.memberId;
    return this.#coreVoters().every((machine) => machine.server?.leader === id) && leader.life?.ready === true;
  }

  /** A write through every member of the core. */
  async #oneMoreWrite(): Promise<boolean> {
    const world = this.#world;
    for (const machine of this.#coreVoters()) {
      let written = false;
      let reason = "";
      // Clients are let in when a member has come so far as to know itself.
      await world.until(() => machine.life?.ready === true || !this.#coreVoters().includes(machine), READY_WITHIN_MS);
      const end = world.now + this.#catchUpMs;
      while (!written && world.now < end) {
        // Somebody's large write may be under way, and may be all that the log takes at a time; or
        // a voter that has just joined reads the log, entry by entry.
        if (reason !== "") await world.sleep(this.#electionMs);
        this.#writes += 1;
        const op = await writeNothing(world, this.#dice, { client: WRITER, machine, timeoutMs: 30_000 }, this.#writes);
        written = op.outcome === "ok" || op.reason === "not-supported-for-learner";
        reason = op.reason;
      }
      // Its removal was still under way.
      if (written || !this.#coreVoters().includes(machine)) continue;
      world.violate("J11", `${machine.name} of a healed majority does not write: ${reason}: ${this.#describe()}`);
      return false;
    }
    return true;
  }

  async #write(machine: Machine): Promise<boolean> {
    this.#writes += 1;
    const op = await writeNothing(this.#world, this.#dice, { client: WRITER, machine, timeoutMs: 30_000 }, this.#writes);
    return op.outcome === "ok";
  }

  async #converged(who: string, machines: () => readonly Machine[]): Promise<boolean> {
    const world = this.#world;
    const same = (): boolean => {
      const list = machines();
      const target = world.oracle.log.length;
      return list.length > 0 && list.every((machine) => machine.server !== undefined && machine.server.appliedIndex === target);
    };
    const bound = this.#catchUpMs;
    if (await world.until(same, bound, 100)) return true;
    const where = machines().map((machine) => `${machine.name} at ${machine.server?.appliedIndex ?? "no server"}`);
    world.violate(
      "J11",
      `${who} did not come to entry ${world.oracle.log.length} within ${bound} ms: ${where.join(", ")}; ${this.#describe()}`,
    );
    return false;
  }

  /** One leader, one term, for long. */
  async #calm(): Promise<boolean> {
    const world = this.#world;
    const { calmTimeouts } = world.plan.liveness;
    const before = world.leader;
    const term = before?.server?.term;
    const end = world.now + calmTimeouts * this.#electionMs;
    // Loss has ended, but late duplicates still come, and removed or isolated members still
    // campaign.
    while (world.now < end) {
      await world.sleep(this.#electionMs);
      const { leader } = world;
      if (leader === before && leader?.server?.term === term) continue;
      // It has found what was done to its disk, or its removal was under way when the calm began.
      if (before !== undefined && (before.damaged || !this.#isMember(before))) return this.#waitForLeader();
      // A slow disk operation that began before the faults ended can still cause a transfer.
      const hadSlowDisks = world.plan.faults.some(({ kind }) => kind === "slow-disk" || kind === "slow-apply");
      if (hadSlowDisks && world.now < world.faultsEndedAt + SLOW_OPERATION_MS_MAX + 4 * this.#electionMs) {
        return (await this.#waitForLeader()) && this.#calm();
      }
      // Slow reads last for their planned time, also after the faults have ended.
      const readsSlowly = world.plan.faults.some((one) => one.kind === "slow-reads" && world.now < one.at + one.forMs + this.#electionMs);
      if (readsSlowly) return (await this.#waitForLeader()) && this.#calm();
      // The operator's last transfer was still running when the calm began.
      if (world.now < world.transferDeadline) return (await this.#waitForLeader()) && this.#calm();
      // A learner outside the core was promoted, and the leader missed it before it joined the
      // core.
      const changedAt = world.log[(world.oracle.confs.at(-1)?.index ?? 0) - 1]?.at ?? 0;
      if (world.now - changedAt < 4 * this.#electionMs) return this.#waitForLeader();
      world.violate(
        "J11",
        `the leader changed in calm: ${before?.name} of term ${term}, then ${leader?.name ?? "nobody"} of term ${leader?.server?.term ?? "none"}`,
      );
      return false;
    }
    return true;
  }

  #describe(): string {
    const world = this.#world;
    return world.machines
      .map((machine) => {
        const { server, life } = machine;
        const state =
          server === undefined
            ? (machine.retired ?? (life === undefined ? "down" : "starting"))
            : `${server.isLeader ? "leader" : "member"} term ${server.term} commit ${server.commitIndex} applied ${server.appliedIndex}`;
        return `${machine.name}${this.#core.has(machine) ? "*" : ""} ${state}`;
      })
      .join("; ");
  }
}
