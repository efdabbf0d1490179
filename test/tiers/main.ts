/**
 * Runs the steps of a tier for `.ci/run`, which has installed their programs. Each `--failed` names
 * an installation that has failed.
 */
import { parseArgs } from "node:util";
import { RELEASE_PROGRAMS } from "./programs.ts";
import { runTier } from "./run-tier.ts";
import { rotate, selectSteps } from "./selection.ts";
import { describeCounts } from "./step.ts";
import { STEPS, type StepTier } from "./steps.ts";

const USAGE = `Usage: .ci/run [full | extended] [STEP | FROM..BEFORE]...
Options of extended:
  --minutes N    start only the steps that fit into this time
  --rotation N   begin at another step for each number`;

const text = { type: "string" } as const;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { tier: text, minutes: text, rotation: text, failed: { ...text, multiple: true, default: [] }, help: { type: "boolean" } },
});
const tier = (values.tier ?? "ci") as StepTier;
const all = Object.keys(STEPS[tier]);
const selections = positionals.map((argument) => selectSteps(all, argument));
const [minutes, rotation] = [Number(values.minutes ?? Infinity), Number(values.rotation ?? 0)];
const hasValidOptions = tier === "extended" ? minutes > 0 && rotation >= 0 : (values.minutes ?? values.rotation) === undefined;
if (values.help === true || !hasValidOptions || selections.some((selection) => selection.length === 0)) {
  console.error(`${USAGE}\nThe steps of ${tier}: ${all.join(", ")}`);
  process.exit(2);
}
// Only an exit ends the running steps too.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

const names = rotate(selections.length === 0 ? all : [...new Set(selections.flat())], rotation);
const { lines, total } = await runTier({
  steps: STEPS[tier],
  names,
  isStrict: tier !== "ci",
  required: RELEASE_PROGRAMS,
  minutes,
  failures: values.failed,
  env: process.env,
});
// At the end, because hosts often keep only the end of the output.
console.log([`== summary of ${names.length} of the ${all.length} steps of ${tier}`, ...lines, describeCounts(total)].join("\n"));
process.exitCode = total.failed === 0 ? 0 : 1;
