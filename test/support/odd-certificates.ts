/**
 * Certificates with whatever extensions a test wants, also wrong ones. For ordinary ones there is
 * `certificates.ts`.
 */
import { createPublicKey, generateKeyPairSync, type KeyObject, sign } from "node:crypto";
import { pem } from "../../src/net/tls/files/certificate.ts";
import { bitString, der, integer, nameOf, objectId, sequence, Tag, time } from "./der.ts";

const HOUR_MS = 3_600_000;
const YES = der(Tag.boolean, Buffer.from([0xff]));
const ECDSA = { sha1: "1.2.840.10045.4.1", sha256: "1.2.840.10045.4.3.2" } as const;

export const Usage = { digitalSignature: 0x80, keyEncipherment: 0x20, certSign: 0x04 } as const;
export const ExtendedUsage = {
  server: "1.3.6.1.5.5.7.3.1",
  client: "1.3.6.1.5.5.7.3.2",
  any: "2.5.29.37.0",
  codeSigning: "1.3.6.1.5.5.7.3.3",
} as const;

export interface OddParts {
  readonly name?: string;
  /** Default: itself. */
  readonly by?: OddCertificate;
  /** Default: a new one. */
  readonly key?: KeyObject;
  /** Undefined: no basic constraints. */
  readonly authority?: boolean;
  readonly pathLength?: number;
  readonly keyUsage?: number;
  readonly extendedKeyUsages?: readonly string[];
  readonly hosts?: readonly string[];
  readonly addresses?: readonly (readonly number[])[];
  readonly permittedHosts?: readonly string[];
  readonly excludedHosts?: readonly string[];
  /** Others: identifier, whether it is critical, and the value. */
  readonly extensions?: readonly (readonly [id: string, critical: boolean, value: Uint8Array])[];
  readonly hash?: "sha1" | "sha256";
  /** Hours from now. */
  readonly from?: number;
  readonly to?: number;
}

export interface OddCertificate {
  readonly name: string;
  readonly key: KeyObject;
  readonly raw: Buffer;
  readonly pem: string;
  readonly keyPem: string;
}

let serial = 1000n;

export function makeOdd(parts: OddParts): OddCertificate {
  const { name = "somebody", by, authority, pathLength, keyUsage, extendedKeyUsages, hash = "sha256", from = -1, to = 1 } = parts;
  const key = parts.key ?? generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey;
  const extension = (id: string, critical: boolean, value: Uint8Array): Buffer =>
    sequence(objectId(id), ...(critical ? [YES] : []), der(Tag.octetString, value));
  const names = [
    ...(parts.hosts ?? []).map((host) => der(0x82, Buffer.from(host))),
    ...(parts.addresses ?? []).map((address) => der(0x87, Buffer.from(address))),
  ];
  const trees = (tag: number, hosts: readonly string[] = []): Buffer[] =>
    hosts.length === 0 ? [] : [der(tag, ...hosts.map((host) => sequence(der(0x82, Buffer.from(host)))))];
  const constraints = [...trees(0xa0, parts.permittedHosts), ...trees(0xa1, parts.excludedHosts)];
  const length = pathLength === undefined ? [] : [integer(BigInt(pathLength))];
  const extensions = [
    ...(authority === undefined ? [] : [extension("2.5.29.19", true, sequence(...(authority ? [YES] : []), ...length))]),
    ...(keyUsage === undefined ? [] : [extension("2.5.29.15", true, bitString(Buffer.from([keyUsage])))]),
    ...(extendedKeyUsages === undefined ? [] : [extension("2.5.29.37", false, sequence(...extendedKeyUsages.map(objectId)))]),
    ...(names.length === 0 ? [] : [extension("2.5.29.17", false, sequence(...names))]),
    ...(constraints.length === 0 ? [] : [extension("2.5.29.30", true, sequence(...constraints))]),
    ...(parts.extensions ?? []).map((one) => extension(...one)),
  ];
  const algorithm = sequence(objectId(ECDSA[hash]));
  const now = Date.now();
  serial += 1n;
  const body = sequence(
    ...[der(0xa0, integer(2n)), integer(serial), algorithm, nameOf({ commonName: by?.name ?? name })],
    ...[sequence(time(now + from * HOUR_MS), time(now + to * HOUR_MS)), nameOf({ commonName: name })],
    ...[publicPart(key), ...(extensions.length === 0 ? [] : [der(0xa3, sequence(...extensions))])],
  );
  const raw = sequence(body, algorithm, bitString(sign(hash, body, by?.key ?? key)));
  return { name, key, raw, pem: pem("CERTIFICATE", raw), keyPem: key.export({ type: "pkcs8", format: "pem" }) as string };
}

function publicPart(key: KeyObject): Buffer {
  return createPublicKey(key).export({ type: "spki", format: "der" });
}

export function makeAuthority(name: string, parts: OddParts = {}): OddCertificate {
  return makeOdd({ authority: true, keyUsage: Usage.certSign, ...parts, name });
}
