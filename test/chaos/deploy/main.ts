/** `npm run suite -- deploy`: the deployment test. The last line is `N passed, N failed`. */
import { parseArgs } from "node:util";
import { SEED_OPTIONS, Seeds } from "../../support/seeds.ts";
import { Pool } from "../sim/pool.ts";
import { bundleDeployWorker, timeoutMsOf } from "./build.ts";
import type { DeployPlan, ScenarioName } from "./orchestrator.ts";
import type { DeployReport } from "./worker-child.ts";

const USAGE = `npm run suite -- deploy [options]
  --seeds N      the number of consecutive seeds (4, or 1 with --seed)
  --seed S       the first seed (1)
  --fresh        begin at a random seed
  --budget N     after --seeds, continue with further seeds until N seconds have passed
  --deploys N    deploys in a row for each seed (50)
  --only A,B     only these scenarios
  --trace N      print the events and the members' logs from deploy N on
  --mutant NAME  with a deliberate bug
  --jobs N       concurrent runs (2)`;

/** The length of the run that is repeated to show that a seed replays. */
const REPLAY_DEPLOYS = 10;

const [text, flag] = [{ type: "string" }, { type: "boolean" }] as const;
const { values } = parseArgs({
  options: { ...SEED_OPTIONS, seeds: text, deploys: text, only: text, trace: text, mutant: text, jobs: text, help: flag },
});

function integer(name: "seeds" | "deploys" | "trace" | "jobs", least: number): number | undefined {
  if (values[name] === undefined) return undefined;
  const value = Number(values[name]);
  if (Number.isSafeInteger(value) && value >= least) return value;
  console.error(`--${name} must be an integer of at least ${least}, not ${values[name]}\n\n${USAGE}`);
  process.exit(2);
}

function describe(seed: number, { violation, deploys, simulatedMs, cpuMs, longestPause, hash }: DeployReport): string {
  const cost = `${Math.round(simulatedMs / 1000)} s simulated, ${Math.round(cpuMs / 1000)} s of CPU time`;
  const line = `seed ${seed}: ${deploys} deploys, ${cost}, longest pause ${longestPause.ms} ms (deploy ${longestPause.deploy}), hash ${hash}`;
  if (violation === undefined) return line;
  const same = (["only", "mutant"] as const).map((name) => (values[name] === undefined ? "" : ` --${name} ${values[name]}`)).join("");
  return `${line}\n  FAILED ${violation.message}\n  npm run suite -- deploy --seed ${seed} --deploys ${deploys} --trace ${Math.max(0, deploys - 1)}${same}`;
}

async function main(): Promise<void> {
  const minimum = integer("seeds", 1) ?? (values.seed === undefined ? 4 : 1);
  const seeds = new Seeds(values, minimum);
  const { first } = seeds;
  const scenarios = values.only?.split(",") as ScenarioName[] | undefined;
  const plan = { deploys: integer("deploys", 0) ?? 50, traceFrom: integer("trace", 0), scenarios };
  const jobs = integer("jobs", 1) ?? 2;
  await using made = await bundleDeployWorker(values.mutant === undefined ? [] : [values.mutant]);
  // The bundle needs no TypeScript loader, which would only slow its start.
  process.execArgv = plan.traceFrom === undefined ? [] : ["--enable-source-maps"];
  const pool = new Pool<DeployPlan, DeployReport>({ timeoutMs: timeoutMsOf(plan), worker: made.paths[0] });
  const verdicts: boolean[] = [];
  const totals = new Map<string, number>();
  const work = async (): Promise<void> => {
    for (const seed of seeds) {
      const report = await pool.perform({ ...plan, seed });
      verdicts.push(report.kind === "judged" && report.violation === undefined);
      console.log(report.kind === "judged" ? describe(seed, report) : `seed ${seed}: FAILED ${report.message}`);
      if (report.kind === "judged")
        for (const [what, count] of Object.entries(report.counts)) totals.set(what, (totals.get(what) ?? 0) + count);
    }
  };
  const shortRun = async (): Promise<string | undefined> => {
    const report = await pool.perform({ seed: first, deploys: REPLAY_DEPLOYS });
    if (report.kind === "judged" && report.violation === undefined) return report.hash;
    console.log(report.kind === "judged" ? describe(first, report) : `seed ${first}: FAILED ${report.message}`);
    verdicts.push(false);
    return undefined;
  };
  const hash = minimum > 1 ? await shortRun() : undefined;
  await Promise.all(Array.from({ length: jobs }, work));
  const secondHash = hash === undefined ? undefined : await shortRun();
  if (secondHash !== undefined && secondHash !== hash) {
    console.log(`seed ${first}: FAILED two runs of ${REPLAY_DEPLOYS} deploys differ`);
    verdicts.push(false);
  }
  pool.close();
  for (const what of [...totals.keys()].sort()) console.log(`${String(totals.get(what)).padStart(9)} ${what}`);
  console.log(seeds.describe());
  const failed = verdicts.filter((passed) => !passed).length;
  console.log(`${verdicts.length - failed} passed, ${failed} failed`);
  process.exitCode = failed === 0 ? 0 : 1;
}

if (values.help === true) console.log(USAGE);
else await main();
