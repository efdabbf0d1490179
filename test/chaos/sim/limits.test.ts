/** The bound of limited prefixes, in the simulator (`limit-trial.ts`). */
import { expect, it } from "vitest";
import { IS_FULL, seeds } from "../../support/amounts.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import type { runLimitTrial } from "./limit-trial.ts";

const trialWith = async (...mutants: string[]): Promise<typeof runLimitTrial> =>
  (await importFaulty<typeof import("./limit-trial.ts")>(mutants, "test/chaos/sim/limit-trial.ts")).runLimitTrial;
const sound = await trialWith();

it.for(seeds(10))("limits hold under timeouts, stalls and leader changes: seed %i", { timeout: 180_000 }, async (seed) => {
  for (const scenario of ["keys", "bytes"] as const) {
    const { violation, peak, timeouts } = await sound(seed, scenario);
    expect([scenario, violation, peak > 1, timeouts > 0]).toEqual([scenario, undefined, true, true]);
  }
});

it.for(seeds(10))("ceilings hold while a limit is lowered and members restart: seed %i", { timeout: 180_000 }, async (seed) => {
  const { violation, changes } = await sound(seed, "lowered");
  expect([violation, changes > 0]).toEqual([undefined, true]);
});

const MUTANTS = [
  ["limit-judges-selected-branch", "keys", "P2"],
  ["limit-forgets-abandoned-writes", "keys", "P2"],
  ["ceiling-trusts-deletions", "keys", "P1"],
  ["stricter-limit-raises-ceiling", "lowered", "P5"],
  ["restart-decides-ceiling", "lowered", "P6"],
] as const;

it.for(IS_FULL ? MUTANTS : [])("the trial detects %s", { timeout: 180_000 }, async ([mutant, scenario, check]) => {
  const faulty = await trialWith(mutant);
  let violation: string | undefined;
  // A seed can end at another check first: a ceiling that has risen also lets the prefix exceed P1.
  for (let seed = 7; seed < 30 && !violation?.startsWith(`${check}:`); seed += 1) ({ violation } = await faulty(seed, scenario));
  expect(violation).toMatch(new RegExp(`^${check}:`));
});
