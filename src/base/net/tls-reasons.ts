/**
 * Translates TLS handshake errors into Go's texts, which etcd operators know and search for.
 * `src/net/tls` does the same for certificate errors.
 */

export const NO_HANDSHAKE = "tls: first record does not look like a TLS handshake";
export const SLOW_HANDSHAKE = "tls: the handshake took too long";

const TEXTS: Readonly<Record<string, string>> = {
  ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE: "tls: client didn't provide a certificate",
  ERR_SSL_HTTP_REQUEST: NO_HANDSHAKE,
  ERR_SSL_HTTPS_PROXY_REQUEST: NO_HANDSHAKE,
  ERR_SSL_WRONG_VERSION_NUMBER: NO_HANDSHAKE,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: NO_HANDSHAKE,
  ERR_SSL_UNSUPPORTED_PROTOCOL: "tls: client offered only unsupported versions",
  ERR_SSL_VERSION_TOO_LOW: "tls: client offered only unsupported versions",
  ERR_SSL_NO_SHARED_CIPHER: "tls: no cipher suite supported by both client and server",
  ERR_SSL_NO_APPLICATION_PROTOCOL: "tls: client requested unsupported application protocols",
  ERR_TLS_HANDSHAKE_TIMEOUT: "tls: the handshake took too long",
  ECONNRESET: "unexpected EOF",
};

/** Matches an alert from the peer, such as `ERR_SSL_TLSV1_ALERT_UNKNOWN_CA`. */
const ALERT = /^ERR_SSL_(?:SSLV3|TLSV1|TLSV13)_ALERT_(\w+)$/;
/** The alerts that Go names differently. */
const ALERT_TEXTS: Readonly<Record<string, string>> = {
  CERTIFICATE_EXPIRED: "expired certificate",
  CERTIFICATE_REVOKED: "revoked certificate",
  CERTIFICATE_UNKNOWN: "unknown certificate",
  PROTOCOL_VERSION: "protocol version not supported",
  UNKNOWN_CA: "unknown certificate authority",
};

/** Takes a Node error or its code. */
export function tlsReason(error: unknown): string {
  const { code, message } = error as { code?: unknown; message?: unknown };
  const name = typeof error === "string" ? error : typeof code === "string" ? code : "";
  // After a write, Node reports OpenSSL's reason only in the message.
  if (name === "EPROTO" && /wrong version number|packet length too long/.test(String(message))) return NO_HANDSHAKE;
  const alert = ALERT.exec(name)?.[1];
  if (alert !== undefined) return `remote error: tls: ${ALERT_TEXTS[alert] ?? alert.toLowerCase().replaceAll("_", " ")}`;
  return TEXTS[name] ?? (typeof message === "string" ? message : name);
}

/** Whether a handshake may have failed because the server speaks only plaintext. */
export function isNotTls(error: unknown): boolean {
  return error !== undefined && [NO_HANDSHAKE, TEXTS.ECONNRESET].includes(tlsReason(error));
}
