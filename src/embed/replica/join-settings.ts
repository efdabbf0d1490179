/** Checks the options of `joinCluster`, and derives the settings of its member. */

import { isIP } from "node:net";
import { hostname } from "node:os";
import { isScaledAway, SERVICE_ACCOUNT } from "../../add-ons/joining/member/stateful-set.ts";
import { readSecrets } from "../../base/net/cluster-secret.ts";
import { withoutCredentials } from "../../base/text/redaction.ts";
import { ConfigError, type ConfigProblem, type EtcdConfig, type ResolvedConfig, resolveConfig } from "../../config/config.ts";
import { ValueError } from "../../config/go-values.ts";
import { removalOf } from "../../config/removed-settings.ts";
import { isSecure, isSocketFile, type ParsedUrl, parseUrl, withAddress } from "../../config/urls.ts";
import { limitExplainer } from "../handle/program-errors.ts";
import { rejectBuildOutput } from "../instance/directory-checks.ts";
import { type HostOptions, hostOptionsOf } from "../transports/host-options.ts";
import { type ClusterToJoin, maxVotersProblem } from "./cluster-to-join.ts";
import type { OwnAddress, Peers } from "./own-address.ts";
import type { DecidedSetting, JoinConfig, JoinOptions } from "./replica.contract.ts";

const PEER_PORT = 2380;
const CLIENT_PORT = 2379;
const PORT_MAX = 65_535;
const BOOTSTRAP_EXPECT = 3;
/** Replicas are scaled down without notice, so autopilot removes those that stay away. */
const MIN_VOTERS = 3;
/**
 * A record takes an operation for each index, so etcd's 128 fit only a dozen bookings with their
 * jobs.
 */
const DEFAULTS: EtcdConfig = { dataDir: "default.etcd", autopilot: true, console: "auto", maxTxnOps: 1024 };
const DEAD_AFTER_MS = 30_000;
/** Autopilot accepts no shorter threshold. */
const DEAD_AFTER_ELECTIONS = 10;

const NO_LIST = "joinCluster finds the cluster itself; use peers or dns";
const OWN_DATA = "a replica keeps all of its data in dataDir";
const DECIDED: Readonly<Record<DecidedSetting, string>> = {
  initialCluster: NO_LIST,
  initialClusterState: NO_LIST,
  discoverySrv: NO_LIST,
  discoveryEndpoints: NO_LIST,
  initialAdvertisePeerUrls: "use address",
  forceNewCluster: "every replica would become a cluster of its own; use startEtcd once, on one replica",
  standby: "the leader decides which replicas vote; start a standby with startEtcd",
  inMemory: OWN_DATA,
  walDir: OWN_DATA,
  transport: "replicas find each other over the network",
};
const OPTIONS: readonly (keyof JoinOptions)[] = ["signal", "lockTimeoutMs", "readyTimeoutMs", "reuse", "onStatus", "onWarning"];

export interface JoinSettings {
  /** The user's settings for the member, with the defaults that need no address. */
  readonly config: EtcdConfig;
  readonly dataDirectory: string;
  /** Undefined for a store that only this machine uses. */
  readonly peers: Peers | undefined;
  readonly cluster: ClusterToJoin;
  readonly hostOptions: HostOptions;
  endsForGood(): Promise<boolean>;
  /** Rethrows the error of a call, with the limit that it hit. */
  explain(error: unknown): never;
}

type Report = (setting: string, message: string) => void;

