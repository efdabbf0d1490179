/** How the samples' members were started, and are started again. */
import type { ClusterToJoin } from "../../src/embed/start-in-cluster.ts";
import type { EtcdConfig } from "../../src/index.ts";

export function peerUrl(name: string): string {
  return `http://${name}.test:2380`;
}

/** `others` are members that found the cluster with this one. */
export function memberConfig(name: string, dataDir: string, others: readonly string[] = []): EtcdConfig {
  return {
    name,
    dataDir,
    listenClientUrls: ["http://127.0.0.1:0"],
    advertiseClientUrls: `http://${name}.test:2379`,
    listenPeerUrls: [],
    initialAdvertisePeerUrls: peerUrl(name),
    initialCluster: [name, ...others].map((one) => `${one}=${peerUrl(one)}`).join(","),
    heartbeatInterval: 20,
    electionTimeout: 200,
    bcryptCost: 4,
  };
}

/** For `holdfast join` with this member as the only founder. */
export function joiningConfig(name: string, dataDir: string): { readonly config: EtcdConfig; readonly cluster: ClusterToJoin } {
  const { initialCluster: _, ...config } = memberConfig(name, dataDir);
  return { config, cluster: { founders: [peerUrl(name)], endsForGood: async () => false } };
}
