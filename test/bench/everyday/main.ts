/**
 * `npm run bench -- everyday [--against ETCD] [--mib 128]`: the memory of a small cluster. Three
 * members with mutual TLS hold 2,000 values of 4 KB and take 50 writes a second, before and after a
 * burst of 30,000 writes. `--mib` shows the members a machine of that size.
 */
import { parseArgs } from "node:util";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { freePorts } from "../../support/free-ports.ts";
import { etcdKind, holdfastKind, peakAnonymousBytes, residentBytes, type ServerKind } from "../../support/server-process.ts";
import { onSmallMachine } from "../../support/small-machine.ts";
import { sleep } from "../../support/waiting.ts";
import { noise } from "../large/requests.ts";
import { inFlight } from "../run/calls.ts";
import { type Cell, Report } from "../run/report.ts";
import { Target } from "../run/targets.ts";

const KEYS = 2000;
const VALUE_BYTES = 4096;
const WRITES_PER_SECOND = 50;
const STEADY_SECONDS = 30;
const BURST_WRITES = 30_000;
const BURST_CLIENTS = 64;

const { values: options } = parseArgs({
  options: { server: { type: "string", default: "" }, against: { type: "string" }, mib: { type: "string" } },
});

async function measure(kind: ServerKind): Promise<Cell[]> {
  await using cluster = new Target(
    options.mib === undefined ? kind : onSmallMachine(kind, Number(options.mib)),
    3,
    await freePorts(6),
    [],
    true,
  );
  await cluster.startAll();
  await using client = createClient({ endpoints: cluster.urls, transport: grpc(), tls: cluster.credentials });
  const raw = client.raw();
  let failed = 0;
  const write = async (n: number): Promise<void> => {
    await raw.put(`/everyday/${n % KEYS}`, noise(VALUE_BYTES)).catch(() => failed++);
  };
  const megabytes = (read: (pid: number) => number): number[] => cluster.list.map(({ process }) => read(process?.pid ?? 0) / 1e6);
  /** Returns the mean of the members' memory at the end. */
  const steady = async (): Promise<number> => {
    const count = STEADY_SECONDS * WRITES_PER_SECOND;
    await Promise.all(Array.from({ length: count }, (_, n) => sleep((n * 1000) / WRITES_PER_SECOND).then(() => write(n))));
    return megabytes((pid) => residentBytes(pid, "RssAnon")).reduce((a, b) => a + b) / cluster.list.length;
  };
  await inFlight(KEYS, BURST_CLIENTS, write);
  const before = await steady();
  const startCpuMs = cluster.processorMs();
  await inFlight(BURST_WRITES, BURST_CLIENTS, write);
  const cpuSeconds = (cluster.processorMs() - startCpuMs) / 1000;
  return [kind.name, before, await steady(), Math.max(...megabytes(peakAnonymousBytes)), cpuSeconds, failed];
}

const head = ["server", "steady", "after the burst", "peak", "burst CPU s", "failed writes"];
const table = new Report().table(`Anonymous memory per member in MB, Node ${process.version}`, head);
table.row(await measure(holdfastKind(options.server)));
if (options.against !== undefined) table.row(await measure(etcdKind(options.against)));
