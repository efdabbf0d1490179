/**
 * `npm test [-- vitest arguments]` installs and builds if necessary, runs the tests, and ends with
 * `N passed, N failed, N skipped`. Without arguments it runs the files of one tier (test/tiers).
 * With arguments, or with `HOLDFAST_TESTS` set as in CI, it also lists the files that pass.
 */
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { runNode } from "./lib/child.mjs";
import { prepare, ROOT } from "./lib/setup.mjs";

const reporterAt = (name) => join(ROOT, `test/tiers/${name}-reporter.ts`);

prepare();
mkdirSync(join(ROOT, ".build"), { recursive: true });
const files = await run(process.argv.length > 2 ? process.argv.slice(2) : ["--config=test/tiers/vitest-config.ts"]);
for (const { name, tests } of files) {
  const skippedTests = tests.filter(({ status }) => status === "skipped");
  if (skippedTests.length > 0 && process.env.HOLDFAST_TESTS)
    console.log(`skipped ${skippedTests.length} in ${relative(ROOT, name)}, such as: ${skippedTests[0].fullName}`);
}
for (const { name, status, tests } of files.filter(isBroken)) {
  console.log(`${status}: ${relative(ROOT, name)}`);
  for (const test of tests.filter((one) => one.status === "failed")) console.log(`  ${test.fullName}: ${test.failure?.split("\n")[0]}`);
}
const passed = files.reduce((sum, file) => sum + countOf(file, "passed"), 0);
// A file that fails to load, or whose setup fails, has no failed test. It counts as one.
const failed = files.reduce((sum, file) => sum + (isBroken(file) ? Math.max(countOf(file, "failed"), 1) : 0), 0);
const skipped = files.reduce((sum, file) => sum + countOf(file, "skipped"), 0);
console.log(`${passed} passed, ${failed} failed, ${skipped} skipped`);
process.exitCode = failed === 0 ? 0 : 1;

/**
 * Runs vitest and returns each file with its tests. A run that was interrupted, or that failed
 * outside any test, adds one failed file.
 */
async function run(args) {
  const results = join(ROOT, `.build/tests-${process.pid}.json`);
  const vitest = join(ROOT, "node_modules/vitest/vitest.mjs");
  const isQuiet = process.argv.length === 2 && !process.env.HOLDFAST_TESTS;
  const reporters = [isQuiet ? reporterAt("quiet") : "default", reporterAt("results")].map((name) => `--reporter=${name}`);
  const { code } = await runNode([vitest, "run", ...reporters, `--outputFile=${results}`, ...args]);
  let found = [];
  try {
    found = JSON.parse(readFileSync(results, "utf8"));
  } catch (error) {
    console.error(`no results: ${error.message}`);
  }
  rmSync(results, { force: true });
  // A file or a test is still unfinished if its process died.
  const isUnfinished = ({ status }) => status === "pending" || status === "queued";
  for (const file of found) if ([file, ...file.tests].some(isUnfinished)) file.status = "died";
  if (code !== 0 && !found.some(isBroken)) found.push({ name: join(ROOT, "vitest"), status: "failed", tests: [] });
  return found;
}

function isBroken({ status, tests }) {
  return status === "failed" || status === "died" || tests.some((test) => test.status === "failed");
}

function countOf({ tests }, status) {
  return tests.filter((test) => test.status === status).length;
}
