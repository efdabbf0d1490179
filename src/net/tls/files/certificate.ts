/** Makes certificates (RFC 5280), which Node can read but not write. Issuers have ECDSA keys. */

import type { KeyObject } from "node:crypto";
import { AsnConvert, OctetString } from "@peculiar/asn1-schema";
import * as x509 from "@peculiar/asn1-x509";
import { lateBuiltin } from "../../../base/system/builtin.ts";

export interface CertificateName {
  readonly commonName?: string | undefined;
  readonly organization?: string | undefined;
}

export interface CertificateParts {
  readonly subject: CertificateName;
  readonly publicKey: KeyObject;
  /** The signer. For a self-signed certificate, this is the subject itself. */
  readonly issuer: CertificateName;
  readonly issuerKey: KeyObject;
  /** The subject alternative names. */
  readonly hosts: readonly string[];
  readonly uses: readonly ("server" | "client")[];
  /** True for a CA certificate. */
  readonly authority: boolean;
  /** Unix time in milliseconds, truncated to seconds. */
  readonly fromMs: number;
  readonly toMs: number;
  /** Default: random. */
  readonly serial?: bigint | undefined;
}

// The client loads this file, and bundlers for edge runtimes must see no Node import in it.
const { createHash, createPublicKey, randomBytes, sign } = lateBuiltin<typeof import("node:crypto")>("node:crypto");
const { isIP } = lateBuiltin<typeof import("node:net")>("node:net");

const ECDSA_SHA256 = "1.2.840.10045.4.3.2";
const USES = { server: x509.id_kp_serverAuth, client: x509.id_kp_clientAuth } as const;
const SERIAL_BYTES = 16;

/** The certificate as a text in PEM. */
export function makeCertificate(parts: CertificateParts): string {
  const algorithm = new x509.AlgorithmIdentifier({ algorithm: ECDSA_SHA256 });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    serialNumber: positiveInteger(parts.serial ?? BigInt(`0x${randomBytes(SERIAL_BYTES).toString("hex")}`)),
    signature: algorithm,
    issuer: nameOf(parts.issuer),
    validity: new x509.Validity({ notBefore: toSecond(parts.fromMs), notAfter: toSecond(parts.toMs) }),
    subject: nameOf(parts.subject),
    subjectPublicKeyInfo: AsnConvert.parse(encodedKey(parts.publicKey), x509.SubjectPublicKeyInfo),
    extensions: new x509.Extensions(extensionsOf(parts)),
  });
  const signatureValue = new Uint8Array(sign("sha256", Buffer.from(AsnConvert.serialize(tbsCertificate)), parts.issuerKey)).buffer;
  const certificate = new x509.Certificate({ tbsCertificate, signatureAlgorithm: algorithm, signatureValue });
  return pem("CERTIFICATE", new Uint8Array(AsnConvert.serialize(certificate)));
}

export function keyIdOf(publicKey: KeyObject): Buffer {
  return createHash("sha1").update(encodedKey(publicKey)).digest();
}

export function pem(label: string, bytes: Uint8Array): string {
  const lines =
    Buffer.from(bytes)
      .toString("base64")
      .match(/.{1,64}/g) ?? [];
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ""].join("\n");
}

function extensionsOf({ authority, publicKey, issuerKey, uses, hosts }: CertificateParts): x509.Extension[] {
  const extension = (extnID: string, value: object, critical = false): x509.Extension =>
    new x509.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
  const { digitalSignature, keyCertSign, cRLSign } = x509.KeyUsageFlags;
  const keyIdentifier = new x509.KeyIdentifier(keyIdOf(createPublicKey(issuerKey)));
  const names = hosts.map((host) => new x509.GeneralName(isIP(host) === 0 ? { dNSName: host } : { iPAddress: host }));
  return [
    extension(x509.id_ce_keyUsage, new x509.KeyUsage(digitalSignature | (authority ? keyCertSign | cRLSign : 0)), true),
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: authority }), true),
    extension(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(keyIdOf(publicKey))),
    // Python 3.13 rejects a certificate without it.
    extension(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier({ keyIdentifier })),
    ...(uses.length === 0 ? [] : [extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage(uses.map((use) => USES[use])))]),
    ...(names.length === 0 ? [] : [extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(names))]),
  ];
}

function nameOf({ organization, commonName }: CertificateName): x509.Name {
  const part = (type: string, utf8String: string | undefined): x509.RelativeDistinguishedName[] => {
    if (utf8String === undefined) return [];
    const value = new x509.AttributeValue({ utf8String });
    return [new x509.RelativeDistinguishedName([new x509.AttributeTypeAndValue({ type, value })])];
  };
  return new x509.Name([...part("2.5.4.10", organization), ...part("2.5.4.3", commonName)]);
}

function encodedKey(publicKey: KeyObject): Buffer {
  return publicKey.export({ type: "spki", format: "der" });
}

function toSecond(ms: number): Date {
  return new Date(Math.floor(ms / 1000) * 1000);
}

/** The fewest bytes that leave the sign bit clear. */
function positiveInteger(value: bigint): ArrayBuffer {
  const bytes = Math.floor(value.toString(2).length / 8) + 1;
  return new Uint8Array(Buffer.from(value.toString(16).padStart(2 * bytes, "0"), "hex")).buffer;
}
