/**
 * `npm run suite -- compatibility [--short] [--build CHECKOUT] [--only PATTERN]`.
 * test/suites.md describes it.
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { ROOT } from "../../support/built.ts";
import { NEWEST_RELEASE } from "../releases.ts";
import { checkOut, isInClone } from "./checkout.ts";
import { EXCEPTIONS } from "./exceptions.ts";
import { runTests } from "./runner.ts";
import { publicTests, ungrouped } from "./selection.ts";
import { fileOf, judge, type Result, staleExceptions } from "./verdict.ts";

const SHORT = /^test\/(client\/|docs\/|embed\/(client|join-cluster)\.)/;
const SHOWN_ERROR_MAX = 4000;

const { values: options } = parseArgs({
  options: { short: { type: "boolean" }, build: { type: "string" }, only: { type: "string" } },
});
const build = resolve(options.build ?? ROOT);

// These variables turn on comparisons with other programs, and the exceptions would depend on them.
for (const name of Object.keys(process.env)) if (name.startsWith("HOLDFAST_")) delete process.env[name];
// Without this, a release skips its slow tests.
if (!options.short) process.env.HOLDFAST_TESTS = "full";

const counts = { passed: 0, failed: 0, skipped: 0 };

/** Keeps the message at the start and the stack at the end. */
function shortened(error: string): string {
  return error.length <= SHOWN_ERROR_MAX ? error : `${error.slice(0, SHOWN_ERROR_MAX / 2)}\n...\n${error.slice(-SHOWN_ERROR_MAX / 2)}`;
}

function count(results: readonly Result[]): void {
  for (const { name, state, errors } of results) {
    counts[state] += 1;
    if (state === "failed") console.log(`FAIL ${name}\n${errors.map(shortened).join("\n").replace(/^/gm, "     ")}`);
  }
}

async function runRelease(directory: string): Promise<void> {
  const all = publicTests(directory, checkOut(NEWEST_RELEASE, build, directory));
  if (all.length === 0) throw new Error(`the rule selects no test of ${NEWEST_RELEASE}`);
  const files = all.filter((file) => new RegExp(options.only ?? "").test(file) && (!options.short || SHORT.test(ungrouped(file))));
  if (files.length === 0) return;
  console.log(`== ${NEWEST_RELEASE}: ${files.length} of ${all.length} files`);
  const failures = EXCEPTIONS.flatMap((exception) => exception.failures);
  const seen: Result[] = [];
  await runTests(directory, files, (title, results) => {
    seen.push(...results);
    console.log(`ran  ${title}`);
    const judged = results.map((result) => judge(result, failures));
    count(judged);
  });
  const leftOut = all.filter((file) => !files.includes(file));
  const due = failures.filter((failure) => !leftOut.includes(fileOf(failure)));
  count(staleExceptions(seen, due));
}

mkdirSync(join(ROOT, ".build"), { recursive: true });
if (isInClone(NEWEST_RELEASE)) {
  const directory = mkdtempSync(join(ROOT, ".build/compatibility-"));
  try {
    await runRelease(directory);
  } finally {
    process.chdir(ROOT);
    rmSync(directory, { recursive: true, force: true });
  }
} else {
  console.log(`skip ${NEWEST_RELEASE}: this clone lacks the commit`);
  counts.skipped += 1;
}
if (counts.passed + counts.failed + counts.skipped === 0) throw new Error(`no test file matches ${options.only}`);
console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`);
process.exit(counts.failed === 0 ? 0 : 1);
