/** `holdfast grpc-proxy start`. */
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { MESSAGE_BYTES_MAX } from "../../base/net/message-limits.ts";
import { descriptorLimit } from "../../base/system/descriptors.ts";
import { systemRandom } from "../../base/system/random.ts";
import { ConfigError, openListenerTls, parseUrls } from "../../config/index.ts";
import { KEEPALIVE_MIN_MS } from "../../net/grpc-client/index.ts";
import { certificatesIn } from "../../net/tls/index.ts";
import type { GrpcProxyOptions } from "../../proxy/index.ts";
import type { Command, Invocation } from "../cobra/command.ts";
import type { FlagSet, FlagSpec } from "../cobra/flags.ts";
import { type ProxyContext, ProxyRun, refuse as refuseWith, splitHostPort } from "./context.ts";
import { discoverMembers } from "./discovery.ts";

const OTHER_DESCRIPTORS = 128;
const CONNECT_MS = 5000;

const flags: readonly FlagSpec[] = [
  { name: "listen-addr", kind: "string", default: "127.0.0.1:23790", help: "address to listen on" },
  { name: "metrics-addr", kind: "string", help: "additional URL that serves health and metrics" },
  { name: "data-dir", kind: "string", default: "default.proxy", help: "directory for the proxy's self-signed certificate" },
  { name: "debug", kind: "bool", help: "log at debug level" },
  { name: "enable-pprof", kind: "bool", help: "serve profiles below /debug/pprof/" },
  // Upstream connections.
  { name: "endpoints", kind: "strings", default: ["127.0.0.1:2379"], help: "members of the cluster" },
  {
    name: "endpoints-auto-sync-interval",
    kind: "duration",
    default: "0s",
    help: "interval between refreshes of the member list (0: never)",
  },
  { name: "discovery-srv", kind: "string", help: "domain whose SRV records name the members" },
  { name: "discovery-srv-name", kind: "string", help: "service name for the SRV query" },
  { name: "insecure-discovery", kind: "bool", help: "accept SRV records of members without TLS" },
  { name: "cacert", kind: "string", help: "CA certificates for verifying members (file)" },
  { name: "cert", kind: "string", help: "the proxy's certificate for members, without a common name (file)" },
  { name: "key", kind: "string", help: "its key (file)" },
  { name: "insecure-skip-tls-verify", kind: "bool", help: "do not verify the members' certificates (for tests only)" },
  {
    name: "dial-keepalive-time",
    kind: "duration",
    default: "0s",
    help: "idle time before a keep-alive ping to a member (0: never)",
  },
  { name: "dial-keepalive-timeout", kind: "duration", default: "20s", help: "timeout for a keep-alive ping" },
  { name: "permit-without-stream", kind: "bool", help: "send keep-alive pings even without active calls" },
  { name: "max-send-bytes", kind: "int", default: 1_572_864, help: "maximum request size in bytes" },
  { name: "max-recv-bytes", kind: "int", default: MESSAGE_BYTES_MAX, help: "maximum response size in bytes" },
  // The clients.
  { name: "cert-file", kind: "string", help: "the proxy's certificate for clients (file)" },
  { name: "key-file", kind: "string", help: "its key (file)" },
  { name: "trusted-ca-file", kind: "string", help: "CA certificates; clients must present a certificate signed by one (file)" },
  { name: "client-crl-file", kind: "string", help: "revocation list for client certificates (file)" },
  { name: "auto-tls", kind: "bool", help: "serve TLS with a self-signed certificate" },
  { name: "self-signed-cert-validity", kind: "uint", default: 1, help: "validity of the self-signed certificate in years" },
  { name: "listen-cipher-suites", kind: "strings", help: "cipher suites for clients, by their names in Go" },
  { name: "tls-min-version", kind: "string", default: "TLS1.2", help: "oldest version of TLS for clients (TLS1.2, TLS1.3)" },
  { name: "tls-max-version", kind: "string", help: "newest version of TLS for clients (TLS1.2, TLS1.3)" },
  { name: "grpc-keepalive-min-time", kind: "duration", default: "5s", help: "shortest interval between the pings of a client" },
  {
    name: "grpc-keepalive-interval",
    kind: "duration",
    default: "2h0m0s",
    help: "idle time before a keep-alive ping to a client (0: never)",
  },
  { name: "grpc-keepalive-timeout", kind: "duration", default: "20s", help: "timeout for a keep-alive ping (0: none)" },
  { name: "max-concurrent-streams", kind: "uint", default: 4_294_967_295, help: "maximum concurrent calls per connection" },
  // Behaviour visible to clients.
  { name: "namespace", kind: "string", help: "prefix that is put in front of every key" },
  {
    name: "advertise-client-url",
    kind: "string",
    default: "127.0.0.1:23790",
    help: "address of this proxy that clients receive in the member list",
  },
  { name: "resolver-prefix", kind: "string", help: "prefix in the cluster under which the proxies register" },
  { name: "resolver-ttl", kind: "int", help: "TTL of the proxy's registration in seconds" },
  {
    name: "experimental-serializable-ordering",
    kind: "bool",
    help: "serializable reads never return an older revision than an earlier read, whichever member responds",
  },
  { name: "experimental-leasing-prefix", kind: "string", help: "not supported: reads always go to the cluster" },
  { name: "experimental-enable-grpc-logging", kind: "bool", help: "log every call, without values and passwords" },
];

