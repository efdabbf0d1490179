/** Client certificates from cluster secrets. They are valid neither for a server nor on a peer port. */
import { MEMBER_NAME } from "../../../base/net/cluster-secret.ts";
import type { TlsOptions } from "../../../base/net/tls-options.ts";
import { type Issued, Issuer } from "./issuer.ts";

/** Without `user`, the client logs in as it would without a certificate. */
export function issueClientCertificate(secrets: readonly string[], user?: string, toMs?: number): Issued {
  return new Issuer(secrets, "client").issue({ user, hosts: [], uses: ["client"], toMs });
}

/** Replaces `secrets` by certificates. Such a client accepts a member at any address. */
export function withCertificates({ secrets = [], serverName = MEMBER_NAME }: TlsOptions, user?: string): TlsOptions {
  return { ...issueClientCertificate(secrets, user), serverName };
}
