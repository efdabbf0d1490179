/** The validity periods of the certificates that this member currently uses. */
import type { CertificateTimes } from "../../../api/diagnostics.contract.ts";
import { certificatesIn, type TlsIdentity, type TlsMaterial } from "../../../net/tls/index.ts";

/** A cache per loaded set of TLS files, so that certificates are parsed once per reload. */
const known = new WeakMap<TlsMaterial, readonly CertificateTimes[]>();

export function certificateTimes(client: TlsIdentity | undefined, peer: TlsIdentity | undefined): readonly CertificateTimes[] {
  return [...timesOf(client, "--"), ...timesOf(peer, "--peer-")];
}

function timesOf(identity: TlsIdentity | undefined, flags: string): readonly CertificateTimes[] {
  if (identity === undefined) return [];
  const material = identity.current();
  return known.getOrInsertComputed(material, () => read(material, flags, identity.selfSigned));
}

function read({ accept, dial }: TlsMaterial, flags: string, selfSigned: boolean): CertificateTimes[] {
  const all = (file: unknown) => (file instanceof Uint8Array ? certificatesIn(file) : []);
  const named = {
    [selfSigned ? "auto-tls" : "cert-file"]: all(accept.cert)[0],
    "client-cert-file": dial.cert === accept.cert ? undefined : all(dial.cert)[0],
    // Replaced CAs often stay in the bundle, which remains usable until its last CA expires.
    "trusted-ca-file": all(accept.ca).sort((a, b) => b.notAfterMs - a.notAfterMs)[0],
  };
  return Object.entries(named).flatMap(([name, one]) =>
    one === undefined ? [] : { flag: flags + name, from: one.notBeforeMs, until: one.notAfterMs },
  );
}
