/**
 * Runs a cluster with autopilot and without an operator through episodes of faults, with quiet
 * stretches between them. The surroundings only restart processes with the same flags, and give a
 * machine an empty disk when its own is broken. Besides P1 to P5 (autopilot-checks.ts):
 *
 * - P6: after a voter dies, full fault tolerance is back within 60 election timeouts of the threshold.
 * - P7: after an episode, every machine is a member again, and all the voters are back.
 * - P8: nothing flaps. A quiet cluster changes no member, and leadership settles.
 * - P9: a member with the highest priority ends up as the leader.
 * - P10: a NOSPACE alarm lasts only while the live keys nearly fill the quota.
 */
import { AlarmType } from "../../../src/api/index.ts";
import type { AutopilotChecks } from "./autopilot-checks.ts";
import type { AutopilotPlan, EpisodeKind } from "./autopilot-plan.ts";
import { Dice, seedFor } from "./dice.ts";
import { endFaults, inflict } from "./faults.ts";
import { DATA, type Machine } from "./machine.ts";
import { checkHashes } from "./operator.ts";
import { type Fault, type FaultKind, makePlan } from "./plan.ts";
import type { World } from "./world.ts";

// In election timeouts.
const BURST = 20;
/** The longest that a fault of a burst lasts. */
const BURST_TAIL = 45;
const REPLACED_WITHIN = 60;
const QUIET = [80, 200, 600];
const FIRST_COOLDOWN = 60;
const LONGEST_COOLDOWN = 64 * FIRST_COOLDOWN;
const BAD_FAVORITE = 1000;

/**
 * These need the other voters as a quorum for healing, so they do not strike during a long outage:
 * the faults together would then lose the cluster with or without autopilot.
 */
const DATA_LOSS: readonly FaultKind[] = ["bit-flip", "lose-log", "wipe", "roll-back", "restore"];
const OUTAGES = ["down", "isolated", "cannot-send", "cannot-receive", "leader-link", "pause", "hung-disk", "disk-full"] as const;
type Outage = (typeof OUTAGES)[number] | "destroyed";

export class AutopilotTrial {
  readonly #world: World;
  readonly #plan: AutopilotPlan;
  readonly #checks: AutopilotChecks;
  readonly #dice: Dice;
  readonly #electionMs: number;

  constructor(world: World, plan: AutopilotPlan, checks: AutopilotChecks) {
    this.#world = world;
    this.#plan = plan;
    this.#checks = checks;
    this.#dice = new Dice(seedFor(world.plan.seed, 102));
    this.#electionMs = world.plan.settings.electionMs;
  }

  async run(): Promise<void> {
    const world = this.#world;
    await this.#settle();
    while (world.now < world.plan.durationMs && world.violation === undefined) {
      const kind = this.#dice.pick(this.#plan.episodes);
      world.trace("world", `episode: ${kind}`);
      await this.#episode(kind);
      await this.#settle();
      await this.#stayQuiet();
      await this.#checkSpace();
    }
    world.stopping = true;
    await this.#sleep(10);
    await checkHashes(world);
    await world.oracle.checkDurability();
  }

