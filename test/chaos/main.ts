/**
 * `npm run chaos`: scenarios with real processes, each with its verdict; the last line is `N
 * passed, N failed, N skipped`. A failed scenario keeps its directory (data and logs of all
 * members) and says the seed that makes the same requests and faults again.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freshSeed, Seeds } from "../support/seeds.ts";
import { etcdKind, holdfastKind } from "../support/server-process.ts";
import { type Scenario, ScenarioFailure, ScenarioSkipped, Stage } from "./scenario.ts";
import { AUTOPILOT_SCENARIOS } from "./scenarios/autopilot.ts";
import { DISK_FULL_SCENARIOS } from "./scenarios/disk-full.ts";
import { KILL_SCENARIOS } from "./scenarios/kill.ts";
import { MEMBERSHIP_SCENARIOS } from "./scenarios/membership.ts";
import { MISTAKE_SCENARIOS } from "./scenarios/mistakes.ts";
import { MIXED_REQUESTS_SCENARIOS } from "./scenarios/mixed-requests.ts";
import { OVERLOAD_SCENARIO } from "./scenarios/overload.ts";
import { PARTITION_SCENARIOS } from "./scenarios/partition.ts";
import { PAUSE_SCENARIOS } from "./scenarios/pause.ts";
import { REPLACE_SCENARIOS } from "./scenarios/replace.ts";
import { RESTART_SCENARIOS } from "./scenarios/restart.ts";
import { SECURE_SCENARIOS } from "./scenarios/secure.ts";
import { SLOW_DEVICE_SCENARIO } from "./scenarios/slow-device.ts";
import { SLOW_DISK_SCENARIOS } from "./scenarios/slow-disk.ts";
import { SLOW_READ_SCENARIOS } from "./scenarios/slow-reads.ts";
import { THROUGHPUT_SCENARIOS } from "./scenarios/throughput.ts";
import { UPGRADE_SCENARIOS } from "./scenarios/upgrade.ts";

const SCENARIOS: readonly Scenario[] = [
  ...KILL_SCENARIOS,
  ...PAUSE_SCENARIOS,
  ...PARTITION_SCENARIOS,
  ...DISK_FULL_SCENARIOS,
  ...SLOW_DISK_SCENARIOS,
  ...SLOW_READ_SCENARIOS,
  SLOW_DEVICE_SCENARIO,
  ...MEMBERSHIP_SCENARIOS,
  ...RESTART_SCENARIOS,
  ...MISTAKE_SCENARIOS,
  ...SECURE_SCENARIOS,
  ...UPGRADE_SCENARIOS,
  ...REPLACE_SCENARIOS,
  ...AUTOPILOT_SCENARIOS,
  ...MIXED_REQUESTS_SCENARIOS,
  ...THROUGHPUT_SCENARIOS,
  OVERLOAD_SCENARIO,
];

const USAGE = `npm run chaos -- [options]
  --all             every scenario except slow-device
  --long            every scenario, with more rounds
  --only A,B        these scenarios (their names, or parts of them)
  --part K/N        every Nth scenario of the selection, from the Kth on
  --seed N          of the first scenario's requests and faults, random otherwise; each further one gets the next
  --rounds N        how often a scenario does what it does, instead of its own choice
  --seconds N       begin no round of a scenario after so many seconds, where it can do fewer
  --repeat N        run the selection so often
  --budget N        then continue through the selection until N seconds have passed
  --list            what there is
  --etcd PATH       put a real etcd through it instead, to try the scenarios themselves
  --against PATH    a real etcd next to holdfast, in scenarios that compare
  --server PATH     another build of the server's command, or an executable
  --port-base N     first of 30 ports, 26000 otherwise
  --keep            keep the directories of scenarios that passed, too`;

interface Options {
  all: boolean;
  long: boolean;
  keep: boolean;
  list: boolean;
  only: readonly string[];
  part: readonly number[];
  seed: number;
  repeat: number;
  budget: string | undefined;
  rounds: number | undefined;
  seconds: number | undefined;
  portBase: number;
  server: string;
  etcd: string;
  against: string;
}

function readOptions(words: readonly string[]): Options | string {
  const options: Options = {
    all: false,
    long: false,
    keep: false,
    list: false,
    only: [],
    part: [],
    seed: freshSeed(),
    repeat: 1,
    budget: undefined,
    rounds: undefined,
    seconds: undefined,
    portBase: 26_000,
    server: "",
    etcd: "",
    against: "",
  };
  const rest = [...words];
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    if (word === "--long") options.long = true;
    else if (word === "--all") options.all = true;
    else if (word === "--budget") options.budget = rest.shift();
    else if (word === "--keep") options.keep = true;
    else if (word === "--list") options.list = true;
    else if (word === "--only") options.only = (rest.shift() ?? "").split(",");
    else if (word === "--part") options.part = (rest.shift() ?? "").split("/").map(Number);
    else if (word === "--seed") options.seed = Number(rest.shift());
    else if (word === "--repeat") options.repeat = Number(rest.shift());
    else if (word === "--rounds") options.rounds = Number(rest.shift());
    else if (word === "--seconds") options.seconds = Number(rest.shift());
    else if (word === "--port-base") options.portBase = Number(rest.shift());
    else if (word === "--server") options.server = rest.shift() ?? "";
    else if (word === "--etcd") options.etcd = rest.shift() ?? "";
    else if (word === "--against") options.against = rest.shift() ?? "";
    else return `what is ${word}?`;
  }
  return options;
}

/** A scenario that takes longer than this hangs. */
const QUICK_MS_MAX = 240_000;
const LONG_MS_MAX = 900_000;
/** More for each round. */
const ROUND_MS_MAX = 120_000;
/** The slowest scenarios have so many with `--long`. */
const LONG_ROUNDS = 10;

