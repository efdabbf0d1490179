/**
 * `npm run bench -- console`: how fast the console is on a member with a million keys, and what
 * those who browse cost everybody else.
 */

import { parseArgs } from "node:util";
import type { Browser } from "playwright-core";
import { launch } from "../../modules/console/browser.ts";
import { CHROMIUM } from "../../support/chromium.ts";
import { holdfastKind, processorMs, type ServerKind } from "../../support/server-process.ts";
import { calm } from "../run/calm.ts";
import type { LoadJob } from "../run/load-process.ts";
import { Report } from "../run/report.ts";
import { Latencies, type LoadResult, median } from "../run/samples.ts";
import { Loader, Target } from "../run/targets.ts";
import { TurnWatch } from "../turns/probed.ts";
import { liveView } from "./live.ts";
import { memory } from "./memory.ts";
import { opening } from "./opening.ts";
import { LOOKS, Person, SEARCHING, Visitors } from "./people.ts";
import { recorder, type Visit } from "./visit.ts";
import type { VisitorsJob, VisitorsResult } from "./visitors-process.ts";

const { values: options } = parseArgs({
  options: {
    server: { type: "string", default: "" },
    keys: { type: "string", default: "1000000" },
    "value-bytes": { type: "string", default: "256" },
    rounds: { type: "string", default: "20" },
    "load-rounds": { type: "string", default: "40" },
    /** How many put as fast as they can beside the people: a table for each. */
    callers: { type: "string", default: "64,256" },
    /** For how long each person stays with a page or a search. */
    "look-seconds": { type: "string", default: "3" },
    /** For how long people browse before the members' memory is looked at. */
    minutes: { type: "string", default: "10" },
    /** opening, moving, live, memory, others, with others neighbour, and browsers: default all. */
    only: { type: "string" },
    port: { type: "string", default: "26400" },
    json: { type: "string" },
  },
});

const PEOPLE = 10;
/**
 * Puts a second that leave the member time for others, and those beside which a list is watched.
 */
const STEADY = { perSecond: 1000 };
const LIVE = { perSecond: 5000 };
const LOAD = { protocol: "grpc", operation: "put", callers: 20, warmUpMs: 1000, durationMs: 7000 } as const;
/** One company's turn in a comparison, and the rounds in which the code is compiled. */
const TURN = { warmUpMs: 200, durationMs: 1000, tellsLatencies: true };
const WARM_UP_ROUNDS = 8;
const WHOLE_LOAD = { durationMs: LOAD.warmUpMs + LOAD.durationMs };

const keys = Number(options.keys);
const lookMs = 1000 * Number(options["look-seconds"]);
const valueBytes = Number(options["value-bytes"]);

async function timesOf(rounds: number, one: () => Promise<number>): Promise<number> {
  const times: number[] = [];
  for (let round = 0; round < rounds; round += 1) times.push(await one());
  return median(times);
}

/** From the key press to what it shows, in milliseconds. */
async function until(what: () => Promise<unknown>, seen: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await what();
  await seen();
  return performance.now() - start;
}

const megabytes = (bytes: number): number => bytes / 1e6;

async function moving(browser: Browser, url: string, tell: (what: string, value: number) => void): Promise<void> {
  const context = await browser.newContext();
  const page = await context.newPage();
  await page.goto(url);
  const grid = page.getByRole("grid");
  await grid.getByRole("row").nth(2).waitFor();
  await grid.focus();
  const last = page.getByRole("row", { name: String(keys - 1) });
  const jump = await timesOf(Number(options.rounds), async () => {
    await grid.press("Home");
    await grid.locator("[aria-rowindex='2']").waitFor();
    return until(
      () => grid.press("End"),
      () => last.last().waitFor(),
    );
  });
  tell("jump to the other end, ms", jump);
  const search = await timesOf(3, async () => {
    await page.keyboard.press("/");
    const field = page.getByRole("combobox", { name: "Search" });
    await field.waitFor();
    const ms = await until(
      () => page.keyboard.insertText("no such part"),
      () => page.getByText(/^0 found in [\d,]+ keys$/).waitFor(),
    );
    await page.keyboard.press("Escape");
    return ms;
  });
  tell("search that finds nothing, ms", search);
  await grid.hover();
  for (let step = 0; step < 300; step += 1) await page.mouse.wheel(0, 3000);
  const session = await context.newCDPSession(page);
  await session.send("HeapProfiler.collectGarbage");
  const { usedSize } = (await session.send("Runtime.getHeapUsage")) as { usedSize: number };
  tell("the page's memory, MB", megabytes(usedSize));
  await context.close();
}