  async #episode(kind: EpisodeKind): Promise<void> {
    const world = this.#world;
    world.count(`episode ${kind}`);
    world.calm = false;
    if (kind === "one-dies") return this.#oneDies();
    if (kind === "bad-favorite") return this.#badFavorite();
    if (kind === "restored") return this.#restored();
    world.links.stir();
    if (kind === "outage") return this.#outage();
    if (kind === "quorum-loss") return this.#quorumLoss();
    return this.#burst(kind === "data-loss");
  }

  /** The faults that an ordinary run of another seed begins with, stretched to this election timeout. */
  async #burst(losesData: boolean): Promise<void> {
    const world = this.#world;
    const dice = this.#dice;
    const options = { members: world.machines.length, durationMs: BURST * 1000, etcd: 0 };
    const faults = [
      ...makePlan(dice.below(2 ** 31), options).faults.filter(({ kind }) => !DATA_LOSS.includes(kind)),
      ...(losesData ? makePlan(dice.below(2 ** 31), { ...options, faults: [dice.pick(DATA_LOSS), dice.pick(DATA_LOSS)] }).faults : []),
    ];
    for (const fault of faults.map((one) => stretched(one, this.#electionMs / 1000))) {
      world.after(fault.at, () => inflict(world, fault, dice));
    }
    await this.#sleep(BURST + BURST_TAIL);
  }

  /** A founder is restored from a backup. It cannot start until it is replaced, and must not rejoin then. */
  async #restored(): Promise<void> {
    const world = this.#world;
    inflict(world, { kind: "restore", at: world.now, target: "follower", forMs: 0, downMs: 0 }, this.#dice);
    await world.sleep(this.#plan.deadAfterMs + REPLACED_WITHIN * this.#electionMs);
  }

  async #oneDies(): Promise<void> {
    const world = this.#world;
    const dice = this.#dice;
    const { deadAfterMs, standbys, minVoters } = this.#plan;
    const victim = dice.percent(40) ? world.leader : dice.pick(this.#voters());
    if (victim === undefined) return;
    const { voters, learners } = world.oracle.conf;
    const withinMs = (deadAfterMs * 100) / 95 + REPLACED_WITHIN * this.#electionMs;
    const id = victim.memberId;
    void this.#strike(victim, dice.pick<Outage>([...OUTAGES.filter((kind) => kind !== "leader-link"), "destroyed"]), withinMs);
    const isReplaced = (): boolean =>
      world.oracle.conf.voters.length === voters.length && !world.oracle.conf.voters.some((one) => one === id);
    const mustReplace = standbys > 0 && learners.length > 0 && (minVoters === 0 || voters.length % 2 === 1);
    await world.sleep(withinMs - 1);
    if (mustReplace && !isReplaced()) world.violate("P6", `${victim.name} is not replaced after ${Math.round(withinMs)} ms`);
    await this.#sleep(1);
  }

  /** Outages that end just before, around or long after the threshold, and faults at the worst time. */
  async #outage(): Promise<void> {
    const world = this.#world;
    const dice = this.#dice;
    const { deadAfterMs } = this.#plan;
    const lengthMs = (): number => Math.round(deadAfterMs * dice.pick([0.6, 1, 1, 2, 3]) + dice.between(0, 15 * this.#electionMs));
    const victims = dice.shuffled(world.machines).slice(0, dice.between(1, world.plan.members > 3 ? 3 : 2));
    // Healing is not at stake if the destroyed machine is the only victim that lasts.
    const kinds: readonly Outage[] = victims.length === 1 ? [...OUTAGES, "destroyed"] : OUTAGES;
    const work = victims.map((victim) =>
      world.sleep(dice.pick([0, 0, deadAfterMs / 2])).then(() => this.#strike(victim, dice.pick(kinds), lengthMs())),
    );
    if (dice.percent(50))
      work.push(world.sleep(Math.max(0, deadAfterMs - dice.between(0, BURST * this.#electionMs))).then(() => this.#burst(false)));
    else if (dice.percent(70)) work.push(this.#strikeMidway(victims, lengthMs()));
    await Promise.all(work);
  }

  /** Strikes the leader or the standby between the two steps of a replacement. */
  async #strikeMidway(victims: readonly Machine[], forMs: number): Promise<void> {
    const world = this.#world;
    const { confs } = world.oracle;
    const before = confs.length;
    if (!(await world.until(() => confs.length > before, 2 * this.#plan.deadAfterMs, this.#electionMs / 2))) return;
    const target = this.#dice.percent(50) ? world.leader : world.machines.find(({ server }) => server?.isLearner === true);
    if (target === undefined || victims.includes(target)) return;
    world.count("fault during a replacement");
    await this.#strike(target, "down", this.#dice.pick([this.#electionMs, forMs]));
  }

  async #quorumLoss(): Promise<void> {
    const world = this.#world;
    const dice = this.#dice;
    const followers = dice.shuffled(this.#voters().filter((machine) => machine !== world.leader));
    const victims = followers.slice(0, (followers.length + 2) >> 1);
    const kind = dice.pick(["down", "isolated", "pause", "hung-disk", "hung-disk"] as const);
    // The first victim is almost due for replacement when the quorum goes.
    const headStartMs = dice.pick([0, 0.7 * this.#plan.deadAfterMs]);
    const forMs = 3 * this.#plan.deadAfterMs;
    const struck = victims.slice(0, 1).map((victim) => this.#strike(victim, kind, headStartMs + forMs));
    await world.sleep(headStartMs);
    struck.push(...victims.slice(1).map((victim) => this.#strike(victim, kind, forMs)));
    // A hung disk fails only once there is an entry to write.
    const { length } = world.log;
    const hasFailed = (): boolean =>
      kind !== "hung-disk" || (world.leader?.server?.raftStatus().progress ?? []).some(({ match }) => match > length + 1);
    if (await world.until(hasFailed, forMs / 2, this.#electionMs)) this.#checks.quorumLostAt = world.now;
    await Promise.race(struck);
    this.#checks.quorumLostAt = Number.POSITIVE_INFINITY;
    await Promise.all(struck);
  }

  /** The preferred leader looks fine as a follower, but its disk hangs or it crashes when it leads. */
  async #badFavorite(): Promise<void> {
    const world = this.#world;
    const [favorite] = this.#voters().sort((a, b) => this.#priorityOf(b) - this.#priorityOf(a));
    if (favorite === undefined) return;
    const kind = this.#dice.pick(["hung-disk", "down"] as const);
    let failures = 0;
    for (const end = world.now + BAD_FAVORITE * this.#electionMs; world.now < end; await this.#sleep(1)) {
      if (world.leader !== favorite) continue;
      const struck = this.#strike(favorite, kind, 15 * this.#electionMs);
      if (await world.until(() => world.leader !== undefined && world.leader !== favorite, 15 * this.#electionMs, this.#electionMs))
        failures += 1;
      await struck;
    }
    // Members that restarted earlier remember fewer of the failures, but not fewer than these.
    const failuresMax = Math.log2(BAD_FAVORITE / FIRST_COOLDOWN) + 3;
    if (failures > failuresMax) world.violate("P8", `${favorite.name} was given leadership and lost it ${failures} times`);
  }

  /** Resolves when the outage has ended. */
  async #strike(machine: Machine, kind: Outage, forMs: number): Promise<void> {
    const world = this.#world;
    const dice = this.#dice;
    const common = { at: world.now, target: machine.index, forMs };
    world.count(`outage ${kind}`);
    world.trace(machine.name, `outage for ${Math.round(forMs)} ms: ${kind}`);
    if (kind === "down" || kind === "destroyed") {
      machine.retired = "its machine is down";
      world.kill(machine, "power-loss");
      await world.sleep(forMs);
      machine.retired = undefined;
      if (kind === "destroyed") await this.#swapDisk(machine);
      world.startIn(machine, 0);
      return;
    }
    if (kind === "pause") inflict(world, { kind, ...common, frozen: dice.percent(30), inputFirst: dice.percent(50) }, dice);
    else if (kind === "hung-disk") inflict(world, { kind, ...common }, dice);
    else if (kind === "disk-full") inflict(world, { kind, ...common, freeBytes: 0 }, dice);
    else this.#cutOff(machine, kind, forMs);
    await world.sleep(forMs);
  }

  #cutOff(machine: Machine, kind: Outage, forMs: number): void {
    const world = this.#world;
    const noticed = this.#dice.percent(50);
    const others = world.machines.filter((other) => other !== machine && (kind !== "leader-link" || other === world.leader));
    const links = others.flatMap(({ index }): (readonly [number, number])[] => [
      ...(kind === "cannot-receive" ? [] : [[machine.index, index] as const]),
      ...(kind === "cannot-send" ? [] : [[index, machine.index] as const]),
    ]);
    for (const [from, to] of links) world.links.block(from, to, noticed);
    world.after(forMs, () => {
      for (const [from, to] of links) world.links.unblock(from, to);
    });
  }

  async #swapDisk(machine: Machine): Promise<void> {
    const world = this.#world;
    world.count("disk swap");
    world.kill(machine, "kill");
    world.trace(machine.name, "gets an empty disk");
    await machine.wipe();
    world.recovery.forget(machine);
    world.recovery.lost(machine, "wipe");
    this.#checks.replaced.delete(machine);
  }

  async #settle(): Promise<void> {
    const world = this.#world;
    world.calm = true;
    world.links.calmDown();
    // The network remembers cuts by member id, and machines may have changed theirs.
    world.network.partition([]);
    for (const machine of world.machines) {
      endFaults(world, machine);
      if (machine.retired === "removed" && !machine.damaged) world.violate("P7", `${machine.name} was replaced and has not rejoined`);
      if (!machine.running) world.startIn(machine, 10);
    }
    const withinMs = (world.machines.length + 1) * (this.#plan.deadAfterMs + 100 * this.#electionMs);
    // Damage may be latent, or such that the member does not start.
    for (const machine of world.machines.filter(({ damaged }) => damaged)) {
      const isBroken = (): boolean =>
        machine.retired !== undefined || world.recovery.hasOwnHistory(machine) || (machine.damaged && this.#isCurrent(machine));
      await world.until(() => !machine.damaged || isBroken(), withinMs, this.#electionMs);
      if (!isBroken()) continue;
      await this.#swapDisk(machine);
      world.startIn(machine, 0);
    }
    if (!(await world.until(() => this.#isWhole(), withinMs, this.#electionMs))) {
      const states = world.machines.map(({ name, server, retired }) => `${name} ${retired ?? server?.outage ?? server?.appliedIndex}`);
      world.violate("P7", `not whole after ${withinMs} ms: voters ${this.#voters().map(({ name }) => name)}; ${states.join(", ")}`);
    }
    for (const machine of this.#checks.replaced) {
      const isKept = machine.disk.filesBelow(`${DATA}/member`).some((path) => /\/replaced-\d+\/wal\//.test(path));
      if (!isKept) world.violate("P5", `${machine.name} has rejoined, and its former log is gone`);
    }
    this.#checks.replaced.clear();
  }

  #isWhole(): boolean {
    const { machines, oracle, plan } = this.#world;
    const { voters, learners } = oracle.conf;
    const hasVoters = this.#plan.minVoters === 0 ? voters.length === plan.members : voters.length % 2 === 1;
    const isFull = learners.length >= Math.min(plan.settings.maxLearners, machines.length - voters.length);
    const members = machines.filter((machine) => this.#isCurrent(machine) && !machine.damaged);
    return hasVoters && isFull && members.length === voters.length + learners.length;
  }

  #isCurrent({ life, server, isQuarantined }: Machine): boolean {
    const { oracle, log } = this.#world;
    const isMember = server !== undefined && [...oracle.conf.voters, ...oracle.conf.learners].includes(server.memberId);
    return isMember && life?.ready === true && !isQuarantined && server.appliedIndex === log.length;
  }

  async #stayQuiet(): Promise<void> {
    const world = this.#world;
    const { oracle } = world;
    const dice = this.#dice;
    // Slow disk operations and late messages of the episode may still cause an election.
    await this.#sleep(BURST);
    const [confs, leaders] = [oracle.confs.length, oracle.leaderChanges];
    const isPreferred = (machine: Machine | undefined): boolean =>
      machine !== undefined && this.#voters().every((voter) => this.#priorityOf(voter) <= this.#priorityOf(machine));
    const higher = new Set(
      this.#voters()
        .map((voter) => this.#priorityOf(voter))
        .filter((one) => one > this.#priorityOf(world.leader)),
    );
    await this.#sleep(dice.pick(QUIET));
    const withinMs = (LONGEST_COOLDOWN * 1.1 + 100) * this.#electionMs;
    if (dice.percent(20) && !(await world.until(() => isPreferred(world.leader), withinMs, this.#electionMs))) {
      world.violate("P9", `${world.leader?.name} still leads, although a voter has a higher priority`);
    }
    if (oracle.confs.length > confs) world.violate("P8", "the membership changed in a quiet cluster");
    const changes = oracle.leaderChanges - leaders;
    if (changes > higher.size) world.violate("P8", `${changes} leader changes in a quiet cluster, with ${higher.size} higher priorities`);
  }

  async #checkSpace(): Promise<void> {
    const world = this.#world;
    const isRight = (): boolean => {
      const state = world.leader?.server?.state;
      if (state === undefined) return false;
      const { rowCount, keyCount, bytesInUse } = state.store;
      const liveBytes = state.sizeInUse - (bytesInUse * (rowCount - keyCount)) / Math.max(1, rowCount);
      return !state.alarms.has(AlarmType.NOSPACE) || liveBytes > 0.9 * world.plan.settings.quotaBackendBytes;
    };
    if (!(await world.until(isRight, REPLACED_WITHIN * this.#electionMs, this.#electionMs)))
      world.violate("P10", "the NOSPACE alarm stays although there is space");
  }

  #voters(): Machine[] {
    const { machines, oracle } = this.#world;
    return machines.filter(({ memberId }) => memberId !== undefined && oracle.conf.voters.includes(memberId));
  }

  #priorityOf(machine: Machine | undefined): number {
    return this.#plan.priorities[machine?.index ?? -1] ?? Number.NEGATIVE_INFINITY;
  }

  #sleep(electionTimeouts: number): Promise<void> {
    return this.#world.sleep(electionTimeouts * this.#electionMs);
  }
}

function stretched(fault: Fault, factor: number): Fault {
  const fields = Object.entries(fault).map(([name, value]) => [
    name,
    name === "at" || name.endsWith("Ms") ? Math.round(value * factor) : value,
  ]);
  return Object.fromEntries(fields) as Fault;
}
