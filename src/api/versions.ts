/** The versions reported to clients: those of the etcd release whose behaviour holdfast follows. */
export const SERVER_VERSION = "3.7.5";
export const CLUSTER_VERSION = "3.7.0";
export const STORAGE_VERSION = "3.7.0";

/** Orders two versions by major and minor number. */
export function compareMinor(one: string, other: string): number {
  const [a, b] = [one, other].map((version) => version.split(".").map(Number));
  return (a?.[0] ?? 0) - (b?.[0] ?? 0) || (a?.[1] ?? 0) - (b?.[1] ?? 0);
}

/**
 * The storage version that etcd records in the database of a cluster of this version. etcd does
 * not start on a database with a later one than its own. Before 3.6 it recorded none.
 */
export function storedVersion(clusterVersion: string | undefined): string | undefined {
  return clusterVersion === undefined || compareMinor(clusterVersion, "3.6") < 0 ? undefined : clusterVersion;
}
