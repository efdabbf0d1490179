/**
 * An operator who replaces the etcd members during the faults, and then finishes the migration.
 * A member, mostly the leader, crashes during most attempts.
 *
 * - M1: from the entry that ends etcd's rules on, no member follows them.
 * - M2: the migration can be finished once all members are healthy.
 */
import * as api from "../../../src/api/index.ts";
import type { LogIndex } from "../../../src/base/ids.ts";
import type { Entry } from "../../../src/raft/index.ts";
import { decodeRaftRequest } from "../../../src/server/consensus/raft-request.ts";
import type { State } from "../../../src/server/state/state.ts";
import type { Dice } from "./dice.ts";
import type { Machine } from "./machine.ts";
import type { World } from "./world.ts";

const FINISH = api.DowngradeRequest.create({ action: api.DowngradeAction.ENABLE, version: "3.7" });
/** A call can reach a learner, or a member that lags. */
const CALM_ATTEMPTS = 20;

export class Migration {
  readonly #world: World;
  readonly #dice: Dice;
  readonly #etcd: Set<number>;
  #end: LogIndex | undefined;

  constructor(world: World) {
    this.#world = world;
    this.#dice = world.random(16, 0);
    this.#etcd = new Set(world.plan.etcd);
  }

  runsEtcd(machine: Machine | undefined): boolean {
    return machine !== undefined && this.#etcd.has(machine.index);
  }

  async run(): Promise<void> {
    const world = this.#world;
    const dice = this.#dice;
    const { durationMs, network, disk } = world.plan;
    const stepMs = durationMs / 2 / this.#etcd.size;
    for (const index of this.#etcd) {
      await world.sleep(stepMs);
      this.#crash(index);
      this.#etcd.delete(index);
    }
    while (!world.calm && this.#end === undefined) {
      const requestMs = network.clientDelayMs + 6 * network.delayMs + 2 * disk.syncMs + 1;
      if (dice.percent(70)) world.after(dice.exponential(2 * requestMs), () => this.#crash(dice.percent(70) ? "leader" : "any"));
      await this.#attempt();
    }
  }

  /** To be called when the faults are over. */
  async finish(): Promise<void> {
    const world = this.#world;
    const { voters, learners } = world.oracle.conf;
    // The command needs a response from every member.
    if ([...voters, ...learners].some((id) => world.byMember.get(id)?.server?.memberId !== id)) return;
    const isUnfinished = (): boolean => world.leaderOrAny?.state.etcdRules === true;
    for (let left = CALM_ATTEMPTS; left > 0 && isUnfinished(); left--) await this.#attempt();
    if (isUnfinished()) world.violate("M2", "all members are healthy, but the migration cannot be finished");
  }

  applied({ name }: Machine, { type, data, index }: Entry, state: State): void {
    const world = this.#world;
    if (world.plan.migrates !== true) return;
    if (this.#end === undefined && type === "normal" && data.length > 0 && decodeRaftRequest(data).endsEtcdRules) {
      this.#end = index;
      if (!world.calm) world.count("end of etcd's rules");
    }
    if (this.#end !== undefined && index >= this.#end && state.etcdRules)
      world.violate("M1", `${name} follows etcd's rules at entry ${index}, although entry ${this.#end} ended them`);
  }

  async #attempt(): Promise<void> {
    const world = this.#world;
    const { electionMs } = world.plan.settings;
    const machine = world.pickServer(this.#dice, undefined, 0);
    const result = await world.call(this.#dice, machine, 5 * electionMs, ({ maintenance }, context) =>
      maintenance.downgrade(FINISH, context),
    );
    world.trace("operator", `finishes the migration on ${machine.name}: ${result.ok ? "done" : result.reason}`);
    await world.sleep(2 * electionMs);
  }

  #crash(target: number | "leader" | "any"): void {
    const world = this.#world;
    const [machine] = world.choose(target, this.#dice);
    if (world.calm || machine?.running !== true) return;
    world.kill(machine, this.#dice.pick(["kill", "power-loss"] as const));
    world.startIn(machine, this.#dice.between(0, 300));
  }
}
