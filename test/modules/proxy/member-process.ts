/**
 * `node member-process.js PROXY MEMBER FLAGS`: the member that FLAGS describe, a gRPC proxy in
 * front of it, and the JSON gateway in front of that, on the member's own client URL: so the
 * recorded conversations with etcd are played through a proxy. PROXY and MEMBER are `holdfast`, or
 * the path of an etcd.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import * as api from "../../../src/api/index.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { parseCommandLine } from "../../../src/cli/flags.ts";
import { GrpcChannel } from "../../../src/client/grpc/grpc-channel.ts";
import type { CallContext } from "../../../src/client/transports/transport.ts";
import { toConfig } from "../../../src/config/index.ts";
import { startEtcd } from "../../../src/embed/start-etcd.ts";
import { addressOf } from "../../../src/net/grpc-client/index.ts";
import { ServerMetrics } from "../../../src/observability/metrics/index.ts";
import type { Services } from "../../../src/server/index.ts";
import { buildHttpApp } from "../../../src/transports/index.ts";
import { proxyTo } from "./support.ts";

const [proxy = "", member = "", ...flags] = process.argv.slice(2);
const children: ChildProcess[] = [];
const clock = systemClock();

function run(program: string, words: readonly string[]): void {
  const child = spawn(program, words, { stdio: ["ignore", "inherit", "inherit"] });
  children.push(child);
  child.on("exit", (code) => process.exit(code ?? 1));
}

/** The value of a flag, which is replaced. */
function exchange(flag: string, value: string): string {
  return flags.splice(flags.indexOf(flag) + 1, 1, value)[0] ?? "";
}

/** Of the system's choice: the kit has its own, in a row, and not all of them are taken yet. */
async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  server.close();
  await once(server, "close");
  return port;
}

const memberUrl = `http://127.0.0.1:${await freePort()}`;
const clientUrl = exchange("--listen-client-urls", memberUrl);
if (member === "holdfast") await (await startEtcd({ ...toConfig(parseCommandLine(flags).values), unsafeNoFsync: true })).ready;
else run(member, [...flags, "--unsafe-no-fsync", "--log-level", "error"]);

let proxyUrl: string;
if (proxy === "holdfast") proxyUrl = (await proxyTo([memberUrl], { advertisedUrl: "" })).url;
else {
  const listen = `127.0.0.1:${await freePort()}`;
  proxyUrl = `http://${listen}`;
  run(proxy, ["grpc-proxy", "start", "--endpoints", memberUrl, "--listen-addr", listen, "--advertise-client-url", listen]);
}

const app = await buildHttpApp({
  services: servicesAt(proxyUrl),
  fatalError: () => undefined,
  metrics: new ServerMetrics(),
  ...{ clock, logger: silentLogger, enableGateway: true, maxRequestBytes: 1_572_864, requestTimeoutMs: 7000 },
  ...{ cors: [], hostWhitelist: [], clientCertAuth: false, authEnabled: () => false },
});
const { port } = new URL(clientUrl);
createServer({ pauseOnConnect: true, noDelay: true }, (socket) => app.handle(socket)).listen(Number(port), "127.0.0.1");

process.on("SIGTERM", () => {
  for (const child of children) child.kill("SIGTERM");
  if (children.length === 0) process.exit(0);
});
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
});

/** Every call goes as it is to whoever serves gRPC there. */
function servicesAt(url: string): Services {
  const address = addressOf(url, 2379);
  if (address === undefined) throw new Error(`no URL: ${url}`);
  const channel = new GrpcChannel(url, address, { clock, connectTimeoutMs: 5000, messageBytesMax: 2 ** 31 - 1, headers: {} });
  const group = (methods: object): Record<string, unknown> =>
    Object.fromEntries(
      Object.entries(methods as Record<string, api.MethodDescriptor<object, object>>).map(([name, method]) => [
        name,
        method.serverStreaming
          ? (request: object, context: CallContext) => channel.stream(method, request, context)
          : (request: object, context: CallContext) => channel.unary(method, request, context),
      ]),
    );
  const services = {
    ...{ kv: group(api.KvService), cluster: group(api.ClusterService), maintenance: group(api.MaintenanceService) },
    ...{ auth: group(api.AuthService), lock: group(api.LockService), election: group(api.ElectionService) },
    lease: {
      ...group(api.LeaseService),
      leaseKeepAlive: (request: api.LeaseKeepAliveRequest, context: CallContext) => channel.keepAlive(request, context),
    },
    watch: { watch: (context: CallContext) => channel.watch(context) },
    health: {
      ...{ alarms: () => [], leader: () => 1n, isLearner: () => false, outage: () => undefined, defragmenting: () => false },
      async probeRead({ signal }: { signal?: AbortSignal }) {
        const read = channel.unary(api.KvService.range, api.RangeRequest.create({ key: new Uint8Array(1) }), { signal });
        // The member's own health needs no user.
        await read.catch((error: unknown) => {
          if (!api.isRpcError(error, "user-empty")) throw error;
        });
      },
      versions: () => ({ server: "", cluster: "", storage: "" }),
    },
  };
  return services as unknown as Services;
}
