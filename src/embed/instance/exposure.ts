/** Determines which processes can use a member's ports. */

import type { Exposure } from "../../api/diagnostics.contract.ts";
import type { ConfigProblem, ListenUrl } from "../../config/config.ts";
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

const ANY_MACHINE = "so any machine that reaches it could read and change all data";
const OR_INSECURE = "or set --insecure if the network is trusted";

/** Why a replica must not start. With `--allow-plaintext=all`, the user has opened the port. */
export function openPeerPort(ports: Ports): ConfigProblem | undefined {
  if (ports.config.allowPlaintext === "all" || exposureOf(ports, false).peers !== "anyone") return undefined;
  const remedy = "set secret (ETCD_CLUSTER_SECRET for `holdfast join`) on all replicas";
  return { setting: "cluster-secret", message: `the peer port is not authenticated, ${ANY_MACHINE}; ${remedy}, ${OR_INSECURE}` };
}

/** Why a replica may serve only if its cluster has authentication enabled. */
export function openClientPort(ports: Ports): ConfigProblem | undefined {
  if (ports.config.allowPlaintext !== "none" || !exposureOf(ports, false).clients) return undefined;
  const [setting, remedy] =
    ports.tls.client === undefined
      ? ["cluster-secret", "set secret (ETCD_CLUSTER_SECRET for `holdfast join`), enable authentication"]
      : ["client-cert-auth", "require certificates with --client-cert-auth and --trusted-ca-file, enable authentication"];
  const ofSecret = ports.tls.peer?.isFromSecret === true ? " (the secret does not protect a port that has --cert-file)" : "";
  return { setting, message: `the client port is not authenticated${ofSecret}, ${ANY_MACHINE}; ${remedy}, ${OR_INSECURE}` };
}

/** The reminder for a replica whose user has opened a port with `--allow-plaintext`. */
export function plaintextWarning(ports: Ports, hasAuthentication: boolean): string | undefined {
  const { peers, clients } = exposureOf(ports, hasAuthentication);
  if (peers !== "anyone" && !clients) return undefined;
  const remedy = peers === "anyone" ? "finish the move to TLS by deploying with a secret and without" : "enable authentication, or remove";
  return `the ${peers === "anyone" ? "peer" : "client"} port is not authenticated, ${ANY_MACHINE}; ${remedy} allowPlaintext (--allow-plaintext)`;
}

function isOpen({ secure }: ListenUrl, identity: TlsIdentity | undefined): boolean {
  return identity?.demandsCertificates !== true || !(secure || identity.plaintext === "rejected");
}

function isOnNetwork(url: ListenUrl): boolean {
  return url.kind === "tcp" && !/^(127\.|::1$)/.test(url.host);
}
