import type { ServerConfig, ServerDependencies } from "../../../server/config/config.ts";

/** A replica ignores the cluster flags. With a token, it founds a cluster as its only member. */
export function replicaFlags(config: ServerConfig, token: string | undefined): ServerConfig {
  const initialCluster = [{ name: config.name, urls: config.initialAdvertisePeerUrls }];
  if (token === undefined) return { ...config, initialCluster, initialClusterState: "existing" };
  return { ...config, initialCluster, initialClusterState: "new", initialClusterToken: token };
}

/** A cluster that is founded a second time must not have the ids of the first. */
export function newClusterToken(config: ServerConfig, { random }: Pick<ServerDependencies, "random">): string {
  return `${config.initialClusterToken}-${random.bits64().toString(16)}`;
}
