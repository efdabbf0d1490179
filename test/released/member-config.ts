/** How the samples' members were started, and are started again. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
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

/** The flags that restore a backup to a single-node cluster. */
export function restoreFlags(name: string, dataDir: string): string[] {
  const url = peerUrl(name);
  return ["--data-dir", dataDir, "--name", name, "--initial-cluster", `${name}=${url}`, "--initial-advertise-peer-urls", url];
}

/** The arguments that read the sample of a continuous backup. An encrypted one includes its key. */
export function backupSource(directory: string): string[] {
  const identity = join(directory, "identity");
  return [pathToFileURL(join(directory, "backup")).href, ...(existsSync(identity) ? ["--identity", identity] : [])];
}

/** For `holdfast join` with this member as the only founder. */
export function joiningConfig(name: string, dataDir: string): { readonly config: EtcdConfig; readonly cluster: ClusterToJoin } {
  const { initialCluster: _, ...config } = memberConfig(name, dataDir);
  return { config, cluster: { founders: [peerUrl(name)] } };
}
