/** The damage sweep accepts only the differences that a salvage's lost revisions explain. */
import { expect, test } from "vitest";
import { problemOf } from "./salvage.ts";
import { pairsText, stateText } from "./workload.ts";

/** "a2" is the key "a" as revision 2 wrote it. */
function stateAt(revision: number, keyValues: string): string {
  const rows = keyValues.split(" ").map((text) => {
    return { key: text.charAt(0), value: Buffer.from(text), create: 2, mod: Number(text.slice(1)), version: 1, lease: 0 };
  });
  return stateText({ revision, compacted: 0, pairs: pairsText(rows), leases: [], roles: [], learners: [] });
}

const states = [
  stateAt(2, "a2 b2 c2 d2 e2"),
  stateAt(3, "a2 b2 d2 e2"),
  // The lost revision replaces one key and deletes another.
  stateAt(4, "a4 d2 e2"),
  stateAt(5, "a4 e5"),
];

function problemWith(keyValues: string, lost = "revision 4"): string | undefined {
  return problemOf(stateAt(5, keyValues), [`the store has lost changes of ${lost}`], { states, atLeast: 0, oneRow: true });
}

test("a salvage may lack all changes of the revisions that it reports", () => {
  expect(problemWith("a2 b2 e5")).toBeUndefined();
  expect(problemWith("a2 b2 c2 e5", "2 revisions, from 3 to 4")).toBeUndefined();
});

test.each([
  ["keeps a key that an earlier revision deleted", "a4 c2 e5"],
  ["keeps a key that a later revision deleted", "a4 d2 e5"],
  ["has a key-value that was never written", "a3 e5"],
  ["loses a key that another revision wrote", "a2 b2"],
])("a salvage that %s does not pass", (_, keyValues) => {
  expect(problemWith(keyValues)).toBeDefined();
});
