/** `npm run bench -- load`: see options.ts for what can be chosen. Ends by itself. */

import { etcdBenchmark } from "./etcd-benchmark.ts";
import { type BenchOptions, readOptions, type Suite, USAGE, UsageError } from "./options.ts";
import { randomReads } from "./random-reads.ts";
import { Report } from "./report.ts";
import { scaleKeys, scaleLeases, scaleWatch } from "./scale.ts";
import { clientThreads } from "./threads.ts";
import { networkSuite } from "./throughput.ts";

const RUNNERS: Record<Suite, (options: BenchOptions, report: Report) => Promise<void>> = {
  json: (options, report) => networkSuite("json", options, report),
  grpc: (options, report) => networkSuite("grpc", options, report),
  threads: clientThreads,
  "etcd-benchmark": etcdBenchmark,
  "random-reads": randomReads,
  "scale-keys": scaleKeys,
  "scale-watch": scaleWatch,
  "scale-leases": scaleLeases,
};

async function main(): Promise<void> {
  if (process.argv.includes("--help")) {
    console.log(USAGE);
    return;
  }
  const options = readOptions(process.argv.slice(2));
  const report = new Report();
  for (const suite of options.suites) await RUNNERS[suite](options, report);
  report.write(options.json);
}

try {
  await main();
} catch (error) {
  if (!(error instanceof UsageError)) throw error;
  console.error(`bench: ${error.message}\n${USAGE}`);
  process.exitCode = 2;
}
