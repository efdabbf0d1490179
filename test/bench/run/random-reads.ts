/**
 * Linearizable reads of uniformly random keys by etcd's Go client, from a store of small values that
 * fits into holdfast's caches. etcd's `benchmark` tool can only read one key.
 */
import { randomBytes } from "node:crypto";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, op } from "../../../src/client/index.ts";
import { goProgram, runGo } from "../../suites/foreign/go-program.ts";
import { inFlight } from "../in-flight.ts";
import { calm } from "./calm.ts";
import { keyOf } from "./operations.ts";
import type { BenchOptions } from "./options.ts";
import { type Measurement, recordRatios } from "./ratios.ts";
import type { Report } from "./report.ts";
import { Target } from "./targets.ts";

const KEYS = 10_000;
const VALUE_BYTES = 256;
const KEYS_PER_TXN = 100;
const WARM_UP_SECONDS = 5;

export async function randomReads(options: BenchOptions, report: Report): Promise<void> {
  const found = goProgram({ download: true });
  if ("missing" in found) throw new Error(`cannot build the Go client: ${found.missing}`);
  for (const size of options.sizes) {
    const title = `Random reads, ${size} member${size === 1 ? "" : "s"}`;
    const table = report.table(title, ["", "/s", "p99 ms", "CPU us"]);
    const targets = options.kinds.map((kind, n) => new Target(kind, size, options.portBase + 8 * n));
    try {
      for (const target of targets) {
        await startFilled(target);
        await read(found.program, target, Math.max(...options.callers), WARM_UP_SECONDS);
      }
      for (const callers of options.callers.flatMap((count) => Array<number>(options.rounds).fill(count))) {
        const row = `get x${callers}`;
        const round: Measurement[] = [];
        for (const target of targets) {
          const one = await read(found.program, target, callers, options.seconds);
          table.row([`${row} ${target.kind.name}`, one.perSecond, one.p99Ms, one.microsEach]);
          round.push(one);
        }
        const [ours, theirs] = round;
        if (ours !== undefined && theirs !== undefined) recordRatios(title, row, ours, theirs);
      }
    } finally {
      for (const target of targets) await target.close();
    }
  }
}

async function startFilled(target: Target): Promise<void> {
  await target.startAll();
  await using client = createClient({ endpoints: target.urls, transport: grpc() });
  const put = (index: number) => op.put(Buffer.from(keyOf(index)).toString(), randomBytes(VALUE_BYTES / 2).toString("hex"));
  await inFlight(KEYS / KEYS_PER_TXN, 4, async (n) => {
    await client
      .txn()
      .do(...Array.from({ length: KEYS_PER_TXN }, (_, at) => put(n * KEYS_PER_TXN + at)))
      .commit({ timeoutMs: 60_000 });
  });
  await Promise.all(target.list.map(({ process }) => calm(process?.pid ?? 0)));
}

async function read(program: string, target: Target, clients: number, seconds: number): Promise<Measurement> {
  const endpoints = target.urls.map((url) => new URL(url).host).join(",");
  const flags = {
    op: "random-range",
    keys: KEYS,
    clients,
    conns: Math.ceil(clients / 10),
    warm: 0,
    seconds: Math.ceil(seconds),
    endpoints,
  };
  const beforeMs = target.processorMs();
  const { lines } = await runGo(program, ["bench", ...Object.entries(flags).map(([name, value]) => `-${name}=${value}`)]).ended;
  const cpuMs = target.processorMs() - beforeMs;
  const [, perSecond, p99Ms] = (/: (\d+)\/s .* p99 ([\d.]+)ms failed 0$/.exec(lines.at(-1) ?? "") ?? []).map(Number);
  if (!perSecond || p99Ms === undefined) throw new Error(`reads from ${target.kind.name} failed: ${lines.join("; ")}`);
  return { perSecond, p99Ms, microsEach: (1000 * cpuMs) / (perSecond * flags.seconds) };
}