/** Set when this process was told to end. */
let endedBy: NodeJS.Signals | undefined;
const ending = new Promise<never>((_, reject) => {
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => {
      endedBy ??= signal;
      reject(new ScenarioFailure(`was ended by ${signal}`));
    });
  }
});
ending.catch(() => undefined);

/** True if it passed. */
async function perform(scenario: Scenario, options: Options, seed: number): Promise<boolean | "skipped"> {
  const directory = mkdtempSync(join(tmpdir(), `holdfast-chaos-${scenario.name}-`));
  const kind = options.etcd === "" ? holdfastKind(options.server) : etcdKind(options.etcd);
  const against = options.against === "" ? undefined : etcdKind(options.against);
  const stage = new Stage({
    kind,
    against,
    portBase: options.portBase,
    directory,
    seed,
    long: options.long,
    rounds: options.rounds,
    seconds: options.seconds,
  });
  const start = performance.now();
  let outcome: boolean | "skipped" = true;
  let why = "";
  const rounds = options.rounds ?? (options.long ? LONG_ROUNDS : undefined);
  const limitMs = rounds === undefined ? QUICK_MS_MAX : LONG_MS_MAX + rounds * ROUND_MS_MAX;
  let timer: NodeJS.Timeout | undefined;
  try {
    const timeUp = new Promise<never>((_, reject) => {
      timer = setTimeout(() => reject(new ScenarioFailure(`does not come to an end within ${limitMs / 1000} s`)), limitMs);
    });
    await Promise.race([stage.run(scenario), timeUp, ending]);
  } catch (error) {
    outcome = error instanceof ScenarioSkipped ? "skipped" : false;
    why =
      error instanceof Error
        ? error.constructor.name.startsWith("Scenario")
          ? error.message
          : (error.stack ?? error.message)
        : String(error);
    if (error instanceof Error && error.cause instanceof Error) why += `\n  because: ${error.cause.message}`;
  }
  clearTimeout(timer);
  await stage.close();
  const seconds = ((performance.now() - start) / 1000).toFixed(1);
  console.log(`${outcome === true ? "passed " : outcome === false ? "FAILED " : "skipped"} ${scenario.name} (${seconds} s, seed ${seed})`);
  for (const note of stage.notes) console.log(`         ${note}`);
  if (why !== "") console.log(`         ${why}`);
  if (outcome === false || options.keep) console.log(`         data and logs: ${directory}`);
  else rmSync(directory, { recursive: true, force: true });
  return outcome;
}

/** A whole name selects only its scenario, which then gets the seed that a failure has printed. */
function selects(part: string, name: string): boolean {
  return SCENARIOS.some((scenario) => scenario.name === part) ? name === part : name.includes(part);
}

async function main(): Promise<void> {
  const options = readOptions(process.argv.slice(2));
  if (typeof options === "string") {
    console.error(`chaos: ${options}\n${USAGE}`);
    process.exitCode = 2;
    return;
  }
  if (options.list) {
    for (const { name, about, quick } of SCENARIOS) console.log(`${name}${quick ? "" : " (long)"}: ${about}`);
    return;
  }
  const [share = 1, shares = 1] = options.part;
  const chosen = SCENARIOS.filter(({ name, quick, onlyByName = false }) =>
    options.only.length > 0 ? options.only.some((part) => selects(part, name)) : !onlyByName && (quick || options.all || options.long),
  ).filter((_, at) => at % shares === share - 1);
  if (chosen.length === 0) throw new Error("--only and --part select no scenario; --list prints them");
  console.log(`Node ${process.version}, client threads: ${process.env.ETCD_THREADS ?? "default"}`);
  let [passed, failed, skipped] = [0, 0, 0];
  const seeds = new Seeds(options, options.repeat * chosen.length);
  for (const seed of seeds) {
    const outcome = await perform(chosen[(seed - seeds.first) % chosen.length] as Scenario, options, seed);
    if (outcome === true) passed += 1;
    else if (outcome === false) failed += 1;
    else skipped += 1;
    if (endedBy !== undefined) break;
  }
  console.log(seeds.describe());
  console.log(`${passed} passed, ${failed} failed, ${skipped} skipped`);
  process.exitCode = failed === 0 && endedBy === undefined ? 0 : 1;
}

await main();
