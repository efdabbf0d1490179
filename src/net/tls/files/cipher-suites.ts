/**
 * Cipher suites by the names that Go gives them, and what OpenSSL calls the same. Those of TLS 1.3
 * are always on and cannot be chosen, here as there.
 */
import { lateBuiltin } from "../../../base/system/builtin.ts";

const OPENSSL_NAMES: Readonly<Record<string, string>> = {
  TLS_RSA_WITH_AES_128_CBC_SHA: "AES128-SHA",
  TLS_RSA_WITH_AES_256_CBC_SHA: "AES256-SHA",
  TLS_RSA_WITH_AES_128_CBC_SHA256: "AES128-SHA256",
  TLS_RSA_WITH_AES_128_GCM_SHA256: "AES128-GCM-SHA256",
  TLS_RSA_WITH_AES_256_GCM_SHA384: "AES256-GCM-SHA384",
  TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA: "ECDHE-ECDSA-AES128-SHA",
  TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA: "ECDHE-ECDSA-AES256-SHA",
  TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA: "ECDHE-RSA-AES128-SHA",
  TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA: "ECDHE-RSA-AES256-SHA",
  TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256: "ECDHE-ECDSA-AES128-SHA256",
  TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256: "ECDHE-RSA-AES128-SHA256",
  TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256: "ECDHE-ECDSA-AES128-GCM-SHA256",
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256: "ECDHE-RSA-AES128-GCM-SHA256",
  TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384: "ECDHE-ECDSA-AES256-GCM-SHA384",
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384: "ECDHE-RSA-AES256-GCM-SHA384",
  TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: "ECDHE-ECDSA-CHACHA20-POLY1305",
  TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256: "ECDHE-RSA-CHACHA20-POLY1305",
  // Their names before Go 1.14, which hardening guides still have.
  TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305: "ECDHE-ECDSA-CHACHA20-POLY1305",
  TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305: "ECDHE-RSA-CHACHA20-POLY1305",
  // Too weak for most builds of OpenSSL.
  TLS_RSA_WITH_RC4_128_SHA: "RC4-SHA",
  TLS_RSA_WITH_3DES_EDE_CBC_SHA: "DES-CBC3-SHA",
  TLS_ECDHE_ECDSA_WITH_RC4_128_SHA: "ECDHE-ECDSA-RC4-SHA",
  TLS_ECDHE_RSA_WITH_RC4_128_SHA: "ECDHE-RSA-RC4-SHA",
  TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA: "ECDHE-RSA-DES-CBC3-SHA",
};

const ALWAYS_ON: ReadonlySet<string> = new Set(["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"]);

/** HTTP/2 requires one of these (RFC 9113 section 9.2.2), and so does etcd. */
const HTTP2_REQUIRED = ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"];

/** The first name that nothing knows; undefined if there is none. */
export function unknownCipherSuite(names: readonly string[]): string | undefined {
  return names.find((name) => !Object.hasOwn(OPENSSL_NAMES, name) && !ALWAYS_ON.has(name));
}

/** Those that Go has and this runtime has not. */
export function missingCipherSuites(names: readonly string[]): readonly string[] {
  if (names.length === 0) return [];
  const present = new Set(lateBuiltin<typeof import("node:tls")>("node:tls").getCiphers());
  return names.filter((name) => {
    const own = OPENSSL_NAMES[name];
    return own !== undefined && !present.has(own.toLowerCase());
  });
}

export function suitHttp2(names: readonly string[]): boolean {
  return names.length === 0 || names.some((name) => HTTP2_REQUIRED.includes(name));
}

/** For OpenSSL; undefined: what Node prefers. */
export function opensslCiphers(names: readonly string[]): string | undefined {
  const missing = missingCipherSuites(names);
  const chosen = names.flatMap((name) => (missing.includes(name) ? [] : (OPENSSL_NAMES[name] ?? [])));
  return chosen.length === 0 ? undefined : chosen.join(":");
}
