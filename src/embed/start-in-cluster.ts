/**
 * Starts a replica: a member that finds its cluster by the join protocol
 * (docs/internals/adr/0017-joining.md). `holdfast join` and `joinCluster` both run on it.
 */

import type { Credentials } from "../client/index.ts";
import { ConfigError, type EtcdConfig, resolveConfig } from "../config/config.ts";
import { parseUrl } from "../config/urls.ts";
import { MAX_VOTERS_DEFAULT, MEMBERS_MAX, type ReplicaConfig, tokenDigest } from "../server/index.ts";
import type { InternalStartOptions } from "./handle/etcd-server.ts";
import { podNamespace } from "./joining/stateful-set.ts";
import { type EtcdServer, startEtcd } from "./start-etcd.ts";

export { enableAuthentication, rootPasswordProblem } from "./joining/root-password.ts";
export { isScaledAway, SERVICE_ACCOUNT } from "./joining/stateful-set.ts";

export interface ClusterToJoin extends Pick<ReplicaConfig, "dns" | "knownCluster" | "impliesMinVoters"> {
  readonly bootstrap?: boolean | undefined;
  readonly maxVoters?: number | undefined;
  readonly shrinkOnClose?: boolean | undefined;
  readonly isStandalone?: boolean;
  /** The peer URLs of the founders. Empty with `dns`, and for a store that one machine uses. */
  readonly founders: readonly string[];
  /** Default: the DNS name. */
  readonly serviceNames?: readonly string[] | undefined;
  /** Root's credentials, for a cluster that admits members only through the member API. */
  readonly credentials?: Credentials | undefined;
}

/** Resolves once the replica has a cluster. @throws what {@link startEtcd} throws */
export async function startInCluster(config: EtcdConfig, options: InternalStartOptions, cluster: ClusterToJoin): Promise<EtcdServer> {
  const resolved = resolveConfig(config);
  const { dataDirectory, walDirectory, inMemory, initialClusterToken } = resolved.server;
  if (inMemory || walDirectory !== `${dataDirectory}/member/wal`) {
    const message = "a member that joins automatically must keep all of its data in its data directory";
    throw new ConfigError([{ setting: "wal-dir", message }]);
  }
  const { founders, dns, serviceNames, credentials, knownCluster, shrinkOnClose, impliesMinVoters } = cluster;
  const { bootstrap = true, maxVoters = MAX_VOTERS_DEFAULT, isStandalone = false } = cluster;
  const hosts = (dns === undefined ? founders : [dns.url]).map((url) => parseUrl(url).host);
  const service = {
    token: tokenDigest(initialClusterToken),
    names: serviceNames ?? (dns === undefined ? [] : hosts),
    peers: founders,
    // A longer name includes the namespace, or is not one of Kubernetes.
    namespace: serviceNames === undefined && hosts.every((host) => host.split(".").length <= 2) ? podNamespace() : undefined,
  };
  const tls = {
    ca: config.trustedCaFile || config.peerTrustedCaFile || undefined,
    cert: config.clientCertFile || config.certFile || undefined,
    key: config.clientKeyFile || config.keyFile || undefined,
  };
  const join = {
    replica: { service, dns, bootstrap, maxVoters, knownCluster, isStandalone, keepsVoters: shrinkOnClose === false, impliesMinVoters },
    access: { credentials, tls, port: resolved.tls.client },
  };
  // Root may add the replicas through the member API, which limits the learners.
  return startEtcd({ ...config, maxLearners: config.maxLearners ?? MEMBERS_MAX }, { ...options, join });
}

/** What is wrong with a limit for the voters, if anything is. */
export function maxVotersProblem(value: unknown): string | undefined {
  return [3, 5, 7, 9].includes(value as number) ? undefined : `must be 3, 5, 7 or 9, not ${JSON.stringify(value)}`;
}
