/**
 * `npm run bench -- overload [--against ETCD] [--only lists,writes] [--threads 0,1] [--factor 10]`:
 * a noisy client saturates the leader of three members, and then multiplies its concurrency. A
 * quiet client at another address uses the same member.
 */
import { parseArgs } from "node:util";
import { freePorts } from "../../support/free-ports.ts";
import { etcdKind, holdfastKind, type ServerKind } from "../../support/server-process.ts";
import { sleep } from "../../support/waiting.ts";
import { Target } from "../run/targets.ts";
import { recordFigure } from "../series/figures.ts";
import { Bystander } from "./bystander.ts";
import { DEADLINE_MS, fillForNoise, LOADS, makeNoise } from "./noise.ts";

const PEAK_SECONDS = 5;
const OVERLOAD_SECONDS = 10;

const { values: options } = parseArgs({
  options: {
    server: { type: "string", default: "" },
    against: { type: "string" },
    only: { type: "string", default: Object.keys(LOADS).join() },
    threads: { type: "string", default: "0,1" },
    factor: { type: "string", default: "10" },
  },
});

async function measure(load: keyof typeof LOADS, name: string, kind: ServerKind, flags: readonly string[]): Promise<void> {
  await using cluster = new Target(kind, 3, await freePorts(6), flags, load === "reconnects");
  await cluster.startAll();
  const leader = await cluster.leader();
  const url = leader.spec.clientUrl;
  await fillForNoise(url);
  const { raftTerm } = await cluster.status(leader);
  using bystander = new Bystander(url);
  await bystander.start();
  const { saturating, unit } = LOADS[load];
  const saturate = () => makeNoise({ load, url, concurrency: saturating, seconds: PEAK_SECONDS });
  // The first run also warms up the compiler.
  const peak = Math.max((await saturate()).perSecond, (await saturate()).perSecond);
  const overload = await makeNoise({ load, url, concurrency: Number(options.factor) * saturating, seconds: OVERLOAD_SECONDS });
  const endMs = performance.now();
  await sleep(DEADLINE_MS + 500);
  const between = (fromMs: number, toMs: number): number[] =>
    bystander.calls.filter(({ startMs }) => startMs >= endMs + fromMs && startMs < endMs + toMs).map(({ ms }) => ms);
  const during = between(-1000 * OVERLOAD_SECONDS, 0).sort((a, b) => a - b);
  const elections = (await cluster.status(leader, 30_000)).raftTerm - raftTerm;
  const figures = {
    "Peak per second": peak,
    "Completed, %": (100 * overload.perSecond) / peak,
    "Failed calls": overload.failed,
    "Quiet p99, ms": during[Math.floor(0.99 * during.length)] as number,
    "Slowest after 4 s, ms": Math.max(...between(4000, 5000)),
    Elections: elections,
    "Lost leases": (await bystander.keepsLease()) ? 0 : 1,
    "Failed probes": bystander.failedProbes,
  };
  for (const [column, value] of Object.entries(figures)) recordFigure({ table: "Load", row: `${unit}, ${name}`, column, value });
}

for (const load of options.only.split(",")) {
  if (!(load in LOADS)) throw new Error(`--only takes ${Object.keys(LOADS).join(", ")}, not "${load}"`);
  const run = measure.bind(undefined, load as keyof typeof LOADS);
  for (const threads of options.threads.split(",")) await run(`threads: ${threads}`, holdfastKind(options.server), ["--threads", threads]);
  if (options.against !== undefined) await run("etcd", etcdKind(options.against), []);
}
