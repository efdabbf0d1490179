/** This member's TLS certificates and requirements, and the checks beyond chain verification. */

import type { SecureContext, SecureContextOptions, TLSSocket } from "node:tls";
import type { Clock } from "../../base/clock.ts";
import { lateBuiltin } from "../../base/system/builtin.ts";
import { sharedLookup } from "../../base/system/lookup.ts";
import { authoritiesIn, certificatesIn, type PemFiles, systemAuthorities } from "./authorities.ts";
import { connectSecurely } from "./connect.ts";
import { addressRefusal } from "./peer-address.ts";
import type { VerifiedPeer } from "./verification.ts";
import type { Certificate } from "./x509/certificate.ts";
import type { CertificatePool } from "./x509/chain.ts";
import { isForHost } from "./x509/hosts.ts";

/** Of one kind of port: the clients' or the peers'. */
export interface TlsIdentity {
  /** Requires a client certificate signed by a trusted CA. */
  readonly demandsCertificates: boolean;
  /** If not empty, a certificate must have one of these common names. */
  readonly allowedCommonNames: readonly string[];
  /** If not empty, a certificate must be good for one of these hosts. */
  readonly allowedHostnames: readonly string[];
  /** Requires the client's address to match its certificate, if that names any host or address. */
  readonly checksAddresses: boolean;
  /** Outgoing connections check the revocation list too. In etcd, only listeners do. */
  readonly rejectsRevokedServers?: boolean;
  /**
   * Each member generated its own certificate, so connections are encrypted but not authenticated.
   */
  readonly selfSigned: boolean;
  /** If set, `http://` URLs use TLS too, and this says whether plaintext still works there. */
  readonly plaintext?: "allowed" | "rejected" | undefined;
  readonly isFromSecret?: boolean;
  /** The name that is verified instead of a peer's host. */
  readonly memberName?: string | undefined;
  /** Another certificate than the current one, for a client that has requested this name. */
  contextFor?(serverName: string): SecureContext | undefined;
  /**
   * The material for a new connection, which is how certificate reload takes effect. Called per
   * connection, so it must be fast. Returns the same object while nothing has changed.
   */
  current(): TlsMaterial;
}

export interface TlsMaterial {
  /** For accepted connections. `ca` holds the trusted CAs, by default the system's. */
  readonly accept: SecureContextOptions;
  /** For connections that are dialled. */
  readonly dial: SecureContextOptions;
  /** Serial numbers of revoked certificates, in lower-case hexadecimal with whole bytes. */
  readonly revoked: ReadonlySet<string> | undefined;
}

const NOT_ALLOWED = "client certificate authentication failed";

/** The trusted CAs for accepted connections. */
export function authoritiesOf({ accept: { ca } }: TlsMaterial): CertificatePool {
  return ca === undefined ? systemAuthorities() : authoritiesIn(ca as PemFiles);
}

/**
 * Replicas behind one DNS name may have a certificate for that name instead of their changing
 * addresses. A replica with such a certificate expects the same of the others.
 */
export function behindName(identity: TlsIdentity, name: string, ownAddress: string): TlsIdentity {
  const [own] = certificatesIn((identity.current().accept.cert ?? "") as string | Uint8Array);
  if (own === undefined || !isForHost(own, name) || isForHost(own, ownAddress)) return identity;
  // A closing replica may have left the name already, so its certificate counts and not its address.
  const allowedHostnames = identity.allowedHostnames.length > 0 ? identity.allowedHostnames : [name];
  return { ...identity, memberName: name, checksAddresses: false, allowedHostnames, current: () => identity.current() };
}

export type PeerPlace =
  | { readonly host: string; readonly port: number; readonly localAddress?: string | undefined }
  /** A socket file. */
  | { readonly path: string };

/** Parsing the key and the certificate costs about as much CPU time as the handshake itself. */
const dialContexts = new WeakMap<SecureContextOptions, SecureContext>();

function dialContextOf(dial: SecureContextOptions): SecureContext {
  const context = dialContexts.get(dial) ?? lateBuiltin<typeof import("node:tls")>("node:tls").createSecureContext({ ...dial, ca: [] });
  dialContexts.set(dial, context);
  return context;
}

/**
 * Dials a peer with our certificate, and with the same demands on its certificate as on those of
 * peers that dial us.
 */
export function connectToPeer(
  identity: TlsIdentity | undefined,
  where: PeerPlace & { readonly servername?: string },
  clock: Clock,
): TLSSocket {
  const dial = identity?.current().dial;
  return connectSecurely({
    ...(dial === undefined ? {} : { secureContext: dialContextOf(dial) }),
    ...where,
    lookup: sharedLookup,
    clock,
    ca: dial?.ca as PemFiles | undefined,
    verifiedHost: identity?.memberName ?? ("path" in where ? "localhost" : where.host),
    verifies: identity?.selfSigned !== true,
    check: (peer) => {
      if (identity === undefined) return;
      if (!isAllowed(identity, peer.certificate)) throw new Error(NOT_ALLOWED);
      const revocation = identity.rejectsRevokedServers === true ? revocationOf(identity.current(), peer) : undefined;
      if (revocation !== undefined) throw new Error(revocation);
    },
  });
}

/**
 * Why a verified peer is rejected anyway; undefined if it is accepted. `from` is its address, if
 * any.
 */
export async function refusalOf(
  identity: TlsIdentity,
  material: TlsMaterial,
  peer: VerifiedPeer,
  from: string | undefined,
): Promise<string | undefined> {
  if (!isAllowed(identity, peer.certificate)) return NOT_ALLOWED;
  if (identity.checksAddresses && from !== undefined) {
    const stranger = await addressRefusal(peer.certificate, from);
    if (stranger !== undefined) return stranger;
  }
  return revocationOf(material, peer);
}

function revocationOf({ revoked }: TlsMaterial, { involved }: VerifiedPeer): string | undefined {
  const gone = involved.find(({ serial }) => revoked?.has(serial));
  return gone === undefined ? undefined : `transport: certificate serial ${gone.serial} revoked`;
}

function isAllowed({ allowedCommonNames, allowedHostnames }: TlsIdentity, certificate: Certificate): boolean {
  if (allowedCommonNames.length > 0) return allowedCommonNames.includes(certificate.commonName);
  return allowedHostnames.length === 0 || allowedHostnames.some((host) => isForHost(certificate, host));
}
