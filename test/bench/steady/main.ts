/**
 * `npm run bench -- steady`: three members with mutual TLS under the load that most clusters have.
 * etcd's Go client sends guarded updates of 2 KB, gets and lists to all members at random times, and
 * watches the keys. Each round starts a new cluster, so it includes the time in which code is cold.
 */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, statSync } from "node:fs";
import { goProgram, runGo } from "../../suites/foreign/go-program.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { residentBytes, type ServerKind } from "../../support/server-process.ts";
import { recordFigure } from "../series/figures.ts";
import { readOptions } from "./options.ts";
import { tracePut } from "./trace.ts";

const options = readOptions();
const MEMBERS = 3;
const PERCENTILES = {
  write: { median: 0.5, p99: 0.99, "p99.9": 0.999, slowest: 1 },
  "watch event": { median: 0.5 },
  get: { median: 0.5 },
  list: { median: 0.5 },
};

/** etcd does not fsync through the C library, so only the kernel can delay both programs. */
function withSlowFsync(kind: ServerKind): ServerKind {
  const inject = `--inject=fsync,fdatasync:delay_enter=${options.fsyncMs}ms`;
  const tracer = ["strace", "-D", "-f", "--seccomp-bpf", "--trace=fsync,fdatasync", "--signal=none", inject, "-o", "/dev/null"] as const;
  return options.fsyncMs === 0 ? kind : { ...kind, command: [...tracer, ...kind.command] };
}

async function newCluster(kind: ServerKind): Promise<ProcessCluster> {
  const settings = { size: MEMBERS, secure: true, proxies: options.linkMs > 0, flags: ["--log-level", "warn"] };
  return new ProcessCluster({ ...settings, kind: withSlowFsync(kind), portBase: await freePorts(9) });
}

/** Of the whole device. The kernel charges a process for a whole folio, even if it writes one block. */
function writtenBytes(directory: string): number {
  const { dev } = statSync(directory);
  const file = `/sys/dev/block/${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >> 12) & 0xfff00)}/stat`;
  execFileSync("sync");
  return existsSync(file) ? 512 * Number(readFileSync(file, "latin1").trim().split(/\s+/)[6]) : Number.NaN;
}

async function measure(program: string, kind: ServerKind, rate: number): Promise<Record<string, number>> {
  await using cluster = await newCluster(kind);
  await cluster.startAll();
  const endpoints = cluster.urls.map((url) => new URL(url).host).join();
  const flags = { endpoints, tls: cluster.directory, rate, seconds: options.seconds, compact: options.compacts };
  const load = runGo(program, ["steady", ...Object.entries(flags).map(([name, value]) => `-${name}=${value}`)]);
  await load.line("filled");
  if (options.linkMs > 0)
    for (const [at, member] of cluster.list.entries())
      cluster.partition([member], cluster.list.slice(at + 1), { kind: "open", delayMs: options.linkMs });

  const before = { written: writtenBytes(cluster.directory), cpuMs: cluster.processorMs() };
  load.send("start");
  const { code, lines } = await load.ended;
  if (code !== 0) throw new Error(`the load on ${kind.name} has failed`);
  const millis = JSON.parse(lines.at(-1) ?? "") as Record<string, number[]>;
  const writes = millis.write?.length ?? 0;
  const figures: Record<string, number> = {};
  for (const [call, shares] of Object.entries(PERCENTILES))
    for (const [name, share] of Object.entries(shares))
      figures[`${call}, ${name}, ms`] = millis[call]?.[Math.ceil(share * millis[call].length) - 1] ?? Number.NaN;
  const anonymousBytes = cluster.list.reduce((sum, { process }) => sum + residentBytes(process?.pid ?? 0, "RssAnon"), 0);
  return {
    ...figures,
    "CPU time of all members per write, ms": (cluster.processorMs() - before.cpuMs) / writes,
    "anonymous memory of a member, MB": anonymousBytes / MEMBERS / 1e6,
    "a member's disk writes per write, KB": (writtenBytes(cluster.directory) - before.written) / MEMBERS / writes / 1e3,
  };
}

async function measureAll(): Promise<void> {
  const found = goProgram({ download: true });
  if ("missing" in found) throw new Error(`cannot build the Go client: ${found.missing}`);
  for (const rate of options.rates)
    for (let round = 0; round < options.rounds; round++)
      for (const kind of round % 2 === 0 ? options.kinds : options.kinds.toReversed()) {
        const figures = Object.entries(await measure(found.program, kind, rate));
        console.log(kind.name.padEnd(10), ...figures.map(([, value]) => value.toPrecision(3).padStart(7)));
        for (const [row, value] of figures) recordFigure({ table: `${rate} writes a second`, row, column: kind.name, value });
      }
}

async function traceAll(): Promise<void> {
  for (const kind of options.kinds) {
    await using cluster = await newCluster(kind);
    await cluster.startAll();
    await tracePut(cluster);
  }
}

await (options.traces ? traceAll() : measureAll());
