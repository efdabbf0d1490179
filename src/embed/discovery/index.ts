/** Discovers the initial cluster through a registry in another etcd, or through SRV records. */
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { BootstrapError, type ServerConfig } from "../../server/index.ts";

export type InitialCluster = ServerConfig["initialCluster"];

export type Discovery =
  /**
   * Members register under `/_etcd/registry/<token>/` in a running etcd until the expected size is
   * reached.
   */
  | {
      readonly kind: "registry";
      readonly token: string;
      readonly endpoints: readonly string[];
      readonly dialTimeoutMs: number;
      readonly requestTimeoutMs: number;
      readonly credentials: { readonly username: string; readonly password: string } | undefined;
      /** Absolute paths. Only for endpoints with `https://`. */
      readonly tls: {
        readonly caFile: string | undefined;
        readonly certFile: string | undefined;
        readonly keyFile: string | undefined;
        readonly skipVerify: boolean;
      };
    }
  /** `_etcd-server[-ssl][-<serviceName>]._tcp.<domain>` */
  | { readonly kind: "dns"; readonly domain: string; readonly serviceName: string };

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