export const grpcProxy: Command<ProxyContext> = {
  use: "grpc-proxy",
  short: "grpc-proxy related command",
  commands: [{ use: "start", short: "start the grpc proxy", flags, run: startGrpcProxy }],
};

async function startGrpcProxy(invocation: Invocation<ProxyContext>): Promise<void> {
  checkFlags(invocation);
  const run = new ProxyRun(invocation, invocation.flags.bool("debug") ? "debug" : "info");
  const { flags: given, io, log } = run;
  const address =
    splitHostPort(given.string("listen-addr")) ?? run.refuse(`listen tcp: address ${given.string("listen-addr")}: missing port in address`);
  const { upstream, hasUser } = await upstreamOf(run);
  const [resolverPrefix, advertisedUrl] = [given.string("resolver-prefix"), given.string("advertise-client-url")];
  const options: GrpcProxyOptions = {
    ...{ clock: io.clock, random: systemRandom(), logger: log, upstream, hasUser, advertisedUrl },
    address: { kind: "tcp", ...address },
    metricsAddress: metricsAddressOf(run),
    tls: await listenerTls(run, address.host),
    // Reserve a few descriptors for upstream connections.
    connectionsMax: Math.max(1, descriptorLimit() - OTHER_DESCRIPTORS - upstream.endpoints.length),
    limits: {
      maxConcurrentStreams: Number(given.integer("max-concurrent-streams")),
      keepaliveMinTimeMs: given.durationMs("grpc-keepalive-min-time"),
      keepaliveIntervalMs: given.durationMs("grpc-keepalive-interval"),
      keepaliveTimeoutMs: given.durationMs("grpc-keepalive-timeout"),
    },
    syncMs: given.durationMs("endpoints-auto-sync-interval"),
    resolver: resolverPrefix === "" ? undefined : { prefix: resolverPrefix, ttlSeconds: Number(given.integer("resolver-ttl")) },
    namespace: given.string("namespace"),
    readsInOrder: given.bool("experimental-serializable-ordering"),
    logsCalls: given.bool("experimental-enable-grpc-logging"),
    enableProfiling: given.bool("enable-pprof"),
  };
  const { GrpcProxy } = await import("../../proxy/index.ts");
  const proxy = new GrpcProxy(options);
  try {
    await proxy.start();
  } catch (error) {
    await proxy.close();
    run.refuse((error as Error).message);
  }
  log.info({ address: given.string("listen-addr") }, "started gRPC proxy");
  await run.untilStopped(proxy);
}

/** Rejects conflicting flags before starting, with etcd's texts. @throws ExitError */
function checkFlags({ flags: given, context }: Invocation<ProxyContext>): void {
  const [prefix, ttl] = [given.string("resolver-prefix"), given.integer("resolver-ttl")];
  const refuse = (message: string): never => refuseWith(context.io, message);
  if (prefix !== "" && ttl < 1n) refuse(`invalid resolver-ttl ${ttl}`);
  if (prefix === "" && ttl > 0n) refuse(`invalid resolver-prefix ${JSON.stringify(prefix)}`);
  if (prefix !== "" && given.string("advertise-client-url") === "") refuse('invalid advertise-client-url ""');
  if (given.bool("auto-tls") && given.integer("self-signed-cert-validity") === 0n)
    refuse("selfSignedCertValidity is invalid,it should be greater than 0");
  for (const flag of ["tls-min-version", "tls-max-version"]) {
    const version = given.string(flag);
    if (version !== "" && !/^TLS1\.[23]$/.test(version))
      refuse(`${flag} is invalid: unexpected TLS version ${JSON.stringify(version)} (must be one of: TLS1.2, TLS1.3)`);
  }
  const [least, most] = [given.string("tls-min-version"), given.string("tls-max-version")];
  if (most !== "" && least > most) refuse(`min version (${least}) is greater than max version (${most})`);
  if (least === "TLS1.3" && given.strings("listen-cipher-suites").length > 0)
    refuse("cipher suites cannot be configured when only TLS1.3 is enabled");
  if (given.string("experimental-leasing-prefix") !== "")
    refuse("--experimental-leasing-prefix is set, but holdfast has no leases on keys for the reads of a proxy");
}

