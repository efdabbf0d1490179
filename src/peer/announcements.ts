/**
 * A member can announce its current peer URLs in the headers of `GET /members`. The receiver then
 * dials them as well as the URLs in the membership. Members that all restart with new addresses
 * have no other way to reach a quorum, which they need to update the membership.
 *
 * An announcement changes no stored state. The recorded URLs come first and an open connection is
 * kept, so a copy of a running member cannot take its place.
 */
import type { IncomingMessage } from "node:http";
import { type ClusterId, hexId, type MemberId } from "../base/ids.ts";
import { headerText, parseMemberId, parsePeerUrls } from "./handshake.ts";
import type { PeerAddress } from "./transport.ts";

export interface Announcement {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly peerUrls: readonly string[];
}

export function announcementHeaders({ clusterId, memberId, peerUrls }: Announcement): Record<string, string> {
  return { "X-Etcd-Cluster-Id": hexId(clusterId), "X-Server-From": hexId(memberId), "X-PeerURLs": peerUrls.join(",") };
}

export function announcementIn({ method, url, headers }: IncomingMessage): Announcement | undefined {
  if (method !== "GET" || url !== "/members") return undefined;
  const clusterId: bigint | undefined = parseMemberId(headerText(headers, "x-etcd-cluster-id"));
  const memberId = parseMemberId(headerText(headers, "x-server-from"));
  if (clusterId === undefined || memberId === undefined) return undefined;
  return { clusterId: clusterId as ClusterId, memberId, peerUrls: parsePeerUrls(headerText(headers, "x-peerurls")) };
}

/** The latest announcement of each member. */
export class AnnouncedUrls {
  readonly #urls = new Map<MemberId, readonly string[]>();

  note({ memberId, peerUrls }: Announcement): void {
    this.#urls.set(memberId, peerUrls);
  }

  /** Appends the announced URLs to those of `peers`, and forgets the URLs of all other senders. */
  addTo(peers: readonly PeerAddress[]): readonly PeerAddress[] {
    for (const sender of this.#urls.keys()) if (!peers.some(({ id }) => id === sender)) this.#urls.delete(sender);
    return peers.map(({ id, urls }) => ({ id, urls: [...new Set([...urls, ...(this.#urls.get(id) ?? [])])] }));
  }
}
