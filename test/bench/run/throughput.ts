/**
 * Callers against clusters: the servers of all kinds run at the same time and are asked in turns,
 * so that what the machine does hits all alike.
 */

import { recordFigure } from "../series/figures.ts";
import type { BenchOptions } from "./options.ts";
import type { ProtocolName } from "./protocols.ts";
import type { Report } from "./report.ts";
import { type LoadResult, median } from "./samples.ts";
import { Loader, Target } from "./targets.ts";

interface Round {
  readonly load: LoadResult;
  readonly processorMs: number;
}

interface Summary {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly microsEach: number;
  readonly failures: number;
}

const HEAD = ["", "ops/s", "p50 ms", "p99 ms", "CPU us/op", "RSS MB", "failed", "ops ratio", "p99 ratio", "CPU ratio"];

export async function networkSuite(protocol: ProtocolName, options: BenchOptions, report: Report): Promise<void> {
  for (const size of options.sizes) {
    const loader = new Loader();
    const targets = options.kinds.map((kind, n) => new Target(kind, size, options.portBase + 8 * n, [], options.secure));
    try {
      for (const target of targets) await target.startAll();
      for (const target of targets) await fill(loader, target, options);
      for (const target of targets) await warmUp(loader, target, protocol, options);
      const title = `${protocol}${options.secure ? " over TLS" : ""}, ${size} member${size === 1 ? "" : "s"}`;
      const table = report.table(title, HEAD);
      const loads = options.operations.flatMap((operation) => options.callers.map((callers) => ({ operation, callers })));
      const rounds = loads.map(() => targets.map((): Round[] => []));
      // All loads in each round: lines are compared with each other, too.
      for (let round = 0; round < options.rounds; round += 1) {
        for (const [at, load] of loads.entries()) {
          for (const [n, target] of targets.entries()) {
            const job = { protocol, ...load, urls: target.urls, credentials: target.credentials, ...shape(options) };
            const result = await loader.run(job, () => target.processorMs());
            rounds[at]?.[n]?.push(result);
            const place = { table: "Requests per second", row: `${title}: ${load.operation} x${load.callers}`, column: target.kind.name };
            recordFigure({ ...place, value: summarize([result]).perSecond });
          }
        }
      }
      const memory = targets.map((target) => target.residentBytes() / 1e6);
      for (const [at, { operation, callers }] of loads.entries()) {
        const [ours, theirs] = (rounds[at] ?? []).map(summarize);
        if (ours === undefined) continue;
        row(table, `${operation} x${callers} holdfast`, ours, memory[0], theirs);
        if (theirs !== undefined) row(table, `${operation} x${callers} etcd`, theirs, memory[1], undefined);
      }
    } finally {
      loader.close();
      for (const target of targets) await target.close();
    }
  }
}

function shape(options: BenchOptions): { keys: number; valueBytes: number; warmUpMs: number; durationMs: number } {
  return { keys: options.keys, valueBytes: options.valueBytes, warmUpMs: options.seconds * 250, durationMs: options.seconds * 1000 };
}

/** Writes every key once. */
async function fill(loader: Loader, target: Target, options: BenchOptions): Promise<void> {
  await loader.load(target.urls, 0, options.keys, options.valueBytes, target.credentials);
}

/** So that no measurement pays for compiling what a server runs. */
async function warmUp(loader: Loader, target: Target, protocol: ProtocolName, options: BenchOptions): Promise<void> {
  for (const operation of options.operations) {
    const job = { protocol, operation, urls: target.urls, credentials: target.credentials, callers: 64, ...shape(options) };
    await loader.run({ ...job, warmUpMs: 1000, durationMs: 100 }, () => 0);
  }
}

function summarize(rounds: readonly Round[]): Summary {
  return {
    perSecond: median(rounds.map(({ load }) => (load.operations * 1000) / load.elapsedMs)),
    p50Ms: median(rounds.map(({ load }) => load.p50Ms)),
    p99Ms: median(rounds.map(({ load }) => load.p99Ms)),
    microsEach: median(rounds.map(({ load, processorMs }) => (processorMs * 1000) / Math.max(1, load.operations))),
    failures: rounds.reduce((total, { load }) => total + load.failures, 0),
  };
}

function row(
  table: ReturnType<Report["table"]>,
  name: string,
  one: Summary,
  memoryMb: number | undefined,
  other: Summary | undefined,
): void {
  table.row([
    name,
    Math.round(one.perSecond),
    one.p50Ms,
    one.p99Ms,
    one.microsEach,
    memoryMb === undefined ? undefined : Math.round(memoryMb),
    one.failures,
    ...(other === undefined ? [] : [one.perSecond / other.perSecond, one.p99Ms / other.p99Ms, one.microsEach / other.microsEach]),
  ]);
}
