/**
 * `npm run bench -- embedded --against /path/to/etcd`: what a program gets that has its member
 * inside, next to what a Go program gets from a real etcd over gRPC. Both write durably to the same
 * disk, in turns, and are measured after as much time under the same load, since JavaScript is
 * compiled while it runs; ratios are of medians. `--directory` chooses the disk: one in memory
 * leaves the waiting for disks out.
 *
 * `--deno-kv DIR` runs the comparison with Deno KV instead. DIR is a project with `@deno/kv`. With
 * `--collections`, it compares a collection with indexes kept by hand on Deno KV.
 */
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { Worker } from "node:worker_threads";
import type { EtcdClient } from "../../../src/client/index.ts";
import { goProgram, runGo } from "../../suites/foreign/go-program.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { etcdKind, processorMs, threadMs } from "../../support/server-process.ts";
import { inFlight } from "../in-flight.ts";
import { recordFigure } from "../series/figures.ts";
import { compareCollections } from "./collections.ts";
import { compareWithDenoKv } from "./deno-kv.ts";

const { values: options } = parseArgs({
  options: {
    module: { type: "string" },
    against: { type: "string" },
    "deno-kv": { type: "string" },
    collections: { type: "boolean" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string" },
    port: { type: "string", default: "23300" },
    directory: { type: "string", default: tmpdir() },
    callers: { type: "string", default: "500" },
    numbers: { type: "string", default: "10" },
  },
});
const rounds = Number(options.rounds);
const denoKv = options["deno-kv"];
if (options.collections && denoKv === undefined) throw new Error("--collections needs --deno-kv DIR, a project with @deno/kv");
const seconds = options.seconds ?? (denoKv === undefined ? "3" : "1");
const durationMs = Number(seconds) * 1000;
const callers = Number(options.callers);
const numbersEach = Number(options.numbers);
const VALUE = "v".repeat(256);
const IN_FLIGHT = 256;
const KEYS = 10_000;
const READ_KEYS = 10_000;
const READS = 50_000;

type Package = typeof import("../../../src/index.ts");
type Concurrency = typeof import("../../../src/client/concurrency/index.ts");
const dist = options.module ?? "";
const { startEtcd, op } = (await import(pathToFileURL(join(dist, "index.js")).href)) as Package;
const { openSession } = (await import(pathToFileURL(join(dist, "client/concurrency/index.js")).href)) as Concurrency;

const rows = new Map<string, number[]>();
function note(what: string, unit: string, figure: number): void {
  rows.set(what, [...(rows.get(what) ?? []), figure]);
  recordFigure({ table: "Embedded member", row: unit === "" ? what : `${what}, ${unit}`, column: "Result", value: figure });
  console.log(`${what}: ${figure.toFixed(figure < 100 ? 1 : 0)} ${unit}`);
}
function median(what: string): number | undefined {
  const figures = rows.get(what) ?? [];
  return [...figures].sort((a, b) => a - b)[Math.floor(figures.length / 2)];
}

/**
 * Processor time per piece of work in microseconds: it does not depend on what else the machine
 * does. Of a Go client, nothing is counted.
 */
function notePrice(what: string, spentMs: number, pieces: number): void {
  note(`processor time: ${what}`, "us", (spentMs * 1000) / pieces);
}
function ownMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** By the numbers of our threads. Linux only. */
function threadsMs(): ReadonlyMap<string, number> {
  const threads = process.platform === "linux" ? readdirSync("/proc/self/task") : [];
  return new Map(threads.map((thread) => [thread, threadMs(process.pid, Number(thread))]));
}

/** Where the member runs, and where its data is. */
type Place = "embedded" | "embedded, in memory" | "in a thread, in memory";

async function withMember(work: (client: EtcdClient, place: Place) => Promise<void>, place: Place = "embedded"): Promise<void> {
  const directory = mkdtempSync(join(options.directory, "holdfast-bench-"));
  const began = performance.now();
  const server = await startEtcd({
    dataDir: directory,
    inMemory: place !== "embedded",
    thread: place === "in a thread, in memory",
    listenClientUrls: [],
    listenPeerUrls: [],
  });
  try {
    await server.ready;
    await server.client.put("first", "put");
    if (place === "embedded") note("start to first put, embedded, empty directory", "ms", performance.now() - began);
    await work(server.client, place);
  } finally {
    await server.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

async function puts(client: EtcdClient, place: Place): Promise<void> {
  let done = 0;
  let endMs = performance.now() + durationMs;
  const load = (): Promise<unknown> =>
    Promise.all(
      Array.from({ length: IN_FLIGHT }, async (_, i) => {
        for (let n = 0; performance.now() < endMs; n += 1) {
          await client.put(`bench/${(i + n * IN_FLIGHT) % KEYS}`, VALUE);
          done += 1;
        }
      }),
    );
  await load();
  done = 0;
  const began = performance.now();
  const beforeMs = ownMs();
  const threadsBefore = threadsMs();
  endMs = began + durationMs;
  await load();
  note(`puts, ${place}, ${IN_FLIGHT} in flight`, "/s", (done * 1000) / (performance.now() - began));
  notePrice(`a put, ${place}, all of it`, ownMs() - beforeMs, done);
  // It bounds the puts where every thread has a processor.
  const spent = [...threadsMs()].map(([thread, ms]) => ms - (threadsBefore.get(thread) ?? 0));
  if (spent.length > 0) notePrice(`a put, ${place}, the busiest thread`, Math.max(...spent), done);
}

async function gets(client: EtcdClient, place: Place): Promise<void> {
  const keys = Array.from({ length: READ_KEYS }, (_, n) => `bench/read/${n}`);
  await inFlight(READ_KEYS, IN_FLIGHT, async (n) => void (await client.put(keys[n] as string, VALUE)));
  await latencies(`linearizable get, ${place}`, () => client.get(keys[Math.floor(Math.random() * READ_KEYS)] as string));
}

/** One after the other. */
async function latencies(what: string, call: () => Promise<unknown>): Promise<void> {
  for (let i = 0; i < READS / 5; i += 1) await call();
  const took = new Float64Array(READS);
  for (let i = 0; i < READS; i += 1) {
    const began = performance.now();
    await call();
    took[i] = (performance.now() - began) * 1000;
  }
  took.sort();
  note(`${what}, p50`, "us", took[READS / 2] as number);
  note(`${what}, p99`, "us", took[Math.floor(READS * 0.99)] as number);
}

/** What a call to a thread that sleeps cannot do without: waking it, and being woken. */
async function wakeUps(): Promise<void> {
  const program = "const { parentPort } = require('node:worker_threads'); parentPort.on('message', () => parentPort.postMessage(0));";
  const worker = new Worker(program, { eval: true });
  let answered: (value: unknown) => void = () => undefined;
  worker.on("message", (message) => answered(message));
  const call = (): Promise<unknown> =>
    new Promise((resolve) => {
      answered = resolve;
      worker.postMessage(0);
    });
  await latencies("an empty message to a thread and back", call);
  await worker.terminate();
}

/**
 * Every caller draws numbers under the lock: read, write, unlock.
 * @param sessions 1: callers share one, and write and unlock at once, as a program inside of one
 * process does; else each has its own, as in Go
 */
async function sequence(client: EtcdClient, sessions: number): Promise<void> {
  const key = `sequence/${sessions}`;
  await client.put(key, "0");
  const all = await Promise.all(Array.from({ length: sessions }, () => openSession(client, { ttlSeconds: 60 })));
  const began = performance.now();
  const beforeMs = ownMs();
  await Promise.all(
    Array.from({ length: callers }, async (_, i) => {
      const mutex = all[i % sessions]?.mutex(`lock/${sessions}`);
      for (let n = 0; n < numbersEach; n += 1) {
        const held = await mutex?.lock();
        const number = Number((await client.get(key))?.value) + 1;
        if (sessions === 1) await held?.finish(op.put(key, String(number)));
        else {
          await client.put(key, String(number));
          await held?.unlock();
        }
      }
    }),
  );
  const tookMs = performance.now() - began;
  const drawn = Number((await client.get(key))?.value);
  if (drawn !== callers * numbersEach) throw new Error(`${drawn} numbers instead of ${callers * numbersEach}`);
  const how = sessions === 1 ? "one session" : "a session per caller";
  note(`${drawn} numbers by Mutex, embedded, ${how}`, "ms", tookMs);
  notePrice(`a number by Mutex, embedded, ${how}, all of it`, ownMs() - beforeMs, drawn);
  await Promise.all(all.map((session) => session.close()));
}

/**
 * A cluster of members in threads of a program that does nothing else for ten seconds: whether the
 * others hear of the leader in time.
 */
async function standStill(): Promise<void> {
  const directory = mkdtempSync(join(options.directory, "holdfast-bench-"));
  const urls = [1, 2, 3].map((i) => `http://127.0.0.1:${Number(options.port) + 10 + i}`);
  const initialCluster = urls.map((url, i) => `m${i}=${url}`).join(",");
  const members = await Promise.all(
    urls.map((url, i) => {
      const dataDir = join(directory, `m${i}`);
      return startEtcd({ thread: true, name: `m${i}`, dataDir, initialCluster, listenPeerUrls: [url], listenClientUrls: [] });
    }),
  );
  try {
    await Promise.all(members.map(({ ready }) => ready));
    const counted = async (name: string): Promise<number> => {
      const texts = await Promise.all(members.map(({ metrics }) => metrics.text()));
      return texts.reduce((sum, text) => sum + Number(new RegExp(`^${name} (\\d+)$`, "m").exec(text)?.[1]), 0);
    };
    const names = {
      "changes of the leader": "etcd_server_leader_changes_seen_total",
      "late heartbeats": "etcd_server_heartbeat_send_failures_total",
    };
    const before = await Promise.all(Object.values(names).map(counted));
    for (const endMs = performance.now() + 10_000; performance.now() < endMs;);
    for (const [i, [what, name]] of Object.entries(names).entries())
      note(`${what} while the program blocks for 10 s, in a thread`, "", (await counted(name)) - (before[i] as number));
  } finally {
    await Promise.all(members.map((member) => member.close()));
    rmSync(directory, { recursive: true, force: true });
  }
}

/** What a Go program gets from a real etcd. */
async function withEtcd(binary: string, work: (endpoint: string, pid: number) => Promise<void>): Promise<void> {
  const portBase = Number(options.port);
  const directory = mkdtempSync(join(options.directory, "holdfast-bench-"));
  const cluster = new ProcessCluster({ kind: etcdKind(binary), portBase, directory, flags: ["--log-level", "error"] });
  try {
    await cluster.startAll();
    await work(`127.0.0.1:${portBase}`, cluster.first.process?.pid ?? 0);
  } finally {
    await cluster.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

function built(name: "go-client" | "go-node"): string {
  const found = goProgram({ download: true, name });
  if ("missing" in found) throw new Error(found.missing);
  return found.program;
}

async function goPuts(endpoint: string, pid: number): Promise<void> {
  const words = ["bench", "-op", "put", "-clients", "1000", "-conns", "100", "-warm", seconds, "-seconds", seconds, "-endpoints", endpoint];
  const beforeMs = processorMs(pid);
  const { lines } = await runGo(built("go-client"), words).ended;
  const perSecond = Number(/: (\d+)\/s/.exec(lines.join("\n"))?.[1]);
  note("puts, Go client, etcd, 1000 clients", "/s", perSecond);
  // It puts while it warms up, too.
  notePrice("a put, etcd, the server alone", processorMs(pid) - beforeMs, perSecond * 2 * Number(seconds));
}

async function goSequence(endpoint: string, pid: number): Promise<void> {
  const words = ["sequence", "-callers", options.callers, "-numbers", options.numbers, "-endpoints", endpoint];
  const beforeMs = processorMs(pid);
  const { lines } = await runGo(built("go-node"), words).ended;
  const [, drawn, ms] = /sequence (\d+) in (\d+) ms/.exec(lines.join("\n")) ?? [];
  if (Number(drawn) !== callers * numbersEach) throw new Error(`Go drew other numbers: ${lines.join("; ")}`);
  note(`${drawn} numbers by Mutex, Go client, etcd, a session per caller`, "ms", Number(ms));
  notePrice("a number by Mutex, etcd, the server alone", processorMs(pid) - beforeMs, Number(drawn));
}

if (denoKv !== undefined) {
  const compare = options.collections ? compareCollections : compareWithDenoKv;
  await compare({ dist, project: denoKv, directory: options.directory, rounds, durationMs });
  process.exit();
}

for (let round = 1; round <= rounds; round += 1) {
  console.log(`-- round ${round} of ${rounds}`);
  const { against } = options;
  await withMember(puts);
  if (against !== undefined) await withEtcd(against, goPuts);
  await withMember(gets);
  for (const place of ["embedded, in memory", "in a thread, in memory"] as const) {
    await withMember(puts, place);
    await withMember(gets, place);
  }
  await wakeUps();
  await standStill();
  await withMember((client) => sequence(client, callers));
  await withMember((client) => sequence(client, 1));
  if (against !== undefined) await withEtcd(against, goSequence);
}

const ratio = (what: string, ours: string, theirs: string, more: boolean): void => {
  const [a, b] = [median(ours), median(theirs)];
  if (a !== undefined && b !== undefined) console.log(`${what}: ${(more ? a / b : b / a).toFixed(2)} x`);
};
const total = callers * numbersEach;
console.log("");
const inMemory = `in memory, ${IN_FLIGHT} in flight`;
ratio("puts in a thread, to those in the program's own", `puts, in a thread, ${inMemory}`, `puts, embedded, ${inMemory}`, true);
ratio("puts, to the Go client on etcd", `puts, embedded, ${IN_FLIGHT} in flight`, "puts, Go client, etcd, 1000 clients", true);
const goName = `${total} numbers by Mutex, Go client, etcd, a session per caller`;
ratio("numbers by Mutex, a session per caller", `${total} numbers by Mutex, embedded, a session per caller`, goName, false);
ratio("numbers by Mutex, one session", `${total} numbers by Mutex, embedded, one session`, goName, false);
