/** Runs steps in order, and decides whether their tier has passed. */
import { missingPrograms, type Program } from "./programs.ts";
import { type Counts, countsOf, describeCounts, runCommand } from "./step.ts";
import type { Step } from "./steps.ts";

export interface TierRun {
  readonly steps: Readonly<Record<string, Step>>;
  readonly names: readonly string[];
  /** A missing program or a skipped test is a failure. */
  readonly isStrict: boolean;
  /** A strict run requires these programs, besides those that its steps name. */
  readonly required: readonly Program[];
  /** A step starts only if its recorded duration fits into the rest of this time. */
  readonly minutes: number;
  /** The installations that have failed. */
  readonly failures: readonly string[];
  readonly env: NodeJS.ProcessEnv;
}

export interface Summary {
  readonly lines: readonly string[];
  readonly total: Counts;
}

interface Result {
  readonly counts: Counts;
  readonly line?: string;
  readonly failure?: readonly string[];
}

const NONE: Counts = { passed: 0, failed: 0, skipped: 0 };
const FAILURE_LINES = 25;

export async function runTier(run: TierRun, execute = runCommand, now = () => performance.now()): Promise<Summary> {
  const stepOf = (name: string): Step => run.steps[name] as Step;
  const missing = run.isStrict ? missingPrograms([...run.required, ...run.names.map(stepOf).flatMap(needsOf)], run.env) : [];
  const results = [...run.failures, ...missing].map(failed);
  if (run.isStrict && results.length > 0) return summarize(results);

  const startMs = now();
  const runStep = async (name: string): Promise<Result> => {
    const step = stepOf(name);
    const [absent] = missingPrograms(needsOf(step), run.env);
    if (absent !== undefined) return { counts: { ...NONE, skipped: 1 }, line: `${name} was skipped: ${absent}` };
    if (now() - startMs + 1000 * step.seconds > 60_000 * run.minutes)
      return { counts: { ...NONE, skipped: 1 }, line: `${name} did not run: too little time was left for its ${step.seconds} s` };

    const [script = "", ...options] = step.run.split(" ").map((word) => expand(word, run.env));
    const command = ["npm", "run", "--silent", script, "--", ...options];
    console.log(`== ${name}: ${command.join(" ")}`);
    const beganMs = now();
    // Only a step that hangs should reach its limit, even on a busy machine.
    const outcome = await execute(command, 15 + (4 * step.seconds) / 60, environmentOf(step, run.env));
    const skippedPercentMax = step.excusedPercentMax ?? (run.isStrict ? 0 : 100);
    const { counts, reason } = countsOf(outcome, { ...step, skippedPercentMax });
    const facts = [describeCounts(counts), ...(outcome.output.match(/^seeds: .*/gm) ?? [])];
    const took = `${name} took ${Math.round((now() - beganMs) / 1000)} s, usually ${step.seconds} (${facts.join("; ")})`;
    const line = [took, ...(outcome.output.match(/^seed \d+ skipped: .*/gm) ?? [])].join("\n  ");
    console.log(line);
    const lastLines = outcome.output.split("\n").slice(-FAILURE_LINES);
    return {
      counts,
      line,
      failure: counts.failed === 0 ? [] : [`FAILED: ${name} ${reason}`, ...lastLines.map((one) => one.slice(0, 300))],
    };
  };
  for (const batch of batchesOf(run.steps, run.names)) {
    const waiting = batch.values();
    const work = async (): Promise<void> => {
      for (const name of waiting) results.push(await runStep(name));
    };
    await Promise.all([work(), work()]);
  }
  if (results.every(({ counts }) => counts.passed + counts.failed === 0)) results.push(failed("no test has run"));
  return summarize([...results, { counts: NONE, line: `all steps took ${((now() - startMs) / 60_000).toFixed(1)} minutes` }]);
}

/** Consecutive steps with `oneCore` form a batch, which runs two at a time. All others run alone. */
export function batchesOf(steps: TierRun["steps"], names: readonly string[]): string[][] {
  const batches: string[][] = [];
  for (const [at, name] of names.entries()) {
    if (steps[name]?.oneCore && steps[names[at - 1] ?? ""]?.oneCore) batches.at(-1)?.push(name);
    else batches.push([name]);
  }
  return batches;
}

function failed(what: string): Result {
  return { counts: { ...NONE, failed: 1 }, failure: [`FAILED: ${what}`] };
}

function summarize(results: readonly Result[]): Summary {
  const sum = (kind: keyof Counts): number => results.reduce((total, { counts }) => total + counts[kind], 0);
  return {
    lines: [...results.flatMap(({ line }) => line ?? []), ...results.flatMap(({ failure }) => failure ?? [])],
    total: { passed: sum("passed"), failed: sum("failed"), skipped: sum("skipped") },
  };
}

function needsOf({ needs = [] }: Step): readonly Program[] {
  return needs;
}

function expand(text: string, env: NodeJS.ProcessEnv): string {
  return text.replace(/^\$(\w+)/, (_, variable: string) => env[variable] ?? "");
}

function environmentOf(step: Step, env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const own = Object.entries(step.env ?? {}).map(([name, value]) => [name, expand(value, env)]);
  return { ...env, ...Object.fromEntries(own) };
}
