import type { Mutant } from "./mutant.ts";

const POOL = "src/base/async/byte-pool.ts";
const POLICY = "src/server/space/memory-policy.ts";

function mutant(name: string, breaks: string, file: string, from: string, to: string): Mutant {
  return { name, breaks, edits: [{ file, from, to }] };
}

export const MEMORY_MUTANTS: readonly Mutant[] = [
  mutant("pool-admits-all", "work waits while the pool is full", POOL, "fits(this.usedBytes, 1)", "true"),
  mutant("pool-reserves-nothing", "a page passes a slow client's lists", POOL, "page: 1 / 3", "page: 0"),
  mutant("pool-one-flow-takes-all", "a connection leaves space to others", POOL, "FLOW_SHARE = 0.5", "FLOW_SHARE = 1"),
  mutant("pool-one-client-takes-all", "a client leaves space to others", POOL, "CLIENT_SHARE = 0.75", "CLIENT_SHARE = 1"),
  mutant("pool-skips-queue", "small work does not starve large work", POOL, "lane.queue.size > 0 || ", ""),
  mutant("pool-blocks-other-kinds", "each kind of work makes progress", POOL, "lane.heldBytes === ownBytes", "this.usedBytes === ownBytes"),
  mutant("pool-keeps-stalled", "a client that does not read loses its bytes", POOL, "dependent.sweeps += 1;", ""),
  mutant("pool-evicts-readers", "a client that reads keeps its call", POOL, "dependent.sweeps = 0;", "dependent.sweeps += 0;"),
  mutant("pool-waits-forever", "every wait has a deadline", POOL, "nowMs >= waiter.untilMs", "false"),
  mutant("memory-never-compacts", "autopilot compacts before the limit", POLICY, "const compacts = ", "const compacts = false && "),
  mutant("memory-keeps-caches", "the caches give way to data", POLICY, "const shrinksCaches = ", "const shrinksCaches = false && "),
  mutant("memory-never-collects", "garbage is collected at the limit", POLICY, "const collects = ", "const collects = false && "),
  mutant("memory-rejects-garbage", "garbage raises no alarm", POLICY, "(isRejecting || isExact)", "true"),
  mutant("memory-never-rejects", "a full member rejects writes", POLICY, "(isRejecting || isExact)", "isRejecting"),
  mutant("memory-never-clears", "writes resume when memory is freed", POLICY, "const isOver = ", "const isOver = isRejecting || "),
];
