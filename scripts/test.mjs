/**
 * `npm test [-- vitest arguments]` installs and builds if necessary, runs the tests, and ends with
 * `N passed, N failed, N skipped`.
 *
 * In CI, which sets HOLDFAST_TESTS, failed files run once more, alone: many tests use real processes,
 * elections and disks, and the machine may be busy. Tests that pass only then are listed, because
 * they may also show a rare bug in the product.
 */
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { runNode } from "./lib/child.mjs";
import { prepare, ROOT } from "./lib/setup.mjs";

/** More failed files than this are not timing noise, and are not run again. */
const AGAIN_MAX = 5;

prepare();
mkdirSync(join(ROOT, ".build"), { recursive: true });
const asked = process.argv.slice(2);
let files = await run(asked);
const broken = files.filter(isBroken);
if (
  process.env.HOLDFAST_TESTS !== undefined &&
  asked.length === 0 &&
  broken.length <= AGAIN_MAX &&
  broken.every(({ status, tests }) => status !== "died" && tests.length > 0)
) {
  const again = broken.length === 0 ? [] : await run(["--maxWorkers=1", ...broken.map(({ name }) => relative(ROOT, name))]);
  const secondTry = new Map(again.map((file) => [file.name, file]));
  for (const { name, tests } of broken) {
    if (isBroken(secondTry.get(name) ?? { status: "failed", tests: [] })) continue;
    const failed = tests.filter(({ status }) => status === "failed").map(({ fullName }) => `: ${fullName}`);
    for (const test of failed.length === 0 ? [""] : failed)
      console.log(`passed only when run again, alone: ${relative(ROOT, name)}${test}`);
  }
  files = files.map((file) => secondTry.get(file.name) ?? file);
}
for (const { name, status, tests } of files.filter(isBroken)) {
  console.log(`${status}: ${relative(ROOT, name)}`);
  for (const test of tests.filter((one) => one.status === "failed"))
    console.log(`  ${test.fullName}: ${test.failureMessages[0]?.split("\n")[0]}`);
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
  const { code } = await runNode([vitest, "run", "--reporter=default", "--reporter=json", `--outputFile.json=${results}`, ...args]);
  let found = [];
  try {
    const { testResults } = JSON.parse(readFileSync(results, "utf8"));
    found = testResults.map(({ name, status, assertionResults }) => ({ name, status, tests: assertionResults }));
  } catch (error) {
    console.error(`no results: ${error.message}`);
  }
  rmSync(results, { force: true });
  // A test is still pending if its process died.
  for (const file of found) if (file.tests.some(({ status }) => status === "pending")) file.status = "died";
  if (code !== 0 && !found.some(isBroken)) found.push({ name: join(ROOT, "vitest"), status: "failed", tests: [] });
  return found;
}

function isBroken({ status, tests }) {
  return status === "failed" || status === "died" || tests.some((test) => test.status === "failed");
}

function countOf({ tests }, status) {
  return tests.filter((test) => test.status === status).length;
}
