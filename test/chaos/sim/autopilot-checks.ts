/**
 * Judges every membership change of a cluster without an operator, at the moment when the leader
 * first sends it. The evidence is the simulator's own knowledge of the machines.
 *
 * - P1: no change raises the quorum size.
 * - P2: a removed member has not worked for the whole threshold.
 * - P3: a voter is removed only for a successor, or above `--autopilot-min-voters`.
 * - P4: no change is proposed while the quorum is lost.
 * - P5: a member that returns keeps its data until the cluster is known to have all of it.
 */
import type { MemberId } from "../../../src/base/ids.ts";
import { decodeConfChange, type Message } from "../../../src/raft/index.ts";
import type { AutopilotPlan } from "./autopilot-plan.ts";
import type { Life, Machine } from "./machine.ts";
import type { World } from "./world.ts";

/** A member works when it has been sound at so many consecutive checks, one per election timeout. */
const SOUND_CHECKS = 6;
/** The leader's clock may be fast, and it notices a change a few rounds late. */
const THRESHOLD_SHARE = 0.8;

export class AutopilotChecks {
  /** Since when a majority of the voters has certainly not worked. */
  quorumLostAt = Number.POSITIVE_INFINITY;
  /** Machines that have restarted as a standby since their disk was last replaced. */
  readonly replaced = new Set<Machine>();
  readonly #world: World;
  readonly #plan: AutopilotPlan;
  readonly #soundChecks = new Map<MemberId, number>();
  readonly #workedAt = new Map<MemberId, number>();
  readonly #judged = new Set<string>();
  #leader: Life | undefined;

  constructor(world: World, plan: AutopilotPlan) {
    this.#world = world;
    this.#plan = plan;
    world.every(world.plan.settings.electionMs, () => this.#sample());
  }

  sent(message: Message, from: Machine): void {
    if (message.type !== "append-request") return;
    for (const { type, term, index, data } of message.entries) {
      if (type !== "conf-change" || term !== message.term || this.#judged.has(`${term}/${index}`)) continue;
      this.#judged.add(`${term}/${index}`);
      const change = decodeConfChange(data);
      if (!(change instanceof Error)) for (const step of change.steps) this.#judge(step.kind, step.memberId, from);
    }
  }

  #judge(kind: string, id: MemberId, leader: Machine): void {
    const world = this.#world;
    const { members, settings } = world.plan;
    const { voters = [], learners = [] } = leader.server?.state.confState ?? {};
    const after = voters.length + (kind === "add-voter" ? 1 : 0) - (kind === "remove" && voters.includes(id) ? 1 : 0);
    const story = `${leader.name} proposes ${kind} of ${world.nameOf(id)} with ${voters.length} voters`;
    world.trace("world", story);
    world.count(`autopilot ${kind}`);
    if (after >> 1 > voters.length >> 1) world.violate("P1", `${story}, which raises the quorum size`);
    if (after < (this.#plan.minVoters === 0 ? members : this.#plan.minVoters) - 1) world.violate("P3", `${story}, of ${members} at first`);
    const machine = world.byMember.get(id);
    const hasSuccessor = learners.length > 0 || (machine !== undefined && world.recovery.hasLostData(machine));
    const isSurplus = this.#plan.minVoters > 0 && after >= this.#plan.minVoters;
    if (after < voters.length && !hasSuccessor && !isSurplus) world.violate("P3", `${story}, and nothing to replace it`);
    if (world.now - this.quorumLostAt > SOUND_CHECKS * settings.electionMs) world.violate("P4", `${story} without a quorum`);
    const idleMs = world.now - (this.#workedAt.get(id) ?? Number.NEGATIVE_INFINITY);
    if (kind === "remove" && idleMs < THRESHOLD_SHARE * this.#plan.deadAfterMs) {
      world.violate("P2", `${story}, although it worked ${Math.round(idleMs)} ms ago`);
    }
  }

  #sample(): void {
    const world = this.#world;
    const { leader } = world;
    if (leader?.life !== this.#leader) this.#soundChecks.clear();
    this.#leader = leader?.life;
    for (const machine of world.machines) {
      const id = machine.memberId;
      if (id === undefined) continue;
      const checks = leader !== undefined && this.#isSound(machine, leader) ? (this.#soundChecks.get(id) ?? 0) + 1 : 0;
      this.#soundChecks.set(id, checks);
      if (checks >= SOUND_CHECKS) this.#workedAt.set(id, world.now);
    }
  }

  #isSound(machine: Machine, leader: Machine): boolean {
    const { links, now, log } = this.#world;
    const runs = ({ life, isDiskHung }: Machine): boolean => life?.ready === true && life.blockedUntil <= now && !isDiskHung;
    const isLinked = !links.isBlocked(machine.index, leader.index) && !links.isBlocked(leader.index, machine.index);
    return runs(machine) && runs(leader) && isLinked && machine.server?.appliedIndex === log.length && !machine.isQuarantined;
  }
}