async function upstreamOf(run: ProxyRun): Promise<Pick<GrpcProxyOptions, "upstream" | "hasUser">> {
  const { flags: given } = run;
  const [ca, cert, key] = [run.file("cacert"), run.file("cert"), run.file("key")];
  const skip = given.bool("insecure-skip-tls-verify");
  const discovered = await discoverMembers(run, ca);
  const endpoints = discovered.length > 0 ? discovered.map(({ url }) => url) : given.strings("endpoints");
  const secure = ca !== undefined || cert !== undefined || key !== undefined || skip;
  if ((cert === undefined) !== (key === undefined))
    run.refuse(`KeyFile and CertFile must both be present[key: ${given.string("key")}, cert: ${given.string("cert")}]`);
  // etcd exits here. Released versions accept such a certificate.
  const user = certificatesIn(cert ?? "")[0]?.commonName;
  // No release had certificates from a cluster secret, so those are rejected.
  if (user && /^O=holdfast\nCN=client issuer /.test(new X509Certificate(cert ?? "").issuer)) {
    run.refuse(`--cert names the user ${user}, which a proxy does not need; issue one with \`holdfastutl secret issue --no-user\``);
  }
  if (user) run.log.warn({ user }, "--cert has a common name, but clients do not act as that user; with authentication they must log in");
  const everyMs = given.durationMs("dial-keepalive-time");
  const upstream: GrpcProxyOptions["upstream"] = {
    endpoints: endpoints.map((endpoint) => (/^[a-z]+:\/\//i.test(endpoint) ? endpoint : `${secure ? "https" : "http"}://${endpoint}`)),
    tls: { ca, cert, key, rejectUnauthorized: !skip },
    connectTimeoutMs: CONNECT_MS,
    requestBytesMax: bytesOf(given, "max-send-bytes"),
    messageBytesMax: bytesOf(given, "max-recv-bytes"),
    keepalive:
      everyMs <= 0
        ? undefined
        : {
            everyMs: Math.max(everyMs, KEEPALIVE_MIN_MS),
            timeoutMs: given.durationMs("dial-keepalive-timeout"),
            whileCalling: !given.bool("permit-without-stream"),
          },
  };
  return { upstream, hasUser: cert !== undefined && user !== "" };
}

/** 0 and less: the most there is. */
function bytesOf(given: FlagSet, flag: string): number {
  const bytes = Number(given.integer(flag));
  return bytes > 0 ? bytes : MESSAGE_BYTES_MAX;
}

async function listenerTls(run: ProxyRun, host: string): Promise<GrpcProxyOptions["tls"]> {
  const { flags: given, log } = run;
  try {
    return await openListenerTls(
      {
        // A member's URLs have no other names, and this one is only for a certificate of its own.
        host: isIP(host) === 0 ? "localhost" : host,
        dataDir: given.string("data-dir"),
        certFile: given.string("cert-file"),
        keyFile: given.string("key-file"),
        trustedCaFile: given.string("trusted-ca-file"),
        clientCrlFile: given.string("client-crl-file"),
        autoTls: given.bool("auto-tls"),
        selfSignedCertValidity: Number(given.integer("self-signed-cert-validity")),
        cipherSuites: [...given.strings("listen-cipher-suites")],
        tlsMinVersion: given.string("tls-min-version"),
        tlsMaxVersion: given.string("tls-max-version"),
      },
      log,
    );
  } catch (error) {
    if (!ConfigError.is(error)) throw error;
    return run.refuse(error.message);
  }
}

function metricsAddressOf(run: ProxyRun): GrpcProxyOptions["metricsAddress"] {
  const text = run.flags.string("metrics-addr");
  if (text === "") return undefined;
  try {
    const [url] = parseUrls([text]);
    if (url === undefined || url.scheme.startsWith("unix")) throw new Error("");
    return { address: { kind: "tcp", host: url.host, port: url.port }, secure: url.scheme === "https" };
  } catch {
    return run.refuse(`cannot parse ${JSON.stringify(text)}`);
  }
}
