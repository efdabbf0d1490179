/** OpenSSL's and Node's names for the same reasons: programs know them. */
export type RefusalCode =
  | "CERT_CHAIN_TOO_LONG"
  | "CERT_HAS_EXPIRED"
  | "CERT_NOT_YET_VALID"
  | "CERT_REJECTED"
  | "DEPTH_ZERO_SELF_SIGNED_CERT"
  | "ERR_TLS_CERT_ALTNAME_INVALID"
  | "INVALID_CA"
  | "INVALID_PURPOSE"
  | "UNABLE_TO_VERIFY_LEAF_SIGNATURE";

/**
 * A rejected certificate. The reason uses Go's TLS texts, which etcd operators know and search for.
 */
export class VerificationError extends Error {
  readonly code: RefusalCode;
  /** The message without its common prefix. */
  readonly why: string;

  constructor(code: RefusalCode, why: string) {
    super(`tls: failed to verify certificate: ${why}`);
    this.name = "VerificationError";
    this.code = code;
    this.why = why;
  }
}
