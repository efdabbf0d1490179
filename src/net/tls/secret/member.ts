/** The TLS identity of a member's peer or client port, from the cluster secrets. */

import { constants } from "node:crypto";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";
import { MEMBER_NAME } from "../../../base/net/cluster-secret.ts";
import type { TlsSettings } from "../files/certificate-reload.ts";
import type { TlsIdentity, TlsMaterial } from "../identity.ts";
import { Issuer, type Purpose } from "./issuer.ts";

const NAMES_MAX = 32;

export interface SecretPort {
  readonly purpose: Purpose;
  /** The addresses that clients may dial. A client that dials a name gets a certificate for it. */
  readonly hosts: readonly string[];
  /** Supplies the allowed names and the revocation list. */
  readonly files: TlsIdentity;
}

export function secretIdentity({ secrets = [] }: TlsSettings, { purpose, hosts, files }: SecretPort): TlsIdentity {
  const issuer = new Issuer(secrets, purpose);
  const issueFor = (names: readonly string[]): SecureContextOptions => ({
    ...files.current().dial,
    ...issuer.issue({ hosts: names, uses: purpose === "peer" ? ["server", "client"] : ["server"] }),
  });
  const dial = issueFor([MEMBER_NAME, ...hosts]);
  const accept = { ...dial, secureOptions: constants.SSL_OP_NO_RENEGOTIATION | constants.SSL_OP_NO_TICKET };
  let material: TlsMaterial = { accept, dial, revoked: undefined };
  const byName = new Map<string, SecureContext>();
  return {
    demandsCertificates: true,
    allowedCommonNames: files.allowedCommonNames,
    allowedHostnames: files.allowedHostnames,
    checksAddresses: false,
    selfSigned: false,
    plaintext: files.plaintext,
    isFromSecret: true,
    memberName: MEMBER_NAME,
    current() {
      const { revoked } = files.current();
      if (revoked !== material.revoked) material = { accept, dial, revoked };
      return material;
    },
    contextFor(name) {
      if (purpose === "peer" || name === MEMBER_NAME || hosts.includes(name) || !/^[\w.-]{1,253}$/.test(name)) return undefined;
      const context = byName.get(name) ?? createSecureContext(issueFor([name]));
      if (byName.size >= NAMES_MAX) byName.clear();
      byName.set(name, context);
      return context;
    },
  };
}
