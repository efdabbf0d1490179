/**
 * Runs the steps of a tier for `.ci/run`, which has installed their programs. The arguments select
 * steps. Each `--failed` names an installation that has failed.
 */
import assert from "node:assert/strict";
import { delimiter } from "node:path";
import { parseArgs } from "node:util";
import { selectSteps } from "./selection.ts";
import { countsOf, describeCounts, runCommand } from "./step.ts";
import { STEPS, type Step, TIER } from "./tiers.ts";

/** Only a step that hangs should reach its limit, even on a busy machine. */
const MINUTES_MAX = { ci: 45, full: 330 };
const FAILURE_LINES = 25;

assert(TIER !== "fast", "start this program with .ci/run");
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { failed: { type: "string", multiple: true, default: [] } },
});
const steps = Object.entries(STEPS).flatMap(([name, step]) => {
  const options = step[TIER as "ci" | "full"];
  return options === false ? [] : [{ name, step, words: `${step.run} ${options ?? ""}`.trim().split(" ") }];
});
const names = steps.map(({ name }) => name);
const selections = positionals.map((argument) => selectSteps(names, argument));
const selected = selections.flat();
if (selections.some((selection) => selection.length === 0)) {
  console.error(`Usage: .ci/run [full] [STEP | FROM..BEFORE]...\nThe steps of this tier: ${names.join(", ")}`);
  process.exit(2);
}
// Only an exit ends the running step too.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

const total = { passed: 0, failed: values.failed.length, skipped: 0 };
// Both are printed at the end, because hosts often keep only the end of the output.
const summary: string[] = [];
const failures = values.failed.map((what) => `FAILED: ${what}`);
for (const { name, step, words } of steps) {
  if (selected.length > 0 && !selected.includes(name)) continue;
  const unset = variablesOf(step, words).find((variable) => !process.env[variable]);
  if (unset !== undefined) {
    total.skipped += 1;
    summary.push(`${name}: skipped, because ${unset} is not set`);
    continue;
  }
  const [script = "", ...options] = words.map((word) => (word.startsWith("$") ? `${process.env[word.slice(1)]}` : word));
  const command = ["npm", "run", "--silent", script, "--", ...options];
  console.log(`== ${name}: ${command.join(" ")}`);
  const startMs = performance.now();
  const outcome = await runCommand(command, MINUTES_MAX[TIER], environmentOf(step));
  const counts = countsOf(outcome, step.countsAsOne);
  for (const kind of ["passed", "failed", "skipped"] as const) total[kind] += counts[kind];
  summary.push(`${name} took ${Math.round((performance.now() - startMs) / 1000)} s (${describeCounts(counts)})`);
  console.log(summary.at(-1));
  const lastLines = outcome.output.split("\n").slice(-FAILURE_LINES);
  if (counts.failed > 0) failures.push(`FAILED: ${name}, with status ${outcome.status}`, ...lastLines.map((line) => line.slice(0, 300)));
}
console.log(["== summary", ...summary, ...failures, describeCounts(total)].join("\n"));
process.exitCode = total.failed === 0 ? 0 : 1;

function variablesOf({ needs = [], onNewestNode }: Step, words: readonly string[]): string[] {
  const used = words.filter((word) => word.startsWith("$")).map((word) => word.slice(1));
  return [...needs, ...used, ...(onNewestNode === true ? ["HOLDFAST_NEWEST_NODE"] : [])];
}

function environmentOf({ env, onNewestNode }: Step): NodeJS.ProcessEnv {
  const { PATH, HOLDFAST_NEWEST_NODE } = process.env;
  return { ...process.env, ...env, PATH: onNewestNode === true ? `${HOLDFAST_NEWEST_NODE}${delimiter}${PATH}` : PATH };
}
