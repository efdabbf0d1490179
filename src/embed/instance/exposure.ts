/** Determines which processes can use a member's ports. */

import type { Exposure } from "../../api/diagnostics.contract.ts";
import type { ListenUrl } from "../../config/config.ts";
import { certificatesIn, type TlsIdentity } from "../../net/tls/index.ts";
import type { EmbedContext } from "./context.ts";

type Ports = Pick<EmbedContext, "config" | "tls">;

/** Which processes other than members the peer ports accept. */
export function peerExposure({ config, tls: { peer, client } }: Ports, urls: readonly ListenUrl[] = config.listen.peer): Exposure["peers"] {
  if (urls.length === 0) return undefined;
  if (peer === undefined || urls.some((url) => isOpen(url, peer))) return "anyone";
  if (peer.isFromSecret === true || peer.allowedCommonNames.length + peer.allowedHostnames.length > 0) return undefined;
  const [ofPeers, ofClients] = [peer, client].map((identity) => {
    const ca = identity?.current().accept.ca;
    return ca instanceof Uint8Array ? certificatesIn(ca) : undefined;
  });
  const signsClients = ofPeers?.some(({ subject, publicKey }) =>
    ofClients?.some((ca) => ca.publicKey === publicKey || (ca.issuer === subject && ca.subject !== subject)),
  );
  // Without a CA file, the system's CAs are trusted.
  return signsClients === false ? undefined : "clients";
}

/** Those that need no certificate. */
export function openClientUrls({ config: { listen }, tls }: Ports): ListenUrl[] {
  return [...listen.client, ...listen.clientHttp].filter((url) => url.kind === "tcp" && isOpen(url, tls.client));
}

/** What other machines can use. Nothing with `--insecure`, by which the operator has accepted it. */
export function exposureOf(ports: Ports, hasAuthentication: boolean): Exposure {
  const { listen, insecure } = ports.config;
  if (insecure) return { clients: false };
  const peers = peerExposure(ports, listen.peer.filter(isOnNetwork));
  return {
    // Without authentication, a client can read and write everything anyway.
    peers: peers === "clients" && !hasAuthentication ? undefined : peers,
    clients: !hasAuthentication && openClientUrls(ports).some(isOnNetwork),
  };
}

/** The warning for a replica that other machines can use without any credential. */
export function exposureWarning(ports: Ports, hasAuthentication: boolean): string | undefined {
  const { peers, clients } = exposureOf(ports, hasAuthentication);
  if (peers !== "anyone" && !clients) return undefined;
  const remedy =
    ports.tls.peer?.plaintext === "allowed"
      ? "finish the move to TLS by deploying without allowPlaintext (--allow-plaintext)"
      : peers === "anyone"
        ? "set secret (--cluster-secret-file) on all replicas"
        : "enable authentication";
  return (
    `the ${peers === "anyone" ? "peer" : "client"} port is not authenticated, so any machine that reaches it can read and change all data; ` +
    `${remedy}, or set insecure (--insecure) if the network is trusted`
  );
}

function isOpen({ secure }: ListenUrl, identity: TlsIdentity | undefined): boolean {
  return identity?.demandsCertificates !== true || !(secure || identity.plaintext === "rejected");
}

function isOnNetwork(url: ListenUrl): boolean {
  return url.kind === "tcp" && !/^(127\.|::1$)/.test(url.host);
}
