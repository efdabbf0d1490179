/**
 * So many operations per simulated second, whatever becomes of them: nobody waits for an answer
 * before the next one is asked.
 */
import { Dice, seedFor } from "./dice.ts";
import { KvClient } from "./kv-client.ts";
import type { World } from "./world.ts";

/** Their numbers follow from here, far above those of the plan. */
const FIRST_NUMBER = 1000;
/** More than ever wait at a time, unless everybody stands still for long. */
const CLIENTS_MAX = 250;

export class SteadyLoad {
  readonly #world: World;
  readonly #everyMs: number;
  readonly #dice: Dice;
  readonly #idle: KvClient[] = [];
  #made = 0;
  #underWay = 0;
  #isOn = false;

  constructor(world: World, perSecond: number) {
    this.#world = world;
    this.#everyMs = 1000 / perSecond;
    this.#dice = new Dice(seedFor(world.plan.seed, 10));
  }

  /**
   * Asks for what is missing from so many operations of all clients together, until it is stopped.
   */
  async run(): Promise<void> {
    const world = this.#world;
    this.#isOn = true;
    while (this.#isOn) {
      const dueMs = (world.ops.length + 1) * this.#everyMs - world.now;
      await world.sleep(Math.max(0, dueMs) + this.#dice.exponential(this.#everyMs / 2));
      if (this.#isOn) void this.#ask();
    }
  }

  /** Resolves when everything is answered or given up. */
  async stop(): Promise<void> {
    this.#isOn = false;
    while (this.#underWay > 0) await this.#world.sleep(100);
  }

  async #ask(): Promise<void> {
    const client = this.#idle.shift() ?? this.#client();
    if (client === undefined) return;
    this.#underWay += 1;
    await client.once();
    this.#underWay -= 1;
    this.#idle.push(client);
  }

  #client(): KvClient | undefined {
    if (this.#made === CLIENTS_MAX) return undefined;
    this.#made += 1;
    const dice = this.#dice;
    return new KvClient(this.#world, FIRST_NUMBER + this.#made, {
      role: "kv",
      seed: dice.random.below(2 ** 31),
      thinkMs: 0,
      roamPercent: dice.pick([0, 5, 30, 100]),
      timeoutMs: dice.pick([1500, 5000, 10_000]),
    });
  }
}
