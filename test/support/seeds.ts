/** The seeds of a randomized suite: a minimum number, and then more until a time budget is spent. */
import { randomInt } from "node:crypto";

/** Far above the seeds that people type, and so wide that two runs practically never overlap. */
const FRESH = { from: 10 ** 9, to: 10 ** 13 } as const;

/** For `parseArgs`. Each suite has its own option for the minimum number. */
export const SEED_OPTIONS = { seed: { type: "string" }, fresh: { type: "boolean" }, budget: { type: "string" } } as const;

export interface SeedOptions {
  /** The first seed. Default: 1, or a random one with `fresh`. */
  readonly seed?: string | number | undefined;
  readonly fresh?: boolean | undefined;
  /** In seconds, from the first seed on. Default: 0. */
  readonly budget?: string | number | undefined;
}

export function freshSeed(): number {
  return randomInt(FRESH.from, FRESH.to);
}

/** Concurrent loops over one instance share its seeds. */
export class Seeds implements Iterable<number> {
  readonly first: number;
  readonly #minimum: number;
  readonly #budgetMs: number;
  readonly #now: () => number;
  #startMs: number | undefined;
  #count = 0;

  constructor({ seed, fresh, budget = 0 }: SeedOptions, minimum: number, now: () => number = () => performance.now()) {
    this.first = Number(seed ?? (fresh === true ? freshSeed() : 1));
    this.#minimum = minimum;
    this.#budgetMs = 1000 * Number(budget);
    this.#now = now;
    if (!Number.isSafeInteger(this.first)) throw new RangeError(`--seed must be an integer, not "${seed}"`);
    if (!(this.#budgetMs >= 0 && this.#budgetMs < Infinity)) throw new RangeError(`--budget must be a number of seconds, not "${budget}"`);
    if (!(minimum >= 1)) throw new RangeError(`the number of seeds must be at least 1, not ${minimum}`);
  }

  /** How many have been taken. */
  get count(): number {
    return this.#count;
  }

  get hasMore(): boolean {
    return this.#count < this.#minimum || this.#now() - (this.#startMs ?? 0) < this.#budgetMs;
  }

  /** Takes consecutive seeds, and returns the first. */
  take(count = 1): number {
    this.#startMs ??= this.#now();
    this.#count += count;
    return this.first + this.#count - count;
  }

  *[Symbol.iterator](): Iterator<number> {
    while (this.hasMore) yield this.take();
  }

  /** `.ci/run` repeats this line in its summary. */
  describe(): string {
    return `seeds: ${this.#count} from ${this.first}`;
  }
}
