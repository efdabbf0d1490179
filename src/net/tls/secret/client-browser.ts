/** Stands for client.ts in the type check for browsers. */
import type { TlsOptions } from "../../../base/net/tls-options.ts";

export function withCertificates(_tls: TlsOptions): TlsOptions {
  throw new Error("the client for browsers cannot use a cluster secret: use holdfast/client for Node");
}
