/**
 * `npm run suite -- histories`: ages etcd clusters by seed and checks their takeover. The last line
 * is `N passed, N failed`.
 */
import { parseArgs } from "node:util";
import { ETCD_BINARIES, ETCD_VERSIONS_MISSING } from "../../support/etcd-versions.ts";
import { SEED_OPTIONS, Seeds } from "../../support/seeds.ts";
import { holdfastKind } from "../../support/server-process.ts";
import { PORTS } from "./cluster.ts";
import { runHistory } from "./history.ts";
import { Programs } from "./programs.ts";

const USAGE = `npm run suite -- histories [options]
  --seed N        the first seed (default 1)
  --count N       how many seeds (default 12)
  --fresh         begin at a random seed
  --budget N      after --count, continue with further seeds until N seconds have passed
  --jobs N        how many histories run concurrently (default 2)
  --port-base N   the first port; each job takes ${PORTS} (default 26400)
  --server PATH   another build of the server's command`;

const text = (value: string) => ({ type: "string", default: value }) as const;
const { values } = parseArgs({
  options: { ...SEED_OPTIONS, count: text("12"), jobs: text("2"), "port-base": text("26400"), server: text(""), help: { type: "boolean" } },
});
if (values.help === true || ETCD_BINARIES === undefined) {
  console.log(values.help === true ? USAGE : ETCD_VERSIONS_MISSING);
  process.exit(values.help === true ? 0 : 2);
}

const programs = new Programs(ETCD_BINARIES);
if (!programs.has("3.4")) console.log(`there is no ${programs.server("3.4")}: histories begin with etcd 3.5 instead`);
const seeds = new Seeds(values, Number(values.count));
const counts = { passed: 0, failed: 0, unfinished: 0 };

function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause === undefined ? error.message : `${error.message}\ncause: ${describe(error.cause)}`;
}

async function work(job: number): Promise<void> {
  const portBase = Number(values["port-base"]) + job * PORTS;
  for (const seed of seeds) {
    const beganMs = performance.now();
    const { verdict, steps, error, directory } = await runHistory({ seed, programs, holdfast: holdfastKind(values.server), portBase });
    counts[verdict] += 1;
    console.log(`${verdict} ${seed} (${Math.round((performance.now() - beganMs) / 1000)} s): ${steps.join("; ")}`);
    if (verdict !== "passed") console.log(`${describe(error)}\ndata and logs: ${directory}`);
  }
}

await Promise.all(Array.from({ length: Number(values.jobs) }, (_, job) => work(job)));
console.log(seeds.describe());
if (counts.unfinished > 0) console.log(`${counts.unfinished} unfinished, because etcd failed before the takeover`);
console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.unfinished} skipped`);
process.exit(counts.failed > 0 || counts.passed === 0 ? 1 : 0);