if (CHROMIUM === undefined) {
  console.error("This benchmark needs a chromium on the PATH, or named by CHROMIUM");
  process.exit(2);
}

const report = new Report();
/** Only where turns are watched: the watcher takes time, too. */
const watch = new TurnWatch();
const member = (n: number, mode = "on"): Target =>
  new Target(holdfastKind(options.server), 1, Number(options.port) + 8 * n, ["--console", mode, "--quota-backend-bytes", "32000000000"]);
const target = member(0);
const loader = new Loader();
const visitors = new Visitors();
const browser = await launch();
const pid = (): number => target.first.process?.pid ?? 0;
const wants = (part: string): boolean => options.only === undefined || options.only.split(",").includes(part);

interface Beside {
  readonly load: LoadResult;
  /** Of the member, for each second. */
  readonly processorMs: number;
  readonly asked: VisitorsResult | undefined;
}

type Puts = Partial<Pick<LoadJob, "callers" | "perSecond" | "warmUpMs" | "durationMs" | "tellsLatencies">>;
type Others = (signal: AbortSignal) => Promise<VisitorsResult | undefined>;
type Stay = Pick<VisitorsJob, "fromMs" | "durationMs">;
type Company = readonly [name: string, come: (stay: Stay) => Promise<VisitorsResult | undefined>];

/** Puts, while others do something until the signal ends it. */
async function beside(puts: Puts, others: Others): Promise<Beside> {
  const ended = new AbortController();
  const done = others(ended.signal);
  const { load, processorMs: used } = await loader.run({ ...LOAD, ...puts, urls: target.urls, keys, valueBytes }, () => processorMs(pid()));
  ended.abort();
  return { load, asked: await done, processorMs: (used * 1000) / load.elapsedMs };
}

/**
 * The same puts beside each company in turns. The turns are short and many, because the machine's
 * speed changes within seconds. p99 is that of all puts of a company; the ratios are to the first
 * company: of that, and the median of those within each round.
 */
async function compare(title: string, puts: Puts, companies: readonly Company[]): Promise<void> {
  const runs = companies.map((): Beside[] => []);
  for (let round = -WARM_UP_ROUNDS; round < Number(options["load-rounds"]); round += 1) {
    // Each has each place in the order: what one leaves behind, garbage for instance, is not always
    // paid by the same other.
    for (let place = 0; place < companies.length; place += 1) {
      const n = (round + WARM_UP_ROUNDS + place * (round % 2 === 0 ? 1 : companies.length - 1)) % companies.length;
      const [, people] = companies[n] as Company;
      const turn = { fromMs: (round + WARM_UP_ROUNDS) * TURN.durationMs, durationMs: TURN.warmUpMs + TURN.durationMs };
      const run = await beside({ ...puts, ...TURN }, () => people(turn));
      if (round >= 0) runs[n]?.push(run);
    }
  }
  const p99s = runs.map(p99OfAll);
  const head = ["", "puts/s", "p50 ms", "p99 ms", "ratio", "in a round", "CPU ms/s", "answers", "failed", "their p50", "their p99"];
  const table = report.table(`${title}, beside ${PEOPLE} people`, head);
  for (const [n, [name]] of companies.entries()) {
    const of = (value: (run: Beside, round: number) => number): number => median((runs[n] ?? []).map(value));
    const p99 = p99s[n] ?? Number.NaN;
    table.row([
      name,
      of(({ load }) => Math.round((load.operations * 1000) / load.elapsedMs)),
      of(({ load }) => load.p50Ms),
      p99,
      p99 / (p99s[0] ?? Number.NaN),
      of(({ load }, round) => load.p99Ms / (runs[0]?.[round]?.load.p99Ms ?? Number.NaN)),
      of((run) => Math.round(run.processorMs)),
      ...(["requests", "failures", "p50Ms", "p99Ms"] as const).map((what) => of(({ asked }) => asked?.[what] ?? 0)),
    ]);
  }
}

function p99OfAll(runs: readonly Beside[]): number {
  const all = new Latencies();
  for (const { load } of runs) for (const ms of load.latenciesMs ?? []) all.add(ms);
  return all.percentiles(99)[0] ?? Number.NaN;
}

async function longestTurns(companies: readonly Company[]): Promise<void> {
  await restart(watch.kind(options.server));
  const table = report.table("The longest turn of the member's event loop", ["", "ms", "work, ms"]);
  for (const [name, people] of [...companies, ...companies]) {
    await watch.take(pid());
    await beside(STEADY, () => people(WHOLE_LOAD));
    const { longestMs, busiestMs } = await watch.take(pid());
    table.row([name, longestMs, busiestMs]);
  }
  await restart(undefined);
}

