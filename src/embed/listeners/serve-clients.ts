/**
 * The main function of a client thread. It handles everything between the clients' sockets and the
 * member's services.
 */

import { parentPort, workerData } from "node:worker_threads";
import { BytePool } from "../../base/async/byte-pool.ts";
import { silentLogger } from "../../base/logger.ts";
import { systemClock } from "../../base/system/clock.ts";
import { descriptorLimit, openDescriptors } from "../../base/system/descriptors.ts";
import { systemRandom } from "../../base/system/random.ts";
import { systemScheduler } from "../../base/system/scheduler.ts";
import { openTls } from "../../config/open-tls.ts";
import { ServerMetrics } from "../../observability/metrics/index.ts";
import type { CallHealth } from "../../server/index.ts";
import { buildThreadApp, ClientDescriptors, createGrpcServer, createTracer, type GracePeriod, RequestLog } from "../../transports/index.ts";
import { linkedServices, ThreadChannel } from "../link/channel.ts";
import { factsOf } from "../link/errors.ts";
import { BELL, Link } from "../link/link.ts";
import { Pipe, Pipes } from "../link/pipes.ts";
import { remoteLogger } from "../link/remote-logger.ts";
import type { ClientThreadStart, FromClientThread, MemberState, ToClientThread } from "./client-messages.ts";
import { clientPort } from "./client-ports.ts";

/** How often metrics are pushed to the member. */
const COUNT_MS = 1000;

/** `workerData` is a {@link ClientThreadStart}. */
export function serveClients(): void {
  const port = parentPort as NonNullable<typeof parentPort>;
  const { memory, config, logs, urlGroups, shared } = workerData as ClientThreadStart;
  const clock = systemClock();
  const logger = logs ? remoteLogger(post) : silentLogger;
  const metrics = new ServerMetrics({ extensive: config.extensiveMetrics });
  const scheduler = systemScheduler(clock, metrics.scheduling);
  let state: MemberState = {
    leader: 0n,
    isLearner: false,
    outage: undefined,
    defragmenting: false,
    authEnabled: false,
    isOutOfService: false,
  };
  const link = new Link(
    "caller",
    memory,
    () => post(BELL),
    (kind, call, target, body, extra, ms) => {
      if (kind >= Pipe.open) pipes.onFrame(kind, target, body, extra);
      else channel.onFrame(kind, call, body, extra, ms);
    },
    // Flush after all connections have been read, because a wake-up costs the member more than a
    // call.
    setImmediate,
  );
  const channel = new ThreadChannel("member", link, scheduler);
  const pipes = new Pipes(link, () => {
    throw new Error("the member tried to open a connection to a client thread");
  });

  function post(message: FromClientThread): void {
    port.postMessage(message);
  }

  function count(): void {
    post({ is: "counted", counts: metrics.takeServed() });
  }

  const memberHealth: CallHealth = {
    leader: () => state.leader,
    isLearner: () => state.isLearner,
    outage: () => state.outage,
    defragmenting: () => state.defragmenting,
  };

  async function serve(): Promise<void> {
    const { server, requests, tracing, cors, hostWhitelist, enableGrpcGateway: enableGateway, grpc: limits } = config;
    const tls = await openTls({ ...config, injected: {} }, logger, "client");
    const tracer = tracing === undefined ? undefined : await createTracer({ ...tracing, clock, random: systemRandom(), logger });
    const calls = {
      // The other health checks arrive over HTTP, and the main thread handles them.
      services: { ...linkedServices(channel), health: memberHealth },
      requestLog: logs ? new RequestLog({ ...requests, logger, clock }) : undefined,
      metrics,
      clock,
      logger,
      maxRequestBytes: server.maxRequestBytes,
      maxTxnOps: server.maxTxnOps,
      // For the requests that this thread receives.
      pool: new BytePool(clock, config.memory.poolBytes / config.listen.threads),
      scheduler,
      tracer,
      onBug: (error: unknown) => post({ is: "bug", error: factsOf(error) }),
    };
    const access = { cors, hostWhitelist, clientCertAuth: server.clientCertAuth, authEnabled: () => state.authEnabled };
    const http = await buildThreadApp({ ...calls, ...access, enableGateway }, (connection, facts) => pipes.open(connection, facts));
    const grpc = await createGrpcServer({ ...calls, limits, isOutOfService: () => state.isOutOfService });
    const descriptors = new ClientDescriptors({ clock, logger, limit: descriptorLimit(), countOpen: openDescriptors });
    const ports = urlGroups.map((group) =>
      clientPort(group, {
        clock,
        logger,
        scheduler,
        connections: descriptors.connections,
        identity: tls.client,
        listen: { ...config.listen, reusePort: shared || config.listen.reusePort },
        http: config.listen.clientHttp.length > 0 ? undefined : () => http,
        grpc: () => grpc,
      }),
    );
    for (const one of ports) await one.listen();
    const counting = setInterval(count, COUNT_MS);

    async function close(grace: GracePeriod): Promise<void> {
      const closed = Promise.all(ports.map((one) => one.close()));
      await Promise.all([http.close(grace), grpc.close(grace)]);
      await closed;
      descriptors.close();
      await tracer?.close();
      clearInterval(counting);
      count();
      port.close();
    }

    port.on("message", (message: ToClientThread) => {
      if (message === BELL) link.woken();
      else if (message.to === "serve") for (const one of ports) one.serve();
      else if (message.to === "count") count();
      else if (message.to === "know") state = message.state;
      else void close(message.grace);
    });
    post({ is: "listening", ports: ports.map((one) => one.port) });
  }

  serve().catch((error: unknown) => {
    post({ is: "refused", error: factsOf(error) });
    port.close();
  });
}
