/**
 * A member names its cluster, its id and its current peer URLs when it dials. A replica sends the
 * same headers on `GET /members` to a cluster that was started without `joinCluster`.
 */
import type { IncomingMessage } from "node:http";
import { type ClusterId, hexId, type MemberId } from "../../base/ids.ts";
import { headerText, parseMemberId, parsePeerUrls } from "./handshake.ts";

export interface Announcement {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly peerUrls: readonly string[];
}

export function announcementHeaders({ clusterId, memberId, peerUrls }: Announcement): Record<string, string> {
  return { "X-Etcd-Cluster-Id": hexId(clusterId), "X-Server-From": hexId(memberId), "X-PeerURLs": peerUrls.join(",") };
}

export function announcementIn({ headers }: IncomingMessage): Announcement | undefined {
  const clusterId: bigint | undefined = parseMemberId(headerText(headers, "x-etcd-cluster-id"));
  const memberId = parseMemberId(headerText(headers, "x-server-from"));
  if (clusterId === undefined || memberId === undefined) return undefined;
  return { clusterId: clusterId as ClusterId, memberId, peerUrls: parsePeerUrls(headerText(headers, "x-peerurls")) };
}
