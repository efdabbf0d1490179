/**
 * etcd's own `benchmark` tool, with all of its commands, against members of all kinds in turns.
 * Client and servers share the machine, so that the rate is also the client's; what a call costs
 * the servers is their processor time.
 */

import { spawn } from "node:child_process";
import { join } from "node:path";
import { goProgram } from "../../suites/foreign/go-program.ts";
import { postJson } from "../../support/server-process.ts";
import type { BenchOptions } from "./options.ts";
import { type Measurement, recordRatios } from "./ratios.ts";
import type { Cell, Report } from "./report.ts";
import { median } from "./samples.ts";
import { Target } from "./targets.ts";

/** Keys that are there before anything is measured: as many as the loads write to. */
const KEYS = 10_000;
const READ_KEY = "some-key";
const RUN_MS = 300_000;
/**
 * Runs that are not counted, in which our code is compiled; for each member, because they share the
 * calls of a run.
 */
const WARM_UPS = 3;

interface ToolLoad {
  readonly name: string;
  readonly command: string;
  readonly words: readonly string[];
  readonly callers: number;
  /** Over which the processor time is divided. */
  readonly calls: number;
  /** The rate is the load's, not the server's. */
  readonly paced?: boolean;
}

const VALUES = ["--val-size", "256", "--key-space-size", String(KEYS)];

function load(command: string, callers: number, calls: number, words: readonly string[] = []): ToolLoad {
  return { name: `${command} x${callers}`, command, callers, calls, words: ["--total", String(calls), ...words] };
}

/** Sized so that each takes etcd about a second on two quiet cores. */
const LOADS: readonly ToolLoad[] = [
  load("put", 1, 2000, VALUES),
  load("put", 100, 10_000, VALUES),
  load("put", 1000, 15_000, VALUES),
  { ...load("range", 1, 2500, [READ_KEY]), name: "range of one key x1" },
  { ...load("range", 100, 20_000, [READ_KEY]), name: "range of one key x100" },
  load("txn-put", 100, 10_000, VALUES),
  load("txn-mixed", 100, 400, [...VALUES, "--limit", "100"]),
  load("stm", 100, 3000, ["--keys", String(KEYS), "--keys-per-txn", "2", "--val-size", "256"]),
  load("lease-keepalive", 1, 2500),
  load("lease-keepalive", 100, 15_000),
  { name: "watch, 1,000 watchers", command: "watch", callers: 10, calls: 1_000_000, words: [] },
  { name: "watch-get", command: "watch-get", callers: 1, calls: 40_000, words: ["--watchers", "5000"] },
  {
    name: "watch-latency",
    command: "watch-latency",
    callers: 1,
    calls: 50_000,
    words: ["--put-total", "500", "--put-rate", "500"],
    paced: true,
  },
];

/** Each on new members that have so many keys. */
const STORES: readonly { readonly keys: number; readonly loads: readonly ToolLoad[] }[] = [
  { keys: KEYS, loads: LOADS },
  { keys: 20_000, loads: [{ ...load("range", 5, 20, ["--prefix"]), name: "range of all 20,000 x5" }] },
  { keys: 60_000, loads: [{ ...load("range", 50, 200, ["--prefix", "--limit", "1000"]), name: "range of 1,000 in 60,000 x50" }] },
];

const HEAD = [
  "",
  ...["/s", "etcd /s", "ratio", "range"],
  ...["p99 ms", "etcd p99", "p99 ratio", "range"],
  ...["CPU us", "etcd CPU", "CPU ratio", "range"],
  ...["MB", "etcd MB"],
];

export async function etcdBenchmark(options: BenchOptions, report: Report): Promise<void> {
  const found = goProgram({ download: true, name: "go-benchmark" });
  if ("missing" in found) throw new Error(`etcd's benchmark tool cannot be had: ${found.missing}`);
  const { program } = found;
  for (const size of options.sizes) {
    const title = `etcd's benchmark tool, ${size} member${size === 1 ? "" : "s"}${options.secure ? ", TLS" : ""}`;
    const table = report.table(title, HEAD);
    for (const store of STORES) {
      const loads = store.loads.filter(({ name }) => options.loads.length === 0 || options.loads.some((chosen) => isChosen(name, chosen)));
      if (loads.length === 0) continue;
      const targets = options.kinds.map((kind, n) => new Target(kind, size, options.portBase + 8 * n, [], options.secure));
      try {
        for (const target of targets) await startFilled(program, target, store.keys);
        for (const each of loads) {
          const [ours, theirs] = await inTurns(program, targets, each, options.rounds);
          for (const [round, one] of (theirs ?? []).entries()) recordRatios(title, each.name, ours?.[round] as Measurement, one);
          const megabytes = targets.map((target) => Math.round(target.residentBytes() / size / 1e6));
          if (ours !== undefined) table.row([each.name, ...cells(each, ours, theirs), ...megabytes]);
        }
      } finally {
        for (const target of targets) await target.close();
      }
    }
  }
}

