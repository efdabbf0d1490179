/** The headers of every request between etcd members, and their validation. */
import type { IncomingHttpHeaders } from "node:http";
import { hexId } from "../../../base/ids.ts";
import { type LocalIdentity, MIN_CLUSTER_VERSION, versionsFit } from "../handshake.ts";

/** Indicates that the sender also supports holdfast's frames. */
export const OWN_FRAMES_HEADER = "X-Holdfast-Frames";

export function etcdHeaders(self: LocalIdentity, peerUrls: readonly string[]): Record<string, string> {
  return {
    "X-Server-From": hexId(self.memberId),
    "X-Server-Version": self.serverVersion,
    "X-Min-Cluster-Version": MIN_CLUSTER_VERSION,
    "X-Etcd-Cluster-ID": hexId(self.clusterId),
    ...(peerUrls.length === 0 ? {} : { "X-PeerURLs": peerUrls.join(",") }),
    [OWN_FRAMES_HEADER]: "1",
  };
}

/**
 * Checks the version and then the cluster, in etcd's order. Undefined if the sender is accepted.
 */
export function refusalByHeaders(headers: IncomingHttpHeaders, self: LocalIdentity): string | undefined {
  if (!versionsFit(headers, self.serverVersion)) return "incompatible version";
  return headers["x-etcd-cluster-id"] === hexId(self.clusterId) ? undefined : "cluster ID mismatch";
}
