import { expect, it } from "vitest";
import { chooseForMemory, chooseForQuota } from "./compaction-choice.ts";

/** Each revision frees one row of one byte. */
const history = (bytes: number) => Array.from({ length: bytes }, (_, i) => ({ revision: i + 1, rows: i + 1, bytes: i + 1, keyBytes: 0 }));

it.each([
  ["little live data: down to 60 %", 100, 650, 150],
  ["much live data: half of the history", 900, 60, 30],
  ["much live data and little history: nothing yet", 900, 20, undefined],
  ["at the quota: enough to accept writes", 940, 70, 60],
  ["live data above the quota: all", 1100, 10, 10],
  ["no history: nothing", 1100, 0, undefined],
])("chooses the compaction for a quota of 1000 with %s", (_, live, old, freed) => {
  expect(chooseForQuota(history(old), live + old, 1000)?.bytes).toBe(freed);
});

it("removes half of the old rows for memory's sake, unless they are few", () => {
  const index = { rows: 1000, keyBytes: 10_000 };
  expect([chooseForMemory(history(400), index)?.rows, chooseForMemory(history(50), index)]).toEqual([200, undefined]);
});
