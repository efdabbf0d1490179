/** The versions that a member reports to its peers and to joining members. */
import { CLUSTER_VERSION, SERVER_VERSION, STORAGE_VERSION } from "../../api/versions.ts";
import type { State } from "./state.ts";

export interface ReportedVersions {
  readonly etcdserver: string;
  readonly etcdcluster: string;
  readonly storage: string;
}

/**
 * etcd members raise the cluster version as soon as all members report a higher one, after which an
 * older etcd cannot rejoin. A member of a mixed cluster, or of a cluster with an earlier version,
 * therefore reports the cluster version as its own.
 */
export function reportedVersions({ clusterVersion, etcdRules }: Pick<State, "clusterVersion" | "etcdRules">): ReportedVersions {
  if (clusterVersion === undefined) return { etcdserver: SERVER_VERSION, etcdcluster: "not_decided", storage: "unknown" };
  return etcdRules || clusterVersion !== CLUSTER_VERSION
    ? { etcdserver: clusterVersion, etcdcluster: clusterVersion, storage: clusterVersion }
    : { etcdserver: SERVER_VERSION, etcdcluster: clusterVersion, storage: STORAGE_VERSION };
}
