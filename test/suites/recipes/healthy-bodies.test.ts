/** `npm run suite -- recipes` runs these programs on the sound code. */
import { beforeAll, expect, it } from "vitest";
import { RECIPE_MUTANTS } from "../../mutants/recipes.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import type * as healthy from "./healthy-bodies.ts";

const timeout = 300_000;
let faulty: typeof healthy;

// Each fault is in code that only one of the programs depends on, so they share a bundle.
beforeAll(async () => {
  const names = RECIPE_MUTANTS.map(({ name }) => name);
  faulty = await importFaulty(names, "test/suites/recipes/healthy-bodies.ts");
}, timeout);

it.each([
  ["a quiet HTTP watch that reconnects", "quiet-waits", "http", /the watch failed: .*compacted/],
  ["a timeout that interrupts a removal", "polling-consumers", "in-process", /the item may be lost/],
  ["a leader that starves the followers", "fair-shares", "in-process", /the members' shares of a Sequence/],
] as const)("the checks detect %s", { timeout }, async (_, name, transport, finding) => {
  await expect(faulty.runHealthy(name, transport)).rejects.toThrow(finding);
});
