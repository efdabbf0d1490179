import { describe, expect, it } from "vitest";
import { MVCC_MUTANTS } from "../../mutants/mvcc.ts";
import { someOf } from "../../support/amounts.ts";
import { importFaulty } from "../../support/faulty-code.ts";

/** Found by tests of their own, in `store.test.ts` and the sweep. */
const ELSEWHERE = new Set([
  "compaction-ignores-readers",
  "skip-row-checksum",
  "skip-block-checksum",
  "revision-from-rows-only",
  "prefetch-ignores-own-changes",
  "meter-ignores-long-deletions",
  "meter-pins-nothing",
]);

/** Seeds that were quick to find a fault, where the first is not. Any others would do, after a longer search. */
const QUICK: Readonly<Record<string, number>> = { "compaction-removes-tombstone-at-c": 7, "nested-compare-sees-writes": 15 };

describe("planted faults are found by the comparison with the model", () => {
  const names = MVCC_MUTANTS.map(({ name }) => name).filter((name) => !ELSEWHERE.has(name));
  it.each(someOf(names))("%s", async (name) => {
    const { MvccTwin } = await importFaulty<typeof import("../../support/mvcc-twin.ts")>([name], "test/support/mvcc-twin.ts");
    const weights = name.startsWith("saved-index") ? { saveIndex: 10, restart: 5 } : { compact: 3, history: 6, slowRange: 6 };
    let found = "";
    for (const seed of [QUICK[name] ?? 1, 1, 2, 3, 4, 5, 6, 7, 8]) {
      if (found !== "") break;
      await new MvccTwin({ seed, steps: 3000, weights }).run().catch((error: unknown) => {
        found = String(error);
      });
    }
    expect(found).toMatch(/^Error: seed \d+, step \d+: /);
  });
});