/** @throws ConfigError */
export function readJoinSettings(input: JoinConfig, options: JoinOptions): JoinSettings {
  const { peers: _list, dns: _name, bootstrapExpect: _expect, address: _own, ephemeral: _temporary, secret, ...others } = input;
  const { leaveOnClose = false, credentials: _root, bootstrap: _may, service: _names, maxVoters: _most, ...rest } = others;
  const problems: ConfigProblem[] = [];
  const report: Report = (setting, message) => void problems.push({ setting, message: withoutCredentials(message) });
  for (const [setting, why] of Object.entries(DECIDED)) {
    const value = (rest as Readonly<Record<string, unknown>>)[setting];
    if (value !== undefined && value !== false) report(setting, `joinCluster does not take ${setting}: ${why}`);
  }
  for (const [option, value] of Object.entries(options)) {
    if (value !== undefined && !OPTIONS.includes(option as keyof JoinOptions))
      report(option, `unknown option "${option}"; joinCluster takes ${OPTIONS.join(", ")}`);
  }
  for (const [name, value] of Object.entries(rest)) {
    const removal = value === undefined ? undefined : removalOf(name);
    if (removal !== undefined) report(name, removal);
  }
  for (const option of OPTIONS) if (option in rest) report(option, `${option} belongs in the second argument of joinCluster`);
  if (typeof leaveOnClose !== "boolean" && typeof leaveOnClose !== "function" && leaveOnClose !== "statefulset") {
    report("leaveOnClose", `leaveOnClose must be a boolean, a function or "statefulset", not ${JSON.stringify(leaveOnClose)}`);
  }
  const secrets = secret === undefined ? undefined : readSecrets(secret);
  if (typeof secrets === "string") report("secret", `secret ${secrets}`);
  if (secret !== undefined && rest.clusterSecret !== undefined) report("secret", "set either secret or clusterSecret, not both");
  const peers = readPeers(input, report);
  const cluster = readCluster(input, peers, report);
  if (peers !== undefined && rest.listenClientUrls?.length === 0) {
    report("listenClientUrls", "listenClientUrls must not be empty, because the other replicas call the member there");
  }
  if (problems.length > 0) throw new ConfigError(problems);

  const config = withDefaults({ ...DEFAULTS, clusterSecret: secrets?.toString() }, rest);
  // The real address is not known yet, but every other mistake can be reported now.
  const sample = peers === undefined ? undefined : { url: withAddress(peers.first, { host: "127.0.0.1" }), listenHost: "127.0.0.1" };
  const resolved = resolveConfig(memberConfig(config, sample));
  if (peers === undefined) rejectUnusedCredentials(input, resolved);
  // The election of the host would create the directory.
  rejectBuildOutput(resolved);
  const { server } = resolved;
  const { dataDirectory, autopilot, electionMs } = server;
  const autopilotDeadAfter = Math.max(DEAD_AFTER_MS, DEAD_AFTER_ELECTIONS * electionMs);
  const removal = autopilot === true ? { autopilotMinVoters: MIN_VOTERS, autopilotDeadAfter } : {};
  const endsForGood = async (): Promise<boolean> => {
    if (leaveOnClose === "statefulset")
      return isScaledAway({ serviceAccount: SERVICE_ACCOUNT, podName: hostname(), environment: process.env });
    return typeof leaveOnClose === "function" ? leaveOnClose() : leaveOnClose;
  };
  return {
    config: { ...withDefaults(removal, config), dataDir: dataDirectory },
    dataDirectory,
    peers,
    cluster,
    hostOptions: hostOptionsOf(input),
    endsForGood,
    explain: limitExplainer(server),
  };
}

/**
 * They show that replicas were intended. With an unset variable, each would have a store of its own.
 * A backup prevents that, and its heir needs the secret.
 */
function rejectUnusedCredentials(input: JoinConfig, { listen, backup }: ResolvedConfig): void {
  if (listen.peer.length > 0) return;
  const ofBothPorts =
    backup !== undefined || listen.client.length + listen.clientHttp.length > 0
      ? []
      : (["secret", "clusterSecret", "clusterSecretFile"] as const);
  const unused = [...ofBothPorts, "peerCertFile" as const, "peerAutoTls" as const].find((name) => input[name]);
  if (unused === undefined) return;
  const risk = `${unused} protects no port, because neither peers nor dns is set, and each machine would have a store of its own`;
  throw new ConfigError([{ setting: "peers", message: `${risk}; set peers or dns, or remove ${unused} for a store on one machine` }]);
}

function readCluster(input: JoinConfig, peers: Peers | undefined, report: Report): ClusterToJoin {
  const { service, bootstrap, maxVoters, ephemeral, credentials } = input;
  const serviceNames = service === undefined ? undefined : [service].flat();
  if (serviceNames?.length === 0 || serviceNames?.some((name) => typeof name !== "string" || !/^.{1,253}$/.test(name))) {
    report("service", `service must be a name of up to 253 characters or a list of them, not ${JSON.stringify(service)}`);
  }
  for (const [name, value] of Object.entries({ bootstrap, ephemeral })) {
    if (value !== undefined && typeof value !== "boolean") report(name, `${name} must be a boolean, not ${JSON.stringify(value)}`);
  }
  if (peers?.kind === "dns" && ephemeral === undefined)
    report("ephemeral", "dns needs ephemeral: true if the disks do not outlive their replicas, as with emptyDir, and false if they do");
  const problem = maxVoters === undefined ? undefined : maxVotersProblem(maxVoters);
  if (problem !== undefined) report("maxVoters", `maxVoters ${problem}`);
  return {
    founders: peers?.kind === "list" ? peers.urls.map(({ text }) => text) : [],
    dns: peers?.kind === "dns" ? { url: peers.first.text, expect: peers.expect } : undefined,
    impliesMinVoters: input.autopilotMinVoters === undefined,
    ...{ serviceNames, bootstrap, maxVoters, ephemeral, credentials },
  };
}

function hasSecret({ secret, clusterSecret, clusterSecretFile }: JoinConfig): boolean {
  return Boolean(secret || clusterSecret || clusterSecretFile);
}

