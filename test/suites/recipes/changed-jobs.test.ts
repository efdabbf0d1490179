import { beforeEach, expect, it, vi } from "vitest";
import { IS_FULL } from "../../support/amounts.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { runChangedJobs } from "./changed-jobs.ts";
import { CRASH_POINTS } from "./crash-points.ts";

const timeout = 600_000;
const SEEDS = 30;

// Each planned failure of `onGiveUp` causes a warning.
beforeEach(() => {
  const warnings = vi.spyOn(process, "emitWarning").mockReturnValue();
  return () => warnings.mockRestore();
});

it("X7, X8: moves, cancellations and onGiveUp survive a crash at each step", { timeout }, async () => {
  expect([...(await runChangedJobs(IS_FULL ? SEEDS : 4, "sound"))].sort()).toEqual(CRASH_POINTS.toSorted());
});

it("X7, X8: they also survive the faults of a cluster", { timeout }, async () => {
  await runChangedJobs(IS_FULL ? SEEDS : 2, "faulty");
});

/** The first three are a move, a cancellation and a give-up. Only the release check hunts the others. */
const MUTANTS = [
  ["change-ignores-claim", /raced with a claim|old job has finished/],
  ["canceled-job-keeps-line", /is stuck/],
  ["notice-never-taken-over", /onGiveUp was lost/],
  ["running-job-is-changed", /finish resolved without a commit|old job has finished|acknowledged without a run/],
  ["moved-job-keeps-payload", /acknowledged without a run/],
  ["takeover-copies-notice", /onGiveUp has committed twice/],
] as const;

it.each(IS_FULL ? MUTANTS : MUTANTS.slice(0, 3))("the check detects the mutant %s", { timeout }, async (mutant, finding) => {
  const faulty = await importFaulty<{ runChangedJobs: typeof runChangedJobs }>([mutant], "test/suites/recipes/changed-jobs.ts");
  await expect(faulty.runChangedJobs(SEEDS, "sound")).rejects.toThrow(finding);
});
