/** `holdfast gateway start`. */
import { descriptorLimit } from "../../base/system/descriptors.ts";
import { systemRandom } from "../../base/system/random.ts";
import type { GatewayTarget } from "../../proxy/index.ts";
import type { Command, Invocation } from "../cobra/command.ts";
import { type ProxyContext, ProxyRun, splitHostPort } from "./context.ts";
import { discoverMembers } from "./discovery.ts";

/** For the listener, the log, and what Node needs. */
const OTHER_DESCRIPTORS = 64;
/** As in etcd, where nothing is said. */
const RETRY_DELAY_MS = 300_000;

const start: Command<ProxyContext> = {
  use: "start",
  short: "start the gateway",
  flags: [
    { name: "discovery-srv", kind: "string", help: "domain whose SRV records name the members" },
    { name: "discovery-srv-name", kind: "string", help: "service name for the SRV query" },
    { name: "endpoints", kind: "strings", default: ["127.0.0.1:2379"], help: "members to forward connections to" },
    { name: "insecure-discovery", kind: "bool", help: "accept SRV records of members without TLS" },
    { name: "listen-addr", kind: "string", default: "127.0.0.1:23790", help: "address to listen on" },
    { name: "retry-delay", kind: "duration", default: "1m0s", help: "delay before an unreachable member is retried" },
    {
      name: "trusted-ca-file",
      kind: "string",
      help: "CA certificates for verifying members found by SRV records (file)",
    },
  ],
  run: startGateway,
};

export const gateway: Command<ProxyContext> = {
  use: "gateway",
  short: "gateway related command",
  commands: [start],
};

async function startGateway(invocation: Invocation<ProxyContext>): Promise<void> {
  const run = new ProxyRun(invocation);
  const { flags, io, log } = run;
  const discovered = await discoverMembers(run, run.file("trusted-ca-file"));
  const targets = discovered.length > 0 ? discovered : flags.strings("endpoints").map((endpoint) => targetOf(run, endpoint));
  if (targets.length === 0) run.refuse("no endpoints found");
  const listen = flags.string("listen-addr");
  const address = splitHostPort(listen) ?? run.refuse(`failed to validate listen address: ${listen}`);
  await refuseItself(run, address, targets);

  const { Gateway } = await import("../../proxy/index.ts");
  const started = new Gateway({
    address: { kind: "tcp", ...address },
    targets,
    retryDelayMs: flags.durationMs("retry-delay") || RETRY_DELAY_MS,
    // Each takes one for the client and one for the member.
    connectionsMax: Math.max(1, Math.floor((descriptorLimit() - OTHER_DESCRIPTORS) / 2)),
    clock: io.clock,
    random: systemRandom(),
    logger: log,
  });
  try {
    await started.listen();
  } catch (error) {
    run.refuse((error as Error).message);
  }
  await run.untilStopped(started);
}

/** The scheme is optional and ignored, because the gateway forwards raw TCP. */
function targetOf(run: ProxyRun, endpoint: string): GatewayTarget {
  const authority = /^[a-z][a-z0-9+.-]*:\/\/([^/]+)/i.exec(endpoint)?.[1] ?? endpoint;
  const place = splitHostPort(authority) ?? run.refuse(`error parsing endpoint ${JSON.stringify(authority)}`);
  return { ...place, priority: 0, weight: 0 };
}

/** Rejects a gateway that would forward to itself. @throws ExitError */
async function refuseItself(run: ProxyRun, own: { host: string; port: number }, targets: readonly GatewayTarget[]): Promise<void> {
  const listens = await run.resolve(own.host, "listen host");
  for (const { host, port } of targets) {
    const addresses = await run.resolve(host, "endpoint host");
    if (port !== own.port) continue;
    const same = addresses.find((address) => listens.includes(address));
    if (same !== undefined) {
      const way = `${host}:${port}->${same}:${port}`;
      run.refuse(`SRV or endpoint (${way}) should not resolve to the gateway listen addr (${run.flags.string("listen-addr")})`);
    }
  }
}
