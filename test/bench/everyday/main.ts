/**
 * `npm run bench -- everyday [--against ETCD] [--mib 128] [--minutes 11]`: the memory of a small
 * cluster. Three members with mutual TLS hold 2,000 values of 4 KB and take 50 writes a second,
 * with a retention of five minutes. `--mib` shows the members a machine of that size.
 */
import { parseArgs } from "node:util";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { freePorts } from "../../support/free-ports.ts";
import { etcdKind, holdfastKind, residentBytes, type ServerKind } from "../../support/server-process.ts";
import { onSmallMachine } from "../../support/small-machine.ts";
import { sleep } from "../../support/waiting.ts";
import { inFlight } from "../in-flight.ts";
import { noise } from "../large/requests.ts";
import { Target } from "../run/targets.ts";
import { recordFigure } from "../series/figures.ts";

const KEYS = 2000;
const VALUE_BYTES = 4096;
const WRITES_PER_SECOND = 50;
const FILL_CLIENTS = 64;

const { values: options } = parseArgs({
  options: {
    server: { type: "string", default: "" },
    against: { type: "string" },
    mib: { type: "string" },
    minutes: { type: "string", default: "11" },
  },
});

async function measure(kind: ServerKind, portBase: number): Promise<void> {
  const sized = options.mib === undefined ? kind : onSmallMachine(kind, Number(options.mib));
  await using cluster = new Target(sized, 3, portBase, ["--auto-compaction-retention", "5m"], true);
  await cluster.startAll();
  await using client = createClient({ endpoints: cluster.urls, transport: grpc(), tls: cluster.credentials });
  const raw = client.raw();
  let failed = 0;
  const write = async (n: number): Promise<void> => {
    await raw.put(`/everyday/${n % KEYS}`, noise(VALUE_BYTES)).catch(() => failed++);
  };
  await inFlight(KEYS, FILL_CLIENTS, write);
  const startCpuMs = cluster.processorMs();
  const megabytes: number[] = [];
  for (let second = 0; second < Number(options.minutes) * 60; second++) {
    const writes = Array.from({ length: WRITES_PER_SECOND }, (_, n) =>
      sleep((n * 1000) / WRITES_PER_SECOND).then(() => write(second * WRITES_PER_SECOND + n)),
    );
    await Promise.all([sleep(1000), ...writes]);
    megabytes.push(...cluster.list.map(({ process }) => residentBytes(process?.pid ?? 0, "RssAnon") / 1e6));
  }
  const mean = megabytes.reduce((a, b) => a + b) / megabytes.length;
  const figures = {
    "mean anonymous memory per member, MB": mean,
    "peak anonymous memory of a member, MB": Math.max(...megabytes),
    "CPU time, s": (cluster.processorMs() - startCpuMs) / 1000,
    "failed writes": failed,
  };
  for (const [row, value] of Object.entries(figures)) recordFigure({ table: "Small cluster", row, column: kind.name, value });
}

const kinds = [holdfastKind(options.server), ...(options.against === undefined ? [] : [etcdKind(options.against)])];
const portBase = await freePorts(6 * kinds.length);
// The load is light, so both clusters run concurrently.
await Promise.all(kinds.map((kind, at) => measure(kind, portBase + 6 * at)));
