/**
 * The HTTP handshake between members: the headers that a dialler sends and the checks that an
 * acceptor makes before any frame. The names and texts are etcd's (server/etcdserver/api/rafthttp).
 * The frames after the upgrade are holdfast's.
 */

import type { IncomingHttpHeaders } from "node:http";
import { type ClusterId, hexId, type MemberId } from "../../base/ids.ts";
import { parseHostUrl } from "../../base/net/host-url.ts";
import { HOLDFAST_VERSION } from "../../base/system/build-info.ts";
import { SECRET_REQUIRED } from "../tls/index.ts";
import type { PeerHandlers } from "./transport.ts";

/**
 * Offered in the `Upgrade` header; the number is the protocol version and fixes the layout of all
 * frames.
 */
export const RAFT_PROTOCOL = "holdfast-raft/1";
export const SNAPSHOT_PROTOCOL = "holdfast-snapshot/2";
export const RAFT_PATH = "/raft/stream";
export const SNAPSHOT_PATH = "/raft/snapshot";

/**
 * Declares that this member appends a proposal only in the term in which it was made (see Raft
 * `#handlePropose`). Every supported peer does, but 0.10.0 rejects a peer without this header.
 */
const PROPOSALS_HEADER = "X-Holdfast-Proposals";
const IN_THEIR_TERM = "in-their-term";

/** The sender's release of holdfast. A peer may omit it, so no check may require it. */
export const RELEASE_HEADER = "X-Holdfast-Release";

/** In a request and in the 101 response. A member that sends it understands stamp frames. */
export const INSTANCE_HEADER = "X-Holdfast-Instance";
export const STAMP_HEADER = "X-Holdfast-History";
export const STAMP_BYTES_MAX = 1024;
/** Rejects a second process with the id of a running member. */
export const DUPLICATE_STATUS = 409;

/** The dialler understands dial-back frames (routes.ts). */
export const DIALS_BACK_HEADER = "x-holdfast-dials-back";
/** The token of the dial-back frame that has requested this connection. */
export const DIAL_BACK_HEADER = "x-holdfast-dial-back";

/** Scripts such as Bitnami's entrypoint wait for these log messages of etcd. */
export const LOG_CONNECTED = "established TCP streaming connection with remote peer";
export const LOG_MISADDRESSED = "ignored streaming request; ID mismatch";

/** Sent with status 412: see `PeerHandlers.isSpared`. */
export const LEFT_CLUSTER = "this member has left the cluster with --force-new-cluster";
export const CLUSTER_MISMATCH = "cluster ID mismatch";
export const ADDRESSEE_MISMATCH = "to field mismatch";

/** Oldest server version that may talk to this one. */
export const MIN_CLUSTER_VERSION = "3.0.0";

export interface LocalIdentity {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly serverVersion: string;
}

export function dialHeaders(self: LocalIdentity, to: MemberId, peerUrls: readonly string[], protocol: string): Record<string, string> {
  const headers: Record<string, string> = {
    Connection: "Upgrade",
    Upgrade: protocol,
    "X-Server-From": hexId(self.memberId),
    "X-Server-Version": self.serverVersion,
    "X-Min-Cluster-Version": MIN_CLUSTER_VERSION,
    "X-Etcd-Cluster-ID": hexId(self.clusterId),
    "X-Raft-To": hexId(to),
    [PROPOSALS_HEADER]: IN_THEIR_TERM,
    [RELEASE_HEADER]: HOLDFAST_VERSION,
  };
  if (peerUrls.length > 0) headers["X-PeerURLs"] = peerUrls.join(",");
  return headers;
}

export function senderHeaders(instance: string, stamp: string | undefined): Record<string, string> {
  return { [INSTANCE_HEADER]: instance, ...(stamp === undefined ? {} : { [STAMP_HEADER]: stamp }) };
}

export function senderOf(headers: IncomingHttpHeaders): { readonly instance: string | undefined; readonly stamp: string | undefined } {
  return { instance: headerText(headers, INSTANCE_HEADER.toLowerCase()), stamp: headerText(headers, STAMP_HEADER.toLowerCase()) };
}

export type HandshakeOutcome =
  | { readonly ok: true; readonly from: MemberId; readonly peerUrls: readonly string[] }
  | { readonly ok: false; readonly status: number; readonly text: string };

/**
 * Checks the version, cluster, recipient and sender. The order decides which error a misconfigured
 * member receives.
 */
export function checkHandshake(
  headers: IncomingHttpHeaders,
  protocol: string,
  self: LocalIdentity,
  members: Pick<PeerHandlers, "isRemoved" | "isSpared">,
): HandshakeOutcome {
  if (!offers(headers.upgrade, protocol) || !versionsFit(headers, self.serverVersion)) return refusal(412, "incompatible version");
  if (headerText(headers, "x-etcd-cluster-id") !== hexId(self.clusterId)) return refusal(412, CLUSTER_MISMATCH);
  if (headerText(headers, "x-raft-to") !== hexId(self.memberId)) return refusal(412, ADDRESSEE_MISMATCH);
  const from = parseMemberId(headerText(headers, "x-server-from"));
  if (from === undefined) return refusal(404, "invalid from");
  if (members.isSpared?.(from) === true) return refusal(412, LEFT_CLUSTER);
  if (members.isRemoved(from)) return refusal(410, "removed member");
  // Two processes with one identity: neither may feed the other.
  if (from === self.memberId) return refusal(404, "invalid from");
  return { ok: true, from, peerUrls: parsePeerUrls(headerText(headers, "x-peerurls")) };
}

