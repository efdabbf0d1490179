/**
 * `npm run sim`: whole clusters in simulated time, one per seed, with every fault that the plan of
 * the seed has. The last line is `N passed, N failed, N skipped`. A seed that fails is made smaller
 * and stored among the regressions; `--seed S` runs one seed again and tells what happens in it.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { availableParallelism } from "node:os";
import { relative } from "node:path";
import { MUTANTS } from "../../mutants/index.ts";
import { bundle } from "../../support/faulty-code.ts";
import { freshSeed, Seeds } from "../../support/seeds.ts";
import { makePlan, type Plan, type PlanOptions } from "./plan.ts";
import { Pool } from "./pool.ts";
import { readRegression, regressionNames, storeRegression } from "./regressions.ts";
import { runPlan } from "./run.ts";
import { Summary } from "./summary.ts";
import { type PlainReport, plainReport } from "./worker.ts";

const USAGE = `npm run sim -- [options]
  --seeds N         so many seeds; without it as many as fit into --seconds (of the first 500, without any option)
  --budget N        after --seeds, continue with further seeds until N seconds have passed
  --from S          the first seed, 1 otherwise
  --fresh           begin at a random seed, which is printed, to run seeds that have never been run
  --seconds N       begin no seed after so many seconds of real time; 120 without --seeds
  --days D          begin no seed after so many days of simulated time in all
  --minutes M       simulated length of each run's faults, chosen by the seed otherwise
  --members K       members at the beginning, 1 to 7, chosen by the seed otherwise
  --rate R          client operations per simulated second, to the end; otherwise 20 in one seed of four, and as its clients like in the others
  --etcd K          so many of the members speak as etcd does, and all others with them; otherwise some do in one seed of eight
  --plan JSON       more options for the plans, as in PlanOptions: '{"faults":["wipe"],"trial":"hung-disk"}'
  --jobs J          runs side by side, otherwise one per core, two at most
  --twice P         run P percent of the seeds twice and compare (10)
  --node PATH       run every seed a second time, with that Node, and compare
  --no-shrink       do not make failing seeds smaller, and do not store them
  --seed S          replay this seed and show what happens
  --regression F    replay a stored plan (part of its name) and show what happens
  --quiet           with --seed or --regression: only the verdict
  --mutant NAME     with that deliberate fault in the members`;

interface Options {
  seeds: number | undefined;
  budget: number;
  from: number;
  seconds: number | undefined;
  days: number | undefined;
  minutes: number | undefined;
  members: number | undefined;
  rate: number | undefined;
  etcd: number | undefined;
  plan: string | undefined;
  jobs: number;
  twice: number;
  node: string | undefined;
  shrink: boolean;
  seed: number | undefined;
  regression: string | undefined;
  quiet: boolean;
  mutants: string[];
}

/**
 * Without any option: what every change has to pass. Looking for new mistakes is for those who
 * choose the seeds.
 */
const SEEDS_DEFAULT = 500;
/** Real seconds without any option: CI waits for it. */
const SECONDS_DEFAULT = 120;
const SHRINK_RUNS_MAX = 200;
/**
 * Real time for making all failing seeds of a hunt smaller, together; without a limit of
 * `--seconds` ten times as much.
 */
const SHRINK_MS_MAX = 60_000;
/** A run that began in time may go on for so long. */
const SHRINK_GRACE_MS = 30_000;
const PROGRESS_MS = 10_000;
const RUN_TIMEOUT_MS = 600_000;
/**
 * With a limit of `--seconds`, where somebody waits: a run, and another one to compare, that begin
 * at the last moment must end, too.
 */
const RUN_TIMEOUT_BOUNDED_MS = 120_000;

function readOptions(words: readonly string[]): Options | string {
  const options: Options = {
    seeds: undefined,
    budget: 0,
    from: 1,
    seconds: undefined,
    days: undefined,
    minutes: undefined,
    members: undefined,
    rate: undefined,
    etcd: undefined,
    plan: undefined,
    jobs: Math.min(2, availableParallelism()),
    twice: 10,
    node: undefined,
    shrink: true,
    seed: undefined,
    regression: undefined,
    quiet: false,
    mutants: [],
  };
  const rest = [...words];
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    if (word === "--no-shrink") options.shrink = false;
    else if (word === "--fresh") options.from = freshSeed();
    else if (word === "--quiet") options.quiet = true;
    else if (word === "--node") {
      options.node = rest.shift();
      options.twice = 100;
    } else if (word === "--regression") options.regression = rest.shift() ?? "";
    else if (word === "--plan") options.plan = rest.shift();
    else if (word === "--mutant") options.mutants.push(rest.shift() ?? "");
    else {
      const value = Number(rest.shift());
      if (!Number.isFinite(value) || value < 0) return `${word} needs a number`;
      if (word === "--seeds") options.seeds = value;
      else if (word === "--budget") options.budget = value;
      else if (word === "--from") options.from = value;
      else if (word === "--seconds") options.seconds = value;
      else if (word === "--days") options.days = value;
      else if (word === "--minutes") options.minutes = value;
      else if (word === "--members") options.members = value;
      else if (word === "--rate") options.rate = value;
      else if (word === "--etcd") options.etcd = value;
      else if (word === "--jobs") options.jobs = Math.max(1, value);
      else if (word === "--twice") options.twice = value;
      else if (word === "--seed") options.seed = value;
      else return `what is ${word}?`;
    }
  }
  if (options.budget > 0) options.seeds ??= 1;
  if (options.members !== undefined && (options.members < 1 || options.members > 7)) return "--members is from 1 to 7";
  const unknown = options.mutants.find((name) => !MUTANTS.some((mutant) => mutant.name === name));
  return unknown === undefined ? options : `no mutant is called ${unknown}`;
}

