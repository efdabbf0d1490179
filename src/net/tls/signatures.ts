/**
 * Verifies that a certificate is signed by another's key. OpenSSL parses them slowly and clients
 * reconnect often, so successes are cached. The result depends only on the bytes. Dates, names and
 * revocation are checked elsewhere, every time.
 */
import { builtin } from "../../base/system/builtin.ts";

const KNOWN_MAX = 4096;

/** Digests of both certificates, oldest first. */
const known = new Set<string>();

/** Both in DER. */
export function isSignedBy(certificate: Uint8Array, issuer: Uint8Array): boolean {
  const crypto = builtin<typeof import("node:crypto")>("node:crypto");
  if (crypto === undefined) return false;
  const digest = crypto.createHash("sha256").update(`${certificate.length} `).update(certificate).update(issuer).digest("base64");
  if (known.has(digest)) return true;
  try {
    if (!new crypto.X509Certificate(certificate).verify(new crypto.X509Certificate(issuer).publicKey)) return false;
  } catch {
    return false; // One of them is beyond OpenSSL.
  }
  const [oldest] = known;
  if (oldest !== undefined && known.size >= KNOWN_MAX) known.delete(oldest);
  known.add(digest);
  return true;
}