function refusal(status: number, text: string): HandshakeOutcome {
  return { ok: false, status, text };
}

/** The protocol in which to accept an upgrade on that path. Undefined for other paths. */
export function protocolFor(path: string | undefined): string | undefined {
  if (path === SNAPSHOT_PATH) return SNAPSHOT_PROTOCOL;
  return path === RAFT_PATH ? RAFT_PROTOCOL : undefined;
}

/** The Upgrade header may offer several protocols, best first. */
export function offers(header: string | undefined, protocol: string): boolean {
  return header?.split(",").some((name) => name.trim().toLowerCase() === protocol) === true;
}

export function headerText(headers: IncomingHttpHeaders, name: string): string | undefined {
  const value = headers[name];
  return typeof value === "string" ? value : undefined;
}

export function parseMemberId(text: string | undefined): MemberId | undefined {
  if (text === undefined || !/^[0-9a-f]{1,16}$/.test(text)) return undefined;
  const id = BigInt(`0x${text}`);
  return id === 0n ? undefined : (id as MemberId);
}

/** Each side's version must be at least the other's minimum (etcd: checkVersionCompatibility). */
export function versionsFit(headers: IncomingHttpHeaders, serverVersion: string): boolean {
  const theirs = parseVersion(headerText(headers, "x-server-version"));
  const theirMin = parseVersion(headerText(headers, "x-min-cluster-version"));
  const ours = parseVersion(serverVersion);
  const ourMin = parseVersion(MIN_CLUSTER_VERSION);
  if (theirs === undefined || theirMin === undefined || ours === undefined || ourMin === undefined) return false;
  return theirs >= ourMin && ours >= theirMin;
}

/**
 * A number that orders like the version; undefined for what is no version. Pre-release and build
 * parts are ignored.
 */
function parseVersion(text: string | undefined): number | undefined {
  const match = /^(\d{1,4})\.(\d{1,4})\.(\d{1,4})(?:[-+][0-9A-Za-z.+-]{0,64})?$/.exec(text ?? "");
  if (match === null) return undefined;
  return Number(match[1]) * 1e8 + Number(match[2]) * 1e4 + Number(match[3]);
}

const PEER_URLS_MAX = 16;

/** URLs on which an unknown sender says it can be reached. Wrong ones are left out. */
export function parsePeerUrls(text: string | undefined): readonly string[] {
  if (text === undefined) return [];
  const urls: string[] = [];
  for (const part of text.split(",", PEER_URLS_MAX)) {
    const url = part.trim();
    if (parsePeerUrl(url) !== undefined) urls.push(url);
  }
  return urls;
}

/** Where a peer URL leads, as Node's `listen` and `request` take it. */
export type PeerEndpoint = {
  readonly secure: boolean;
} & (
  | {
      /** Without the brackets of an IPv6 literal. */
      readonly host: string;
      readonly port: number;
    }
  | { readonly path: string }
);

/** Undefined for what is no URL of a peer. */
export function parsePeerUrl(url: string): PeerEndpoint | undefined {
  const socket = /^(unixs?):\/\/(.+)$/i.exec(url);
  if (socket !== null) return { secure: socket[1]?.toLowerCase() === "unixs", path: socket[2] ?? "" };
  const parsed = parseHostUrl(url);
  if (parsed === undefined) return undefined;
  const { protocol, port } = parsed.url;
  if ((protocol !== "http:" && protocol !== "https:") || parsed.host === "") return undefined;
  const secure = protocol === "https:";
  return { secure, host: parsed.host, port: port === "" ? (secure ? 443 : 80) : Number(port) };
}

const BAD_CERTIFICATE = "tls: bad certificate";
/**
 * The response to a member whose certificate is rejected, sent instead of a TLS alert. It is 401
 * because an etcd member that gets 403 or 410 considers itself removed and shuts down permanently.
 */
export const BAD_CERTIFICATE_ANSWER = [
  "HTTP/1.1 401 Unauthorized",
  ...["Content-Type: text/plain", `Content-Length: ${BAD_CERTIFICATE.length}`, "Connection: close"],
  ...["", BAD_CERTIFICATE],
].join("\r\n");

/** The error of a dialler that got that response, with etcd's text; undefined for any other. */
export function remoteTlsError(status: number | undefined, text: string): Error | undefined {
  if (status === 400 && text.includes(SECRET_REQUIRED)) return new Error("tls: it requires the cluster secret, and this member has none");
  return status === 401 && text === BAD_CERTIFICATE ? new Error(`remote error: ${text}`) : undefined;
}

export function isBadCertificate(error: unknown): boolean {
  return Error.isError(error) && error.message.endsWith(BAD_CERTIFICATE);
}

/** A TLS listener has responded, but this member lacks its CA, or a certificate of its own. */
export function lacksTlsSettings(error: unknown): boolean {
  return Error.isError(error) && /^tls: failed to verify certificate|tls: certificate required$/.test(error.message);
}

/** The destination options for an HTTP request. */
export function requestPlace(endpoint: PeerEndpoint): { socketPath: string } | { host: string; port: number } {
  return "path" in endpoint ? { socketPath: endpoint.path } : { host: endpoint.host, port: endpoint.port };
}
