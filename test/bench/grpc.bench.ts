/**
 * `npm run bench -- http2 [seconds] [server,...]` measures gRPC calls per second and the server's
 * CPU time per call, with 1, 100 and 1,000 calls in flight. Each server runs in its own process.
 * `SERVER_ARGS="--cpu-prof --cpu-prof-dir=..."` profiles it.
 *
 * - `stub`: our gRPC transport, over services that return constants.
 * - `stub-node`: the same services over `node:http2`.
 * - `holdfast`: a whole member.
 * - `etcd`: the program that `HOLDFAST_ORACLE_ETCD` names.
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as api from "../../src/api/index.ts";
import { silentLogger } from "../../src/base/logger.ts";
import { systemClock } from "../../src/base/system/clock.ts";
import { ServerMetrics } from "../../src/observability/metrics/metrics.ts";
import { createGrpcServer } from "../../src/transports/grpc/grpc-server.ts";
import { createNodeHttp2Transport } from "../support/node-http2-transport.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { etcdKind, processorMs } from "../support/server-process.ts";
import { STUB_HEADER, stubServices } from "../support/stub-services.ts";
import { sleep } from "../support/waiting.ts";
import { Connection } from "./grpc-client.ts";
import { type Cell, Report } from "./run/report.ts";

const PORT = 24690;
const VALUE = Buffer.alloc(256, "v");
const KEY = Buffer.from("bench/key/000001");

// -- servers -------------------------------------------------------------------------------------------------------------------------------

function serveStub(node: boolean): void {
  const kv = api.KeyValue.create({ key: KEY, createRevision: 2, modRevision: 2, version: 1, value: VALUE });
  const range = api.RangeResponse.create({ header: STUB_HEADER, kvs: [kv], count: 1 });
  const grpc = createGrpcServer({
    services: stubServices({ kv: { range: async () => range } }, { record: false }),
    metrics: new ServerMetrics(),
    clock: systemClock(),
    logger: silentLogger,
    maxRequestBytes: 1_572_864,
    onBug: (error) => console.error(error),
    ...(node ? { transport: createNodeHttp2Transport } : {}),
  });
  const server = createServer({ noDelay: true }, (socket) => grpc.handle(socket));
  server.listen(PORT, "127.0.0.1", () => process.send?.("ready"));
}

async function serveMember(): Promise<void> {
  const { startEtcd } = await import("../../src/embed/start-etcd.ts");
  const directory = await mkdtemp(join(tmpdir(), "holdfast-grpc-bench-"));
  const url = `http://127.0.0.1:${PORT}`;
  const peer = `http://127.0.0.1:${PORT + 1}`;
  const member = await startEtcd({
    name: "bench",
    dataDir: directory,
    listenClientUrls: url,
    advertiseClientUrls: url,
    listenPeerUrls: peer,
    initialAdvertisePeerUrls: peer,
    initialCluster: `bench=${peer}`,
  } as Parameters<typeof startEtcd>[0]);
  await member.ready;
  process.on("message", (message) => {
    if (message === "stop") void member.close().then(() => rm(directory, { recursive: true }).then(() => process.exit(0)));
  });
  process.send?.("ready");
}

interface Served {
  readonly pid: number;
  stop(): Promise<void>;
}

async function startChild(role: string): Promise<Served> {
  const child: ChildProcess = fork(import.meta.filename, [role], {
    execArgv: process.env.SERVER_ARGS?.split(" ") ?? [],
  });
  await once(child, "message");
  return {
    pid: child.pid ?? 0,
    async stop() {
      const exited = once(child, "exit");
      child.send("stop");
      await exited;
    },
  };
}

async function startOracle(): Promise<Served | undefined> {
  const binary = process.env.HOLDFAST_ORACLE_ETCD;
  if (binary === undefined) {
    console.log("etcd: HOLDFAST_ORACLE_ETCD does not name it");
    return undefined;
  }
  const cluster = new ProcessCluster({ kind: etcdKind(binary), portBase: PORT, flags: ["--log-level", "fatal"] });
  await cluster.startAll();
  return { pid: cluster.first.process?.pid ?? 0, stop: () => cluster.close() };
}

const cpuSeconds = (pid: number): number => processorMs(pid) / 1000;

// -- client --------------------------------------------------------------------------------------------------------------------------------

const OPERATIONS = {
  put: ["KV/Put", api.PutRequest.encode(api.PutRequest.create({ key: KEY, value: VALUE }))],
  range: ["KV/Range", api.RangeRequest.encode(api.RangeRequest.create({ key: KEY }))],
} as const;

async function measure(pid: number, operation: keyof typeof OPERATIONS, calls: number, seconds: number): Promise<Cell[]> {
  const [method, request] = OPERATIONS[operation];
  const connections = Array.from({ length: Math.min(calls, 10) }, () => new Connection(`http://127.0.0.1:${PORT}`));
  let latencies: number[] = [];
  let [failed, isRunning] = [0, true];
  const keepCalling = async (connection: Connection): Promise<void> => {
    while (isRunning) {
      const start = performance.now();
      await connection.call(method, request, () => true).catch(() => failed++);
      latencies.push(performance.now() - start);
    }
  };
  for (let n = 0; n < calls; n++) void keepCalling(connections[n % connections.length] as Connection);

  await sleep(1000);
  latencies = [];
  const [cpuBefore, timeBefore] = [cpuSeconds(pid), performance.now()];
  await sleep(seconds * 1000);
  const [done, cpu, time] = [latencies.length, cpuSeconds(pid) - cpuBefore, (performance.now() - timeBefore) / 1000];
  isRunning = false;
  for (const connection of connections) connection[Symbol.dispose]();
  latencies.sort((a, b) => a - b);
  const percentile = (p: number): string => (latencies[Math.floor(done * p)] ?? 0).toFixed(2);
  return [Math.round(done / time), percentile(0.5), percentile(0.99), (cpu / done) * 1e6, failed];
}

async function main(): Promise<void> {
  const seconds = Number(process.argv[2] ?? 3);
  const servers = (process.argv[3] ?? "stub,stub-node,holdfast,etcd").split(",");
  for (const name of servers) {
    const server = name === "etcd" ? await startOracle() : await startChild(`serve-${name}`);
    if (server === undefined) continue;
    const table = new Report().table(name, ["", "calls", "per s", "p50 ms", "p99 ms", "server µs/call", "failed"]);
    for (const operation of ["put", "range"] as const) {
      for (const calls of [1, 100, 1000]) table.row([operation, calls, ...(await measure(server.pid, operation, calls, seconds))]);
    }
    await server.stop();
  }
}

const role = process.argv[2];
if (role === "serve-stub" || role === "serve-stub-node") {
  serveStub(role === "serve-stub-node");
  process.on("message", () => process.exit(0));
} else if (role === "serve-holdfast") await serveMember();
else await main();
