/**
 * The random harnesses of single parts, for mutants that whole members under our own leader and
 * operator meet too seldom, or never. Each is a function of a seed, and part of `npm test` on the
 * sound code.
 */
import { setVerify } from "../../../src/base/assert.ts";
import { Violation as RaftViolation, runCluster } from "../../modules/raft/cluster.ts";
import { runStrangeLeader } from "../../modules/raft/strange-leader.ts";
import { runWalDamage } from "../../support/wal-damage.ts";

export const PART_NAMES = {
  "raft-cluster": "random raft clusters",
  "strange-leader": "follower under any legal leader",
  "damaged-log": "logs with flipped bits",
} as const;

export type Part = keyof typeof PART_NAMES;

const CLUSTER_STEPS = 4000;

/** What is wrong with that seed, if anything. */
export async function runPart(part: Part, seed: number): Promise<{ readonly check: string; readonly message: string } | undefined> {
  setVerify(true);
  try {
    await play(part, seed);
    return undefined;
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    return { check: error instanceof RaftViolation ? error.check : error.name, message: error.message };
  } finally {
    setVerify(false);
  }
}

async function play(part: Part, seed: number): Promise<void> {
  switch (part) {
    case "raft-cluster":
      runCluster({ seed, steps: CLUSTER_STEPS });
      return;
    case "strange-leader":
      runStrangeLeader({ seed });
      return;
    case "damaged-log":
      await runWalDamage({ seed });
      return;
    default:
      part satisfies never;
  }
}
