/** Discovers the initial cluster through a registry in another etcd, or through SRV records. */
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Discovery } from "../../config/index.ts";
import { BootstrapError, type ServerConfig } from "../../server/index.ts";

export type InitialCluster = ServerConfig["initialCluster"];

export interface DiscoveryOptions {
  readonly discovery: Discovery;
  readonly config: Pick<ServerConfig, "name" | "initialAdvertisePeerUrls" | "initialClusterState">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Ends the search. */
  readonly signal: AbortSignal;
}

/**
 * The members of the new cluster, this one among them. Waits for the others as long as it takes.
 * @throws BootstrapError, DiscoveryError, the signal's reason
 */
export async function discoverCluster(options: DiscoveryOptions): Promise<InitialCluster> {
  const { discovery, config } = options;
  // On demand: neither DNS nor a client over the network is needed otherwise.
  if (discovery.kind === "dns") return (await import("./dns.ts")).clusterFromDns({ ...options, discovery });
  if (config.initialClusterState === "existing") {
    throw new BootstrapError("discovery URL should not be set when joining existing initial cluster");
  }
  return (await import("./registry.ts")).joinRegistry({ ...options, discovery });
}
