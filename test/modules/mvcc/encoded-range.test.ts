import { expect, test } from "vitest";
import { ENCODED_RANGE_MUTANTS } from "../../mutants/encoded-range.ts";
import { seeds, someOf } from "../../support/amounts.ts";
import { EncodedTwin } from "../../support/encoded-twin.ts";
import { importFaulty } from "../../support/faulty-code.ts";

const STEPS = 1200;

test("K7: the encoded path equals the general one during writes, compactions and merges", { timeout: 300_000 }, async () => {
  const totals = { now: 0, whole: 0, streamed: 0, heldUp: 0, merges: 0 };
  for (const seed of seeds(60)) {
    const counts = await new EncodedTwin(seed).run(STEPS);
    for (const name of Object.keys(totals) as (keyof typeof totals)[]) totals[name] += counts[name];
  }
  for (const [name, total] of Object.entries(totals)) expect(total, name).toBeGreaterThan(20);
});

test.for(someOf(ENCODED_RANGE_MUTANTS.map(({ name }) => name)))("the comparison detects %s", { timeout: 120_000 }, async (name) => {
  const faulty = await importFaulty<{ EncodedTwin: typeof EncodedTwin }>([name], "test/support/encoded-twin.ts");
  const runAll = async (): Promise<void> => {
    for (let seed = 1; seed <= 12; seed += 1) await new faulty.EncodedTwin(seed).run(STEPS);
  };
  await expect(runAll()).rejects.toThrow(/^seed \d+: /);
});
