/**
 * What the core thread of a member pays for a call, with and without threads that serve clients: it
 * is what bounds a member on a machine with enough processors.
 */
import { threadMs } from "../../support/server-process.ts";
import type { BenchOptions } from "./options.ts";
import type { Report } from "./report.ts";
import { median } from "./samples.ts";
import { Loader, Target } from "./targets.ts";

const THREADS = [0, 1];
const PROTOCOLS = ["grpc", "json"] as const;

export async function clientThreads(options: BenchOptions, report: Report): Promise<void> {
  const [kind] = options.kinds;
  if (kind === undefined) return;
  const loader = new Loader();
  const targets = THREADS.map((threads, n) => new Target(kind, 1, options.portBase + 8 * n, ["--threads", String(threads)]));
  try {
    for (const target of targets) {
      await target.startAll();
      await loader.load(target.urls, 0, options.keys, options.valueBytes);
    }
    const table = report.table("threads that serve clients", ["", "ops/s", "CPU us/op", "core us/op", "core's bound /s"]);
    for (const [protocol, operation] of PROTOCOLS.flatMap((protocol) => options.operations.map((name) => [protocol, name] as const))) {
      for (const callers of options.callers) {
        const rounds = targets.map((): { perSecond: number; all: number; core: number }[] => []);
        // The first is for the compiler.
        for (let round = 0; round <= options.rounds; round += 1) {
          for (const [n, target] of targets.entries()) {
            const pid = target.first.process?.pid ?? 0;
            const all: number[] = [];
            const { keys, valueBytes, seconds } = options;
            const times = { warmUpMs: seconds * 250, durationMs: seconds * 1000 };
            const { load, processorMs } = await loader.run(
              { protocol, operation, urls: target.urls, callers, keys, valueBytes, ...times },
              () => {
                all.push(target.processorMs());
                return threadMs(pid, pid);
              },
            );
            if (round === 0) continue;
            const each = (ms: number): number => (ms * 1000) / Math.max(1, load.operations);
            const [before = 0, after = 0] = all;
            rounds[n]?.push({ perSecond: (load.operations * 1000) / load.elapsedMs, all: each(after - before), core: each(processorMs) });
          }
        }
        for (const [n, threads] of THREADS.entries()) {
          const of = (name: "perSecond" | "all" | "core"): number => median((rounds[n] ?? []).map((round) => round[name]));
          table.row([
            `${protocol} ${operation} x${callers}, ${threads} threads`,
            Math.round(of("perSecond")),
            of("all"),
            of("core"),
            Math.round(1e6 / of("core")),
          ]);
        }
      }
    }
  } finally {
    loader.close();
    for (const target of targets) await target.close();
  }
}
