/**
 * `npm run suite -- soak [--short] [--compactions N]` checks that a member's resources stop growing
 * when its live data does. Each mean of the last third may exceed that of the middle third by 10 %.
 *
 * A restart would hide a leak, so the member runs throughout. Restarts are timed on copies of its
 * data directory. Each copy of the middle third waits for one of the last third, so that both are
 * timed under the same load of the machine. Needs Linux and 8 GB of disk space.
 */
import { cpSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Connection } from "../../bench/grpc-client.ts";
import { secondsOf } from "../../bench/large/server.ts";
import { SERVER } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { holdfastKind, processorMs, residentBytes } from "../../support/server-process.ts";
import { SoakLoad } from "./load.ts";

const { values: options } = parseArgs({
  options: { short: { type: "boolean", default: false }, compactions: { type: "string" }, server: { type: "string", default: SERVER } },
});
const COMPACTIONS = Number(options.compactions ?? (options.short ? 240 : 10_000));
const REQUESTS_PER_COMPACTION = 1000;
const RESTARTS = options.short ? 3 : 60;
if (!Number.isInteger(COMPACTIONS) || COMPACTIONS < RESTARTS)
  throw new Error(`--compactions must be a whole number of at least ${RESTARTS}`);
/**
 * The young generation grows only under an uninterrupted load (gc-tuning.ts). These rounds have no
 * restarts, so that it has its full size before the judged thirds.
 */
const WARM_UP = COMPACTIONS / 6;
const GROWTH_MAX = 1.1;
/** The short form ends before the WAL has its full size, and has too few restarts to time them. */
const FULL_ONLY = /^(data directory|restart)/;
/** Caches that are full early in the run. */
const FLAGS = ["--value-cache-bytes=4000000", "--range-cache-bytes=4000000"];
const kind = holdfastKind(options.server);

/** For each figure, its samples in each third of the run. */
const samples = new Map<string, number[][]>();

const thirdOf = (round: number): number => Math.floor((3 * (round - 1)) / COMPACTIONS);

function record(round: number, figures: Readonly<Record<string, number>>): void {
  for (const [name, value] of Object.entries(figures)) {
    const thirds = samples.get(name) ?? [[], [], []];
    samples.set(name, thirds);
    thirds[thirdOf(round)]?.push(value);
  }
}

function megabytesIn(directory: string): number {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  return names.reduce((sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0), 0) / 1e6;
}

/** The files that a kill would have left after a round. */
interface Copy {
  readonly round: number;
  readonly directory: string;
}

const waitingCopies: Copy[] = [];

async function timeRestart({ round, directory }: Copy): Promise<void> {
  await using restarted = new ProcessCluster({ kind, portBase: await freePorts(2) });
  cpSync(directory, restarted.first.spec.dataDir, { recursive: true });
  rmSync(directory, { recursive: true });
  const seconds = await secondsOf(() => restarted.start(restarted.first));
  record(round, { "restart, s": seconds, "restart, CPU s": processorMs(restarted.first.process?.pid ?? 0) / 1000 });
}

async function sampleRestart(cluster: ProcessCluster, round: number): Promise<void> {
  const { dataDir } = cluster.first.spec;
  const copy = { round, directory: `${dataDir}-${round}` };
  cluster.pause(cluster.first);
  cpSync(dataDir, copy.directory, { recursive: true });
  cluster.resume(cluster.first);
  if (thirdOf(round) === 1) waitingCopies.push(copy);
  else {
    const pair = [...waitingCopies.splice(0, 1), copy];
    // The order alternates, because the second restart shares the disk with the first one's writes.
    for (const one of waitingCopies.length % 2 === 0 ? pair : pair.reverse()) await timeRestart(one);
  }
}

async function soak(cluster: ProcessCluster): Promise<void> {
  await cluster.startAll();
  const { dataDir, clientUrl } = cluster.first.spec;
  const pid = cluster.first.process?.pid ?? 0;
  using connection = new Connection(clientUrl);
  const load = new SoakLoad(connection);
  await load.prepare();
  for (let round = 1; round <= COMPACTIONS; round += 1) {
    await load.round(round * REQUESTS_PER_COMPACTION);
    record(round, {
      "anonymous memory, MB": residentBytes(pid, "RssAnon") / 1e6,
      "store, MB": megabytesIn(join(dataDir, "member/snap")),
      "data directory, MB": megabytesIn(dataDir),
      descriptors: readdirSync(`/proc/${pid}/fd`).length,
    });
    if (round > WARM_UP && round % Math.floor(COMPACTIONS / RESTARTS) === 0) await sampleRestart(cluster, round);
    if (round % (COMPACTIONS / 10) === 0) console.log(`${load.requests} requests, ${round} compactions`);
  }
  await load.verify();
}

const member = new ProcessCluster({ kind, flags: FLAGS, portBase: await freePorts(2) });
try {
  await soak(member);
} catch (error) {
  console.error(`the end of the member's log:\n${member.first.process?.output().slice(-4000)}`);
  throw error;
} finally {
  await member.close();
}
const counts = { ok: 0, FAILED: 0, "not judged": 0 };
for (const [name, thirds] of samples) {
  const means = thirds.map((values) => values.reduce((sum, value) => sum + value, 0) / values.length);
  const [, middle = 0, last = 0] = means;
  const judged = last > 0 && last <= GROWTH_MAX * middle ? "ok" : "FAILED";
  const verdict = options.short && FULL_ONLY.test(name) ? "not judged" : judged;
  counts[verdict] += 1;
  console.log(`${name.padEnd(22)}${means.map((mean) => mean.toFixed(2).padStart(9)).join("")}  ${verdict}`);
}
console.log(`${counts.ok} passed, ${counts.FAILED} failed`);
process.exitCode = counts.FAILED === 0 ? 0 : 1;