function planOptions(options: Options): PlanOptions {
  return {
    members: options.members,
    rate: options.rate,
    etcd: options.etcd,
    durationMs: options.minutes === undefined ? undefined : Math.round(options.minutes * 60_000),
    ...(JSON.parse(options.plan ?? "{}") as PlanOptions),
  };
}

/** A seed is skipped if an excused violation ended it before all checks were made. */
type Tally = Record<"passed" | "failed" | "skipped", number>;

/** Runs one plan here, with its story on standard output. */
async function replay(plan: Plan, options: Options): Promise<Tally> {
  const trace = (now: number, who: string, what: string): void => console.log(`${(now / 1000).toFixed(4).padStart(10)} ${who}: ${what}`);
  if (!options.quiet) console.log(JSON.stringify({ ...plan, faults: undefined, operator: undefined, clients: undefined }));
  const before = process.cpuUsage();
  const started = performance.now();
  const report = await runPlan(plan, { verify: isVerified(plan.seed), ...(options.quiet ? {} : { trace }) });
  const { user, system } = process.cpuUsage(before);
  const summary = new Summary();
  summary.add(plainReport(report), (user + system) / 1000);
  console.log(summary.text(performance.now() - started, 1));
  console.log(`trace hash ${report.hash}`);
  if (report.violation !== undefined) console.log(`seed ${plan.seed}: ${report.violation.message}`);
  if (report.excused !== undefined) console.log(`seed ${plan.seed} skipped: ${report.excused}`);
  const [failed, skipped] = [Number(report.violation !== undefined), Number(report.excused !== undefined)];
  return { passed: 1 - failed - skipped, failed, skipped };
}

async function replayOne(options: Options): Promise<Tally> {
  if (options.regression === undefined) return replay(makePlan(options.seed ?? 1, planOptions(options)), options);
  const { regression } = options;
  const name = regressionNames().find((one) => one.includes(regression));
  if (name === undefined) throw new Error(`no stored plan has ${regression} in its name`);
  return replay(readRegression(name).plan, options);
}

