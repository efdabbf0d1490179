/** The client's transports to simulated members. gRPC and HTTP run their real code on both ends. */
import { Agent, type IncomingMessage, request } from "node:http";
import type { Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import { silentLogger } from "../../../src/base/logger.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { httpJson, type Transport } from "../../../src/client/index.ts";
import type { ByteReader, Fetch } from "../../../src/client/transports/http.ts";
import { ServerMetrics } from "../../../src/observability/metrics/metrics.ts";
import type { Server } from "../../../src/server/index.ts";
import type { ClientHost, Target } from "../../../src/testing/simulation/client-network.ts";
import type { SimProcess } from "../../../src/testing/simulation/sim-process.ts";
import { createGrpcServer } from "../../../src/transports/grpc/grpc-server.ts";
import { AccessControl } from "../../../src/transports/http/access.ts";
import { createGateway } from "../../../src/transports/http/gateway.ts";
import { HttpServer } from "../../../src/transports/http/http-server.ts";
import { connect } from "./sim-socket.ts";

export const TRANSPORTS = ["in-process", "grpc", "http"] as const;
export type TransportName = (typeof TRANSPORTS)[number];

const REQUEST_BYTES_MAX = 1536 * 1024;

interface Listener {
  handle(socket: Socket): void;
}

const listeners = new WeakMap<SimProcess, Listener>();

/** The endpoints are the names of the targets. */
export function transportOf(name: TransportName, host: ClientHost, targets: readonly Target[]): Transport {
  if (name === "in-process") return host.transport(targets);
  const accept = (socket: Socket, member: SimProcess): void => {
    if (!listeners.has(member)) listeners.set(member, listen(name, member));
    listeners.get(member)?.handle(socket);
  };
  return {
    local: false,
    connect(endpoint) {
      const target = targets.find((one) => one.name === endpoint) as Target;
      const dial = (): Socket => connect(host.link(), target, accept);
      const transport = name === "grpc" ? grpc({}, dial) : httpJson({ fetch: fetchOver(dial) });
      return Object.assign(transport.connect("http://localhost:2379"), { endpoint });
    },
  };
}

function listen(name: "grpc" | "http", { server, clock }: SimProcess): Listener {
  const { services, scheduler } = server as Server;
  const onBug = (error: unknown): never => {
    throw error;
  };
  const [metrics, logger] = [new ServerMetrics(), silentLogger];
  const options = { services, scheduler, clock, metrics, logger, onBug, maxRequestBytes: REQUEST_BYTES_MAX };
  if (name === "grpc") return createGrpcServer(options);
  const gateway = createGateway(options);
  const access = new AccessControl({ cors: [], hostWhitelist: [], clientCertAuth: false, authEnabled: () => false });
  // The router is left out, because loading it takes real time.
  const serve = (): never => onBug(new Error("the request is not a call of the gateway"));
  return new HttpServer({ clock, logger, gateway, access, serve, directCalls: gateway.targets(() => true) });
}

/** Node's own `fetch` cannot be given its sockets. */
function fetchOver(createConnection: () => Socket): Fetch {
  const agent = Object.assign(new Agent({ keepAlive: true }), { createConnection });
  return async (url, { body, ...options }) => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(url, { ...options, agent }, resolve)
        .on("error", reject)
        .end(body);
    });
    const getReader = (): ByteReader => {
      const chunks = response[Symbol.asyncIterator]();
      return { read: () => chunks.next() as ReturnType<ByteReader["read"]>, cancel: async () => void response.destroy() };
    };
    return {
      status: response.statusCode ?? 0,
      body: { getReader },
      arrayBuffer: async () => new Uint8Array(await buffer(response)).buffer,
    };
  };
}
