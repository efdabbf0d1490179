/** TLS options for `https://` endpoints, and the error for rejected certificates. */
import { GrpcCode } from "../../base/errors.ts";
import { ClientError } from "../errors.ts";

export type { TlsOptions as ClientTls } from "../../base/net/tls-options.ts";

/**
 * The client rejected the server's certificate, or the server rejected the client's. Nothing was
 * sent. The client tries the other endpoints first. If they fail the same way, it throws
 * immediately, because retrying would not help.
 */
export class CertificateError extends ClientError {
  readonly endpoint: string;
  readonly refusedBy: "client" | "server";

  constructor(endpoint: string, refusedBy: "client" | "server", why: string, options?: { cause?: unknown }) {
    const what =
      refusedBy === "client" ? "the certificate of the server is not trusted" : "the server did not accept the client's certificate";
    super("certificate-refused", GrpcCode.FailedPrecondition, `${endpoint} cannot be reached: ${what}: ${why}`, options);
    this.name = "CertificateError";
    this.endpoint = endpoint;
    this.refusedBy = refusedBy;
  }
}

/** OpenSSL's verification errors, and Node's error for a host name mismatch. */
const NOT_TRUSTED = /^(CERT_|UNABLE_TO_|SELF_SIGNED_CERT|DEPTH_ZERO_SELF_SIGNED|INVALID_(CA|PURPOSE)$|ERR_TLS_CERT_ALTNAME_INVALID$)/;
/** TLS alerts with which a server rejects a client certificate. */
const REFUSED = /^ERR_SSL_\w+_ALERT_(BAD_CERTIFICATE|CERTIFICATE_\w+|UNKNOWN_CA|UNSUPPORTED_CERTIFICATE|ACCESS_DENIED)$/;
/** The same two in the messages of Deno's `fetch`, whose errors have no code. */
const DENO_NOT_TRUSTED = /\(Connect\): invalid peer certificate/;
const DENO_REFUSED = /received fatal alert: (\w*Certificate|UnknownCA|AccessDenied)/;

/** Returns a `CertificateError` if a certificate caused the connection failure. */
export function certificateErrorOf(endpoint: string, failure: unknown): CertificateError | undefined {
  const { code, message } = (failure ?? {}) as { code?: unknown; message?: unknown };
  const matches = (codes: RegExp, messages: RegExp): boolean =>
    typeof code === "string" ? codes.test(code) : messages.test(String(message));
  const refusedBy = matches(NOT_TRUSTED, DENO_NOT_TRUSTED) ? "client" : matches(REFUSED, DENO_REFUSED) ? "server" : undefined;
  return refusedBy === undefined ? undefined : new CertificateError(endpoint, refusedBy, String(message ?? code), { cause: failure });
}

export function isCertificateRefused(error: unknown): boolean {
  return ClientError.is(error) && error.reason === "certificate-refused";
}
