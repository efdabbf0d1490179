/** The single place that verifies certificates, for clients, peers and servers. */
import { isSignedBy } from "./signatures.ts";
import { RSA_BITS_MIN } from "./x509/algorithms.ts";
import { type Certificate, readCertificate } from "./x509/certificate.ts";
import { CertificatePool, findChain } from "./x509/chain.ts";
import { DerError } from "./x509/der.ts";
import { VerificationError } from "./x509/verification-error.ts";

/** A peer that presented a valid certificate. */
export interface VerifiedPeer {
  readonly certificate: Certificate;
  /** All presented certificates, and those of the verified chain. */
  readonly involved: readonly Certificate[];
}

export interface VerificationRules {
  readonly authorities: CertificatePool;
  /** For which side of a connection the certificate was shown. */
  readonly usage: "server" | "client";
  /** The host that it must be valid for. */
  readonly host?: string | undefined;
  readonly nowMs: number;
}

/** Larger ones cost more than they can be worth. */
const RSA_BITS_MAX = 8192;

/** `shown` has the certificates in DER, the one in question first. @throws VerificationError */
export function verifyCertificates(shown: readonly Uint8Array[], rules: VerificationRules): VerifiedPeer {
  const [certificate, ...others] = shown.map(read);
  if (certificate === undefined) throw new VerificationError("CERT_REJECTED", "x509: there is no certificate");
  const chain = findChain({ ...rules, certificate, others: new CertificatePool(others), isSignedBy });
  checkOwnKey(certificate);
  return { certificate, involved: [...new Set([certificate, ...others, ...chain])] };
}

/** The handshake was signed with this key. OpenSSL accepts weaker keys for that than Go does. */
function checkOwnKey({ keyKind }: Certificate): void {
  if (keyKind === undefined) throw new VerificationError("CERT_REJECTED", "tls: the certificate has an unsupported public key");
  if (keyKind.strong) return;
  const why =
    (keyKind.bits ?? 0) < RSA_BITS_MIN
      ? `crypto/rsa: ${keyKind.bits}-bit keys are insecure; use a key of 2048 bits or more`
      : "crypto/rsa: the public key has an invalid modulus or exponent";
  throw new VerificationError("CERT_REJECTED", why);
}

function read(raw: Uint8Array): Certificate {
  try {
    const certificate = readCertificate(raw);
    if ((certificate.keyKind?.bits ?? 0) <= RSA_BITS_MAX) return certificate;
  } catch (error) {
    if (error instanceof DerError) throw new VerificationError("CERT_REJECTED", `tls: failed to parse certificate: x509: ${error.message}`);
    throw error;
  }
  throw new VerificationError("CERT_REJECTED", `tls: a certificate contains an RSA key larger than ${RSA_BITS_MAX} bits`);
}

/**
 * The certificates presented in the handshake, in order. Node returns them only once per
 * connection.
 */
export function shownCertificates(socket: import("node:tls").TLSSocket): Uint8Array[] {
  const shown: Uint8Array[] = [];
  for (let one = socket.getPeerX509Certificate(); one !== undefined; one = one.issuerCertificate) shown.push(one.raw);
  return shown;
}
