import { expect, test } from "vitest";
import { amount } from "../../support/amounts.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { verifying } from "../../support/verifying.ts";
import type { Violation } from "./cluster.ts";
import { runStrangeLeader } from "./strange-leader.ts";

verifying();

const SEEDS = amount(400);

test("a follower under any legal leader acknowledges and commits what is the leader's (I9, J4, BM12)", () => {
  let answers = 0;
  for (let seed = 1; seed <= SEEDS; seed++) answers += runStrangeLeader({ seed });
  expect(answers / SEEDS).toBeGreaterThan(10);
});

test.each([
  ["ack-full-log", "I9"],
  ["commit-beyond-covered", "J3"],
  ["snapshot-without-conf", "BM12"],
])("%s is noticed", async (mutant, check) => {
  const mutated = await importFaulty<typeof import("./strange-leader.ts")>([mutant], "test/modules/raft/strange-leader.ts");
  const noticed = new Set<string>();
  for (let seed = 1; seed <= 50; seed++) {
    try {
      mutated.runStrangeLeader({ seed });
    } catch (error) {
      noticed.add((error as Violation).check);
    }
  }
  expect([...noticed]).toContain(check);
});
