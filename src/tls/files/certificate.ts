/**
 * Makes certificates (RFC 5280), which Node can read but not write. Keys are of elliptic curves.
 */
import { createHash, type KeyObject, randomBytes, sign } from "node:crypto";
import { isIP } from "node:net";
import { bitString, der, integer, objectId, sequence, Tag, time } from "./der.ts";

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

const ECDSA_SHA512 = sequence(objectId("1.2.840.10045.4.3.4"));
const USES = { server: "1.3.6.1.5.5.7.3.1", client: "1.3.6.1.5.5.7.3.2" } as const;
const SERIAL_BYTES = 16;

/** The certificate as a text in PEM. */
export function makeCertificate(parts: CertificateParts): string {
  const key = parts.publicKey.export({ type: "spki", format: "der" });
  const extensions = [
    // The first bit is for signatures, the sixth and seventh for certificates and revocation lists.
    extension("2.5.29.15", true, parts.authority ? bitString(Buffer.from([0b1000_0110]), 1) : bitString(Buffer.from([0b1000_0000]), 7)),
    extension("2.5.29.19", true, sequence(...(parts.authority ? [der(Tag.boolean, Buffer.from([0xff]))] : []))),
    extension("2.5.29.14", false, der(Tag.octetString, createHash("sha1").update(key).digest())),
  ];
  if (parts.uses.length > 0) extensions.push(extension("2.5.29.37", false, sequence(...parts.uses.map((use) => objectId(USES[use])))));
  if (parts.hosts.length > 0) extensions.push(extension("2.5.29.17", false, sequence(...parts.hosts.map(generalName))));
  const body = sequence(
    der(0xa0, integer(2n)), // Version 3.
    integer(parts.serial ?? BigInt(`0x${randomBytes(SERIAL_BYTES).toString("hex")}`)),
    ECDSA_SHA512,
    nameOf(parts.issuer),
    sequence(time(parts.fromMs), time(parts.toMs)),
    nameOf(parts.subject),
    key,
    der(0xa3, sequence(...extensions)),
  );
  return pem("CERTIFICATE", signed(body, parts.issuerKey));
}

/** `body` followed by its signature, as in certificates and CRLs. */
export function signed(body: Uint8Array, key: KeyObject): Buffer {
  return sequence(body, ECDSA_SHA512, bitString(sign("sha512", body, key)));
}

/** The algorithm that {@link signed} uses, to be named inside of `body` too. */
export const SIGNATURE_ALGORITHM: Uint8Array = ECDSA_SHA512;

export function nameOf({ organization, commonName }: CertificateName): Buffer {
  const part = (type: string, value: string | undefined): Buffer[] =>
    value === undefined ? [] : [der(Tag.set, sequence(objectId(type), der(Tag.utf8String, Buffer.from(value))))];
  return sequence(...part("2.5.4.10", organization), ...part("2.5.4.3", commonName));
}

export function pem(label: string, bytes: Uint8Array): string {
  const lines =
    Buffer.from(bytes)
      .toString("base64")
      .match(/.{1,64}/g) ?? [];
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ""].join("\n");
}

function extension(id: string, critical: boolean, value: Uint8Array): Buffer {
  return sequence(objectId(id), ...(critical ? [der(Tag.boolean, Buffer.from([0xff]))] : []), der(Tag.octetString, value));
}

function generalName(host: string): Buffer {
  switch (isIP(host)) {
    case 4:
      return der(0x87, Buffer.from(host.split(".").map(Number)));
    case 6:
      return der(0x87, addressBytes(host));
    default:
      return der(0x82, Buffer.from(host));
  }
}

/** The sixteen bytes of an IPv6 address. */
function addressBytes(host: string): Buffer {
  // The URL class normalizes the address.
  const text = new URL(`http://[${host}]`).hostname.slice(1, -1);
  const [head = "", tail] = text.split("::");
  const groups = (part: string): string[] => (part === "" ? [] : part.split(":"));
  const [first, last] = [groups(head), groups(tail ?? "")];
  const zeros = new Array<string>(8 - first.length - last.length).fill("0");
  return Buffer.from([...first, ...zeros, ...last].map((group) => group.padStart(4, "0")).join(""), "hex");
}
