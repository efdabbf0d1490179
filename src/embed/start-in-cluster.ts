/**
 * Starts a replica: a member that finds its cluster by the join protocol
 * (docs/internals/adr/0017-joining.md). `holdfast join` and `joinCluster` both run on it.
 */

import { MAX_VOTERS_DEFAULT, MEMBERS_MAX, tokenDigest } from "../add-ons/joining/index.ts";
import { podNamespace } from "../add-ons/joining/member/stateful-set.ts";
import { ConfigError, type EtcdConfig, resolveConfig } from "../config/config.ts";
import { parseUrl } from "../config/urls.ts";
import type { InternalStartOptions } from "./instance/start-options.ts";
import type { ClusterToJoin } from "./replica/cluster-to-join.ts";
import { type EtcdServer, startEtcd } from "./start-etcd.ts";

export { isScaledAway, replicaCount, SERVICE_ACCOUNT } from "../add-ons/joining/member/stateful-set.ts";
export { type ClusterToJoin, maxVotersProblem } from "./replica/cluster-to-join.ts";
export { enableAuthentication, rootPasswordProblem } from "./replica/root-password.ts";

/** Resolves once the replica has a cluster. @throws what {@link startEtcd} throws */
export async function startInCluster(config: EtcdConfig, options: InternalStartOptions, cluster: ClusterToJoin): Promise<EtcdServer> {
  const resolved = resolveConfig(config);
  const { dataDirectory, walDirectory, inMemory, initialClusterToken } = resolved.server;
  if (inMemory || walDirectory !== `${dataDirectory}/member/wal`) {
    const message = "a member that joins automatically must keep all of its data in its data directory";
    throw new ConfigError([{ setting: "wal-dir", message }]);
  }
  const { founders, dns, serviceNames, credentials, knownCluster, impliesMinVoters } = cluster;
  const { bootstrap, maxVoters = MAX_VOTERS_DEFAULT, isStandalone = false, ephemeral = false } = cluster;
  if (ephemeral && (dns !== undefined || founders.length > 0) && resolved.backup === undefined && bootstrap === undefined) {
    const message =
      "ephemeral replicas lose all data when they stop; set --backup-url, or set bootstrap if the cluster may start empty then";
    throw new ConfigError([{ setting: "ephemeral", message }]);
  }
  const failover = resolved.record?.failoverMs !== undefined;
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
    replica: { service, dns, bootstrap, maxVoters, knownCluster, isStandalone, ephemeral, failover, impliesMinVoters },
    access: { credentials, tls, port: resolved.tls.client },
  };
  // Root may add the replicas through the member API, which limits the learners.
  return startEtcd({ ...config, maxLearners: config.maxLearners ?? MEMBERS_MAX }, { ...options, join });
}