async function startFilled(one: Target): Promise<void> {
  await one.startAll();
  await loader.load(one.urls, 0, keys, valueBytes);
  await calm(one.first.process?.pid ?? 0);
}

async function restart(kind: ServerKind | undefined): Promise<void> {
  await target.stopAll();
  target.first.kind = kind;
  await target.startAll();
  await calm(pid());
}

/** What each of the people asks for, beside the same puts: one searches, the others look around. */
async function recordVisits(url: string): Promise<readonly Visit[]> {
  const visits: Visit[] = [];
  for (const who of [SEARCHING, SEARCHING + 1]) {
    // Until they have been on all pages.
    await beside({ ...STEADY, durationMs: Math.max(LOAD.durationMs, (LOOKS.length + 1) * lookMs - LOAD.warmUpMs) }, async (signal) => {
      const person = await Person.come(browser, who);
      const { begin, end } = recorder(person.page);
      await person.browse(url, lookMs, signal, begin);
      visits.push(end());
      await person.leave();
    });
  }
  const [searching, looking] = visits as [Visit, Visit];
  return Array.from({ length: PEOPLE }, (_, who) => (who === SEARCHING ? searching : looking));
}

/**
 * `neighbour` has the same keys. What people ask of it tells what the machine does to the puts
 * here, because their client needs a processor, too.
 */
async function others(visits: readonly Visit[], neighbour: Target | undefined): Promise<void> {
  const nobody = async (): Promise<undefined> => undefined;
  const asking = (name: string, whom: Target): Company => [name, (stay) => visitors.come({ url: whom.urls[0] as string, visits, ...stay })];
  const companies: readonly Company[] = [
    ["nobody", nobody],
    asking("what they ask, without browsers", target),
    ["nobody again: the machine's noise", nobody],
    ...(neighbour === undefined ? [] : [asking("the same, asked of another member", neighbour)]),
  ];
  await longestTurns(companies.slice(0, 2));
  await compare(`${STEADY.perSecond} puts a second`, STEADY, companies);
  for (const callers of options.callers.split(",").filter(Boolean).map(Number))
    await compare(`${callers} callers put as fast as they can`, { callers }, companies);
}

/**
 * They take the whole of a small machine, and longer to open than a turn of {@link compare} lasts.
 */
async function besideBrowsers(url: string): Promise<void> {
  const browse = async (who: number, signal: AbortSignal): Promise<void> => {
    const person = await Person.come(browser, who);
    await person.browse(url, lookMs, signal);
    await person.leave();
  };
  const table = report.table(`${STEADY.perSecond} puts a second, beside browsers on this machine`, ["browsers", "p50 ms", "p99 ms"]);
  for (const length of [0, PEOPLE, 0, PEOPLE]) {
    const { load } = await beside(
      STEADY,
      async (signal) => void (await Promise.all(Array.from({ length }, (_, who) => browse(who, signal)))),
    );
    table.row([String(length), load.p50Ms, load.p99Ms]);
  }
}

try {
  await startFilled(target);
  const [origin = ""] = target.urls;
  const url = `${origin}/console/`;
  const page = report.table(`The console on ${keys.toLocaleString("en")} keys`, ["", "median"]);
  const tell = (what: string, value: number): void => page.row([what, value]);
  if (wants("opening")) {
    const { bareMs, paintMs, foldersMs } = await opening(browser, origin, Number(options.rounds));
    tell("a line of text: first paint, ms", bareMs);
    tell("first paint, ms", paintMs);
    tell("first folders, ms", foldersMs);
  }
  if (wants("moving")) await moving(browser, url, tell);
  if (wants("live")) {
    const write = async (): Promise<void> => void (await beside(LIVE, async () => undefined));
    const { framesPerSecond, longestFrameMs, counted, written } = await liveView(browser, origin, write);
    tell("live: frames a second", framesPerSecond);
    tell("live: longest frame, ms", longestFrameMs);
    tell("live: changes written", written);
    tell("live: changes counted", counted);
  }
  const visits = wants("memory") || wants("others") ? await recordVisits(url) : [];
  if (wants("memory")) {
    const durationMs = 60_000 * Number(options.minutes);
    await memory({ member: (n, mode) => member(1 + n, mode), fill: startFilled, visits, durationMs }, report);
  }
  if (wants("others")) {
    await using neighbour = wants("neighbour") ? member(1) : undefined;
    if (neighbour !== undefined) await startFilled(neighbour);
    await others(visits, neighbour);
  }
  if (wants("browsers")) await besideBrowsers(url);
  report.write(options.json);
} finally {
  loader.close();
  visitors.close();
  await browser.close();
  await target.close();
  watch[Symbol.dispose]();
}
