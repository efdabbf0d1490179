/** Picks a reachable member for each gateway connection, by SRV priority and weight (RFC 2782). */
import type { Random } from "../../base/random.ts";

export interface Target {
  readonly host: string;
  readonly port: number;
  /** Lower values are preferred. Higher ones are used only while no lower one is reachable. */
  readonly priority: number;
  /**
   * The relative share among targets of equal priority. If some have a weight, those with 0 are
   * rarely chosen.
   */
  readonly weight: number;
}

/** The percentage of connections that go to zero-weight targets when others have a weight. */
const WEIGHTLESS_PERCENT = 1;

export class Targets {
  readonly #all: readonly Target[];
  readonly #random: Random;
  readonly #failed = new Set<Target>();
  #nextIndex = 0;

  constructor(all: readonly Target[], random: Random) {
    this.#all = all;
    this.#random = random;
  }

  /** The targets that are currently deactivated. */
  get failed(): readonly Target[] {
    return [...this.#failed];
  }

  fail(target: Target): void {
    this.#failed.add(target);
  }

  restore(target: Target): void {
    this.#failed.delete(target);
  }

  /** Returns undefined if no target is reachable. */
  pick(): Target | undefined {
    const working = this.#all.filter((target) => !this.#failed.has(target));
    const best = working.reduce((least, { priority }) => Math.min(least, priority), Number.POSITIVE_INFINITY);
    const first = working.filter(({ priority }) => priority === best);
    const weighted = first.filter(({ weight }) => weight > 0);
    const weightless = first.filter(({ weight }) => weight === 0);
    const toWeightless = weighted.length === 0 || (weightless.length > 0 && this.#random.chance({ of: WEIGHTLESS_PERCENT, outOf: 100 }));
    return toWeightless ? this.#roundRobin(weightless) : this.#byWeight(weighted);
  }

  #roundRobin(targets: readonly Target[]): Target | undefined {
    if (targets.length === 0) return undefined;
    this.#nextIndex += 1;
    return targets[(this.#nextIndex - 1) % targets.length];
  }

  #byWeight(targets: readonly Target[]): Target | undefined {
    const sum = targets.reduce((total, { weight }) => total + weight, 0);
    let rest = this.#random.below(sum);
    return targets.find(({ weight }) => {
      rest -= weight;
      return rest < 0;
    });
  }
}
