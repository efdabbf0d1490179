import { expect, it } from "vitest";
import { IS_FULL } from "../../support/amounts.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { runEarlierJob, runKeyedJobs } from "./keyed-jobs.ts";

const timeout = 600_000;
const SEEDS = 20;

it("X5: the jobs of a key run one at a time under crashes and partitions", { timeout }, () => runKeyedJobs(IS_FULL ? 10 : 1));

it("the check detects a claim that ignores a taken line", { timeout }, async () => {
  const faulty = await importFaulty<{ runKeyedJobs: typeof runKeyedJobs }>(
    ["claim-ignores-taken-line"],
    "test/suites/recipes/keyed-jobs.ts",
  );
  await expect(faulty.runKeyedJobs(SEEDS)).rejects.toThrow("hold claims at once");
});

it("runs a job that is due before the last head of its key", { timeout }, runEarlierJob);

it("the check detects a worker that reads a line only from its last head on", { timeout }, async () => {
  const faulty = await importFaulty<{ runEarlierJob: typeof runEarlierJob }>(
    ["line-floor-never-lowered"],
    "test/suites/recipes/keyed-jobs.ts",
  );
  await expect(faulty.runEarlierJob()).rejects.toThrow("the earlier job has run");
});