/** Runs many seeds; gives how many passed and failed. */
async function hunt(options: Options): Promise<Tally> {
  const summary = new Summary();
  const { days } = options;
  const minimum =
    options.seeds ?? (options.seconds === undefined && days === undefined && options.from === 1 ? SEEDS_DEFAULT : Number.POSITIVE_INFINITY);
  const seconds = options.seconds ?? (options.seeds === undefined && days === undefined ? SECONDS_DEFAULT : Number.POSITIVE_INFINITY);
  const timeoutMs = Number.isFinite(seconds) ? RUN_TIMEOUT_BOUNDED_MS : RUN_TIMEOUT_MS;
  const pool = new Pool({ timeoutMs });
  const second = options.node === undefined ? pool : new Pool({ timeoutMs, execPath: options.node });
  const started = performance.now();
  const left = (): number => seconds * 1000 - (performance.now() - started);
  let shrinkMsLeft = Number.isFinite(seconds) ? SHRINK_MS_MAX : 10 * SHRINK_MS_MAX;
  const seeds = new Seeds({ seed: options.from, budget: options.budget }, minimum);
  console.log(`first seed ${options.from}`);
  let passed = 0;
  let failed = 0;
  let skipped = 0;
  const progress = setInterval(() => {
    const of = Number.isFinite(minimum) && options.budget === 0 ? ` of ${minimum}` : "";
    process.stderr.write(`${passed + failed + skipped}${of} seeds, ${failed} failed; ${summary.short(performance.now() - started)}\n`);
  }, PROGRESS_MS);

  const fail = async (plan: Plan, check: string, message: string): Promise<void> => {
    failed += 1;
    console.log(`seed ${plan.seed}: ${message}`);
    const narrowed = (["minutes", "members", "rate", "etcd"] as const).map((name) =>
      options[name] === undefined ? "" : ` --${name} ${options[name]}`,
    );
    if (options.plan !== undefined) narrowed.push(` --plan '${options.plan}'`);
    console.log(`  again, with its story: npm run sim -- --seed ${plan.seed}${narrowed.join("")}`);
    if (!options.shrink || check === "") return;
    // Those that fail side by side share what is left.
    const msMax = Math.max(0, shrinkMsLeft) / options.jobs;
    if (msMax < 1000) {
      console.log("  not made smaller: no time left for it");
      return;
    }
    const began = performance.now();
    const task = { kind: "shrink", plan, check, runsMax: SHRINK_RUNS_MAX, msMax } as const;
    const shrunk = await pool.perform(task, msMax + SHRINK_GRACE_MS);
    shrinkMsLeft -= performance.now() - began;
    if (shrunk.kind !== "shrunk") {
      console.log(`  not made smaller: ${shrunk.kind === "crashed" ? shrunk.message : ""}`);
      return;
    }
    const small = shrunk.plan;
    const path = storeRegression({ check, message: shrunk.message === "" ? message : shrunk.message, plan: small });
    console.log(
      `  made smaller: ${small.faults.length} faults, ${small.operator.length} actions, ${small.clients.length} clients, ${small.durationMs} ms: ${relative(process.cwd(), path)}`,
    );
  };

  const one = async (seed: number): Promise<void> => {
    const plan = makePlan(seed, planOptions(options));
    const verify = isVerified(seed);
    const first = await pool.perform({ kind: "run", plan, verify });
    if (first.kind !== "ran") return fail(plan, "", first.kind === "crashed" ? first.message : "");
    summary.add(first.report, first.cpuMs);
    const { violation, excused } = first.report;
    if (violation !== undefined) return fail(plan, violation.check, violation.message);
    if (isRepeated(seed, options.twice)) {
      const again = await second.perform({ kind: "run", plan, verify });
      if (again.kind !== "ran" || !isSame(first.report, again.report))
        return fail(plan, "", again.kind === "crashed" ? again.message : "a second run of the same seed went differently");
      summary.repeated += 1;
    }
    if (excused === undefined) passed += 1;
    else {
      skipped += 1;
      console.log(`seed ${seed} skipped: ${excused}`);
    }
  };

  const work = async (): Promise<void> => {
    while (seeds.hasMore && left() > 0 && summary.days < (days ?? Number.POSITIVE_INFINITY)) await one(seeds.take());
  };
  await Promise.all(Array.from({ length: options.jobs }, work));
  clearInterval(progress);
  pool.close();
  second.close();
  console.log(summary.text(performance.now() - started, options.jobs));
  console.log(`the same seeds again: --from ${options.from} --seeds ${seeds.count}\n${seeds.describe()}`);
  return { passed, failed, skipped };
}

/** Costly assertions inside the members in one run of ten. */
function isVerified(seed: number): boolean {
  return seed % 10 === 0;
}

/** Spreads the repeated seeds evenly, so that a short hunt repeats the same share as a long one. */
function isRepeated(seed: number, percent: number): boolean {
  // A factor that is coprime to 100 permutes the remainders.
  return ((seed % 100) * 61) % 100 < percent;
}

function isSame(a: PlainReport, b: PlainReport): boolean {
  return a.hash === b.hash && a.events === b.events && a.entries === b.entries && a.answered === b.answered;
}

/** This command with those faults in the members. What fails by them is no regression. */
async function runMutated(mutants: readonly string[], words: readonly string[]): Promise<number> {
  await using made = await bundle(mutants, ["test/chaos/sim/main.ts", "test/chaos/sim/worker.ts"]);
  const others = [...words.filter((word, at) => word !== "--mutant" && words[at - 1] !== "--mutant"), "--no-shrink"];
  const child = spawn(process.execPath, ["--enable-source-maps", made.paths[0] as string, ...others], { stdio: "inherit" });
  const [code] = (await once(child, "exit")) as [number | null];
  return code ?? 1;
}

const options = readOptions(process.argv.slice(2));
if (typeof options === "string") {
  console.error(`${options}\n\n${USAGE}`);
  process.exitCode = 2;
} else if (options.mutants.length > 0) {
  process.exitCode = await runMutated(options.mutants, process.argv.slice(2));
} else {
  const isReplay = options.seed !== undefined || options.regression !== undefined;
  const { passed, failed, skipped } = await (isReplay ? replayOne(options) : hunt(options));
  console.log(`${passed} passed, ${failed} failed, ${skipped} skipped`);
  process.exitCode = failed === 0 ? 0 : 1;
}