async function startFilled(program: string, target: Target, keys: number): Promise<void> {
  await target.startAll();
  await run(program, target, load("put", 100, keys, ["--val-size", "256", "--key-space-size", String(keys), "--sequential-keys"]));
  await postJson(target.first.spec.clientUrl, "/v3/kv/put", { key: btoa(READ_KEY), value: btoa("v".repeat(256)) });
}

/** The rounds of each of them. */
async function inTurns(program: string, targets: readonly Target[], load: ToolLoad, rounds: number): Promise<Measurement[][]> {
  for (const [n, target] of targets.entries())
    for (let left = n === 0 ? WARM_UPS * target.list.length : 1; left > 0; left -= 1) await run(program, target, load);
  const runs = targets.map((): Measurement[] => []);
  for (let round = 0; round < rounds; round += 1)
    for (const [n, target] of targets.entries()) runs[n]?.push(await run(program, target, load));
  return runs;
}

/** By its whole name, or by the beginning of it: `put x1` is not `put x100`. */
function isChosen(name: string, chosen: string): boolean {
  return LOADS.some((load) => load.name === chosen) ? name === chosen : name.startsWith(chosen);
}

/**
 * Medians. A ratio is the median of those within each round: a shared machine changes its speed
 * from one to the next.
 */
function cells(load: ToolLoad, ours: readonly Measurement[], theirs: readonly Measurement[] | undefined): Cell[] {
  const figures = (name: keyof Measurement, isCompared = true): Cell[] => {
    // The tool reports no percentile for fewer than a hundred calls.
    const middle = (runs: readonly Measurement[] | undefined): Cell => (runs && median(runs.map((one) => one[name]))) || undefined;
    const ratios = (theirs ?? []).map((one, round) => (ours[round] as Measurement)[name] / one[name]).filter(Number.isFinite);
    if (!isCompared || ratios.length === 0) return [middle(ours), middle(theirs), undefined, undefined];
    return [middle(ours), middle(theirs), median(ratios), `${Math.min(...ratios).toFixed(2)}-${Math.max(...ratios).toFixed(2)}`];
  };
  return [...figures("perSecond", load.paced !== true), ...figures("p99Ms"), ...figures("microsEach")];
}

async function run(program: string, target: Target, load: ToolLoad): Promise<Measurement> {
  const endpoints = target.urls.map((url) => new URL(url).host).join(",");
  const conns = Math.ceil(load.callers / 10);
  const words = ["--endpoints", endpoints, "--precise", "--clients", String(load.callers), "--conns", String(conns)];
  const before = target.processorMs();
  const text = await output(program, [load.command, ...words, ...tlsWords(target), ...load.words]);
  const processorMs = target.processorMs() - before;
  if (text.includes("Error distribution"))
    throw new Error(`${load.name} on ${target.kind.name}: ${text.slice(text.indexOf("Error distribution"))}`);
  // Commands that report twice have prepared something in the first part, except for `txn-mixed`,
  // whose reads and writes run side by side.
  const rates = numbersAfter(text, /Requests\/sec:\s+(\S+)/g);
  const tails = numbersAfter(text, / 99% in (\S+) secs/g);
  const both = load.command === "txn-mixed";
  return {
    perSecond: both ? rates.reduce((total, rate) => total + rate, 0) : (rates.at(-1) ?? 0),
    p99Ms: 1000 * (both ? Math.max(...tails) : (tails.at(-1) ?? 0)),
    microsEach: (processorMs * 1000) / load.calls,
  };
}

/** The client shows the members' certificate. */
function tlsWords({ credentials, directory }: Target): string[] {
  if (credentials === undefined) return [];
  return ["--cacert", join(directory, "ca.crt"), "--cert", join(directory, "member.crt"), "--key", join(directory, "member.key")];
}

function numbersAfter(text: string, pattern: RegExp): number[] {
  return [...text.matchAll(pattern)].map(([, number]) => Number(number));
}

/** What the tool prints; its progress bar goes nowhere. */
function output(program: string, words: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, words, { stdio: ["ignore", "pipe", "ignore"], timeout: RUN_MS, killSignal: "SIGKILL" });
    let text = "";
    child.stdout.setEncoding("utf8").on("data", (part: string) => {
      text += part;
    });
    child.on("error", reject);
    child.on("close", (code) => {
      if (code === 0) resolve(text);
      else reject(new Error(`benchmark ${words.join(" ")} ended with ${code}: ${text.slice(-500)}`));
    });
  });
}
