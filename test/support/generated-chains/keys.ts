/** Keys and signature algorithms, including those that must be rejected. */
import { constants, createPublicKey, generateKeyPairSync, type KeyObject, sign } from "node:crypto";
import { DerReader } from "../../../src/net/tls/x509/der.ts";
import type { Choices } from "./choices.ts";
import { hex, nested, oid, sequence, type Value } from "./tree.ts";

const rsa =
  (modulusLength: number, publicExponent = 65_537) =>
  () =>
    generateKeyPairSync("rsa", { modulusLength, publicExponent });
const curve = (namedCurve: string) => () => generateKeyPairSync("ec", { namedCurve });

const MAKERS = {
  "P-256 a": curve("P-256"),
  "P-256 b": curve("P-256"),
  "P-256 c": curve("P-256"),
  "P-224": curve("P-224"),
  "P-384": curve("P-384"),
  "P-521": curve("P-521"),
  secp256k1: curve("secp256k1"),
  "RSA-512": rsa(512),
  "RSA-1016": rsa(1016),
  "RSA-1024": rsa(1024),
  "RSA-2048": rsa(2048),
  "RSA-1024 e=3": rsa(1024, 3),
  "RSA-1024 e>2^31": rsa(1024, 2 ** 31 + 11),
  "RSA-PSS": () => generateKeyPairSync("rsa-pss", { modulusLength: 1024 }),
  Ed25519: () => generateKeyPairSync("ed25519"),
  Ed448: () => generateKeyPairSync("ed448"),
};

export type KeyName = keyof typeof MAKERS;
export const KEY_NAMES = Object.keys(MAKERS) as KeyName[];
export const USUAL_KEYS = KEY_NAMES.filter((name) => name.startsWith("P-256"));

export interface Key {
  readonly secret: KeyObject;
  readonly pkcs8: Buffer;
  /** SubjectPublicKeyInfo. */
  readonly info: Value;
}

const made = new Map<KeyName, Key>();

/** Not seeded: no verdict depends on the bits of a key. */
export function keyOf(name: KeyName): Key {
  let key = made.get(name);
  if (key === undefined) {
    const secret = MAKERS[name]().privateKey;
    const info = new DerReader(createPublicKey(secret).export({ type: "spki", format: "der" })).next();
    const content = Buffer.from(info.content);
    key = { secret, pkcs8: secret.export({ type: "pkcs8", format: "der" }), info: { tag: 0x30, content, fixed: true } };
    made.set(name, key);
  }
  return key;
}

/** Public keys without a private one, for certificates that are shown but sign nothing. */
export function unusableKey(choose: Choices): Value {
  const rsaKey = (modulus: string, exponent: string, parameters = [hex(0x05, "")]): Value => {
    const bits = nested(0x03, { ...hex(0, ""), rewrite: () => Buffer.of(0) }, sequence(hex(0x02, modulus), hex(0x02, exponent)));
    return sequence(sequence(oid("1.2.840.113549.1.1.1"), ...parameters), bits);
  };
  const point = (digits: string): Value => sequence(sequence(oid("1.2.840.10045.2.1"), oid("1.2.840.10045.3.1.7")), hex(0x03, digits));
  return choose.of([
    rsaKey(`00${"ff".repeat(1024)}`, "03"),
    rsaKey(`01${"ff".repeat(1024)}`, "03"),
    rsaKey("7f", choose.of(["00", "ff", "7fffffffffffffff", "00ffffffffffffffff"])),
    rsaKey(choose.of(["00", "80"]), "03"),
    rsaKey("7f", "03", []),
    point(`0002${"01".repeat(32)}`),
    point(`0004${"01".repeat(64)}`),
    sequence(sequence(oid("1.3.101.112")), hex(0x03, "00".repeat(choose.of([32, 33])))),
    sequence(sequence(oid("1.3.101.110")), hex(0x03, "00".repeat(choose.of([32, 33])))),
  ]);
}

const HASHES = {
  sha1: { bytes: 20, id: "1.3.14.3.2.26", rsa: "5", ecdsa: "1" },
  sha224: { bytes: 28, id: "2.16.840.1.101.3.4.2.4", rsa: "14", ecdsa: "3.1" },
  sha256: { bytes: 32, id: "2.16.840.1.101.3.4.2.1", rsa: "11", ecdsa: "3.2" },
  sha384: { bytes: 48, id: "2.16.840.1.101.3.4.2.2", rsa: "12", ecdsa: "3.3" },
  sha512: { bytes: 64, id: "2.16.840.1.101.3.4.2.3", rsa: "13", ecdsa: "3.4" },
} as const;

export interface Signer {
  readonly algorithm: Value;
  sign(body: Buffer): Buffer;
}

/** With `varied`, any hash and padding that fits the key. */
export function signerOf({ secret }: Key, varied: boolean, choose: Choices): Signer {
  const type = secret.asymmetricKeyType;
  if (type === "ed25519" || type === "ed448")
    return { algorithm: sequence(oid(type === "ed448" ? "1.3.101.113" : "1.3.101.112")), sign: (body) => sign(null, body, secret) };
  const keyBytes = (secret.asymmetricKeyDetails?.modulusLength ?? Number.POSITIVE_INFINITY) / 8;
  const fitting = (Object.keys(HASHES) as (keyof typeof HASHES)[]).filter((name) => HASHES[name].bytes + 30 <= keyBytes);
  const name = varied ? choose.of(fitting) : "sha256";
  const hash = HASHES[name];
  const plain = (body: Buffer): Buffer => sign(name, body, secret);
  if (type === "ec") return { algorithm: sequence(oid(`1.2.840.10045.4.${hash.ecdsa}`)), sign: plain };
  const parameters = (): Value[] => (choose.oneIn(4) ? [] : [hex(0x05, "")]);
  if (type === "rsa" && choose.oneIn(2))
    return { algorithm: sequence(oid(`1.2.840.113549.1.1.${hash.rsa}`), ...parameters()), sign: plain };
  const saltLength = Math.min(choose.oneIn(5) ? 20 : hash.bytes, keyBytes - hash.bytes - 2);
  const pss = sequence(
    nested(0xa0, sequence(oid(hash.id), ...parameters())),
    nested(0xa1, sequence(oid("1.2.840.113549.1.1.8"), sequence(oid(hash.id), ...parameters()))),
    nested(0xa2, hex(0x02, saltLength.toString(16))),
  );
  return {
    algorithm: sequence(oid("1.2.840.113549.1.1.10"), pss),
    sign: (body) => sign(name, body, { key: secret, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength }),
  };
}