function readPeers(input: JoinConfig, report: Report): Peers | undefined {
  const { peers, dns, bootstrapExpect, address, peerCertFile, peerAutoTls, allowPlaintext } = input;
  const scheme = (hasSecret(input) || peerCertFile !== undefined || peerAutoTls === true) && allowPlaintext !== "all" ? "https" : "http";
  const read = (setting: string, text: unknown, port = PEER_PORT): ParsedUrl[] => {
    const url = typeof text === "string" ? peerUrlOf(text.trim(), scheme, port) : undefined;
    if (url === undefined) report(setting, `${setting} has ${JSON.stringify(text)}, which is not a host, host:port or an http(s) URL`);
    return url === undefined ? [] : [url];
  };
  if (peers !== undefined && dns !== undefined) report("dns", "set either peers or dns, not both");
  if (bootstrapExpect !== undefined && dns === undefined) report("bootstrapExpect", "bootstrapExpect has no effect without dns");
  const expect = bootstrapExpect ?? BOOTSTRAP_EXPECT;
  if (!Number.isInteger(expect) || expect < 1) report("bootstrapExpect", `bootstrapExpect must be an integer of at least 1, not ${expect}`);
  if (peers === undefined && dns === undefined) {
    if (address !== undefined) report("address", "address has no effect without peers or dns");
    return undefined;
  }
  const entries: readonly unknown[] = typeof peers === "string" ? peers.split(",") : Array.isArray(peers) ? peers : [peers];
  const urls = dns === undefined ? entries.flatMap((entry) => read("peers", entry)) : read("dns", dns);
  if (entries.length === 0) report("peers", "peers is empty; leave it out for a store that only this machine uses");
  const repeated = urls.find((url, at) => urls.findIndex(({ text }) => text === url.text) !== at);
  if (repeated !== undefined) report("peers", `peers has ${repeated.text} twice`);
  const [first] = urls;
  if (first === undefined) return undefined;
  const [own] = address === undefined ? [] : read("address", address, first.port);
  if (dns === undefined) return { kind: "list", first, urls, own };
  if (own !== undefined && (isIP(own.host) === 0 || own.port !== first.port)) {
    report("address", `with dns, address must be one of the IP addresses of ${first.host} with port ${first.port}, not ${address}`);
  }
  return { kind: "dns", first, expect, own };
}

function peerUrlOf(text: string, scheme: string, defaultPort: number): ParsedUrl | undefined {
  const withScheme = text.includes("://") ? text : `${scheme}://${isIP(text) === 6 ? `[${text}]` : text}`;
  try {
    const url = parseUrl((/:\d+$/.test(withScheme) ? withScheme : `${withScheme}:${defaultPort}`).toLowerCase());
    const isHost = isIP(url.host) === 0 ? /^[\w.-]+$/.test(url.host) : url.host !== "0.0.0.0" && url.host !== "::";
    return isSocketFile(url) || !isHost || url.port === 0 || url.port > PORT_MAX ? undefined : url;
  } catch (error) {
    if (error instanceof ValueError) return undefined;
    throw error;
  }
}

/** Adds the name and the URLs. Without `own`, the member has no URLs by default. */
export function memberConfig(config: EtcdConfig, own: OwnAddress | undefined): EtcdConfig {
  if (own === undefined) return withDefaults({ name: "local", listenPeerUrls: [], listenClientUrls: [] }, config);
  const hasTls = hasSecret(config) || config.certFile !== undefined || config.autoTls === true;
  const scheme = hasTls && (config.allowPlaintext ?? "none") === "none" ? "https" : "http";
  const { url, listenHost } = own;
  if (isSecure(url) && !hasTls && config.listenClientUrls === undefined) {
    const message = "the peer port uses TLS, but the client port would not; set certFile and keyFile, or choose listenClientUrls";
    throw new ConfigError([{ setting: "certFile", message }]);
  }
  const [listened] =
    config.listenClientUrls === undefined ? [] : [config.listenClientUrls].flat().flatMap((text) => String(text).split(","));
  const client = parseUrl(listened ?? `${scheme}://localhost:${url.port === PEER_PORT ? CLIENT_PORT : 0}`);
  // A member rejects data of another name, and an IP address may pass from one replica to another.
  const name = isIP(url.host) === 0 ? url.host : hostname();
  const defaults: EtcdConfig = {
    name: url.port === PEER_PORT ? name : `${name}-${url.port}`,
    initialAdvertisePeerUrls: [url.text],
    listenPeerUrls: [withAddress(url, { host: listenHost }).text],
    listenClientUrls: [withAddress(client, { host: listenHost }).text],
    advertiseClientUrls: [withAddress(client, { host: url.host }).text],
  };
  return withDefaults(defaults, config);
}

/** Unlike a spread, an option that is `undefined` keeps its default. */
function withDefaults(defaults: EtcdConfig, config: EtcdConfig): EtcdConfig {
  return { ...defaults, ...Object.fromEntries(Object.entries(config).filter(([, value]) => value !== undefined)) };
}
