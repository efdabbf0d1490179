/** The accepted key and signature algorithms. SHA-1, MD5 and DSA are rejected as insecure. */
import { hexText } from "../../../base/bytes/bytes.ts";
import { CURVES, isOnCurve } from "./curves.ts";
import { bitsOf, countOf, DerError, DerReader, integerBytes, objectIdOf, Tag } from "./der.ts";

/** What is signed with: the family of the key. */
export type SignatureKind = "rsa" | "ecdsa" | "ed25519";

export interface KeyKind {
  readonly family: SignatureKind;
  /** Of an RSA key. */
  readonly bits: number | undefined;
  /** True if the key is strong enough for its signatures to be accepted. */
  readonly strong: boolean;
}

const RSA = "1.2.840.113549.1.1.1";
const ELLIPTIC = "1.2.840.10045.2.1";
const ED25519 = "1.3.101.112";
const RSA_PSS = "1.2.840.113549.1.1.10";

const SIGNATURES: Readonly<Record<string, SignatureKind>> = {
  "1.2.840.113549.1.1.11": "rsa", // SHA-256
  "1.2.840.113549.1.1.12": "rsa", // SHA-384
  "1.2.840.113549.1.1.13": "rsa", // SHA-512
  "1.2.840.10045.4.3.2": "ecdsa",
  "1.2.840.10045.4.3.3": "ecdsa",
  "1.2.840.10045.4.3.4": "ecdsa",
  [ED25519]: "ed25519",
};

export const RSA_BITS_MIN = 1024;
const NULL = "0500";

/** Of an algorithm identifier's content; undefined for one that does not count. */
export function signatureKindOf(identifier: Uint8Array): SignatureKind | undefined {
  const reader = new DerReader(identifier);
  const id = objectIdOf(reader.content(Tag.objectId));
  const parameters = reader.done ? undefined : reader.next().whole;
  if (id === RSA_PSS) return parameters === undefined ? undefined : pssKind(parameters);
  if (id === ED25519 && parameters !== undefined) return undefined;
  return SIGNATURES[id];
}

/** SHA-256, SHA-384 and SHA-512, with a salt of the same length. */
const PSS_HASHES: Readonly<Record<string, number>> = {
  "2.16.840.1.101.3.4.2.1": 32,
  "2.16.840.1.101.3.4.2.2": 48,
  "2.16.840.1.101.3.4.2.3": 64,
};
const MGF1 = "1.2.840.113549.1.1.8";

/** The parameters must use one hash throughout. Other combinations are legal but unused. */
function pssKind(parameters: Uint8Array): SignatureKind | undefined {
  try {
    const fields = new DerReader(parameters).inside(Tag.sequence);
    const hash = hashOf(new DerReader(fields.content(0xa0)));
    const mask = new DerReader(fields.content(0xa1)).inside(Tag.sequence);
    const isMgf1 = objectIdOf(mask.content(Tag.objectId)) === MGF1;
    const maskHash = hashOf(mask);
    const salt = countOf(new DerReader(fields.content(0xa2)).content(Tag.integer));
    const trailer = fields.optional(0xa3);
    const usual = trailer === undefined || countOf(new DerReader(trailer).content(Tag.integer)) === 1;
    return isMgf1 && hash === maskHash && PSS_HASHES[hash] === salt && usual && fields.done ? "rsa" : undefined;
  } catch (error) {
    if (error instanceof DerError) return undefined;
    throw error;
  }
}

function hashOf(reader: DerReader): string {
  const fields = reader.inside(Tag.sequence);
  const id = objectIdOf(fields.content(Tag.objectId));
  if (!fields.done && hexText(fields.next().whole) !== NULL) throw new DerError("a hash with parameters");
  return id;
}

/**
 * Of a public key with its algorithm; undefined for one of which nothing is known. Throws
 * {@link DerError} for one that is malformed.
 */
export function publicKeyKindOf(info: Uint8Array): KeyKind | undefined {
  const reader = new DerReader(info);
  const algorithm = reader.inside(Tag.sequence);
  const { bytes } = bitsOf(reader.content(Tag.bitString));
  const id = objectIdOf(algorithm.content(Tag.objectId));
  const parameters = algorithm.done ? undefined : algorithm.next();
  switch (id) {
    case RSA: {
      if (parameters === undefined || hexText(parameters.whole) !== NULL)
        throw new DerError("an RSA key without the parameter that it must have");
      const key = new DerReader(bytes).inside(Tag.sequence);
      const modulus = integerBytes(key.content(Tag.integer));
      const exponent = countOf(key.content(Tag.integer));
      if ((modulus[0] as number) >= 0x80 || exponent === 0) throw new DerError("an RSA key with a negative number");
      const bits = bitsIn(modulus);
      if (bits === 0) throw new DerError("an RSA key without a modulus");
      const strong =
        bits >= RSA_BITS_MIN && (modulus.at(-1) as number) % 2 === 1 && exponent > 1 && exponent % 2 === 1 && exponent < 2 ** 31;
      return { family: "rsa", bits, strong };
    }
    case ELLIPTIC: {
      const curve = parameters?.tag === Tag.objectId ? CURVES[objectIdOf(parameters.content)] : undefined;
      if (curve === undefined) throw new DerError("unsupported elliptic curve");
      if (!isOnCurve(bytes, curve)) throw new DerError("the public key is not an uncompressed point on its curve");
      return { family: "ecdsa", bits: undefined, strong: true };
    }
    case ED25519:
      if (parameters !== undefined || bytes.length !== 32) throw new DerError("a malformed Ed25519 key");
      return { family: "ed25519", bits: undefined, strong: true };
    default:
      return undefined;
  }
}

function bitsIn(number: Uint8Array): number {
  const first = number.findIndex((byte) => byte !== 0);
  return first < 0 ? 0 : (number.length - first) * 8 - (Math.clz32(number[first] as number) - 24);
}
