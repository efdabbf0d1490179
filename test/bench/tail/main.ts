/**
 * `npm run bench -- tail [--against ETCD] [--only filled,backup] [--keys 300000]`: the latency of a
 * light load on three members, while they do what every cluster does from time to time.
 */
import { parseArgs } from "node:util";
import { freePorts } from "../../support/free-ports.ts";
import type { Member } from "../../support/process-cluster.ts";
import { etcdKind, holdfastKind, type ServerKind } from "../../support/server-process.ts";
import { sleep } from "../../support/waiting.ts";
import { Connection } from "../grpc-client.ts";
import { fillKeys } from "../large/requests.ts";
import { Target } from "../run/targets.ts";
import { recordFigure } from "../series/figures.ts";
import { AFTERMATH_MS, PHASES, type Phase, VALUE_BYTES } from "./phases.ts";
import { type Latencies, Probe } from "./probe.ts";

const { values: options } = parseArgs({
  options: {
    server: { type: "string", default: "" },
    help: { type: "boolean" },
    against: { type: "string" },
    only: { type: "string", default: Object.keys(PHASES).join() },
    keys: { type: "string", default: "300000" },
  },
});
const keys = Number(options.keys);
const names = options.only.split(",");
if (options.help || !Number.isInteger(keys) || keys < 3 || names.some((name) => !(name in PHASES))) {
  console.error(`Options of this benchmark:
  --against ETCD  also measure this program
  --keys N        at least 3 (300000)
  --only A,B      some of ${Object.keys(PHASES).join(", ")}`);
  process.exit(options.help ? 0 : 2);
}
const phases = Object.entries(PHASES).flatMap(([name, phase]) => (names.includes(name) ? [phase] : []));

function percentile(values: readonly number[], share: number): number {
  return values.toSorted((a, b) => a - b)[Math.ceil(share * values.length) - 1] as number;
}

function record(phase: Phase, column: string, { putMs, eventMs, failed }: Latencies): void {
  const row = phase.title;
  recordFigure({ table: "Slowest put, ms", row, column, value: percentile(putMs, 1) });
  recordFigure({ table: "Put p99, ms", row, column, value: percentile(putMs, 0.99) });
  recordFigure({ table: "Failed puts", row, column, value: failed });
  if (phase !== PHASES.lists) return;
  for (const p of [50, 99])
    recordFigure({ table: "Watch event beside large reads, ms", row: `p${p}`, column, value: percentile(eventMs, p / 100) });
}

/** A third of the keys is written twice, which gives the compaction something to remove. */
async function fill(url: string): Promise<void> {
  using connection = new Connection(url);
  await fillKeys(connection, keys, VALUE_BYTES);
  await fillKeys(connection, keys, VALUE_BYTES, Math.floor(keys / 3));
}

async function measure(kind: ServerKind): Promise<void> {
  using probe = new Probe();
  await using cluster = new Target(kind, 3, await freePorts(6));
  await cluster.startAll();
  await fill((await cluster.leader()).spec.clientUrl);
  for (const phase of phases) {
    const leader = await cluster.leader();
    const [follower, other] = cluster.list.filter((member) => member !== leader) as [Member, Member];
    using connection = new Connection(leader.spec.clientUrl);
    console.log(`${new Date().toISOString()} ${kind.name}, led by ${leader.name}: ${phase.title}`);
    let seconds = 0;
    const latencies = await probe.during((phase.stopsLeader ? other : leader).spec.clientUrl, async () => {
      const startMs = performance.now();
      await phase.run({ cluster, leader, follower, connection, keys });
      seconds = (performance.now() - startMs) / 1000;
      await sleep(AFTERMATH_MS);
    });
    record(phase, kind.name, latencies);
    // Slowing the work down would lower the latency too.
    recordFigure({ table: "Duration, s", row: phase.title, column: kind.name, value: seconds });
  }
}

await measure(holdfastKind(options.server));
if (options.against !== undefined) await measure(etcdKind(options.against));
