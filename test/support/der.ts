/** Writes DER (X.690) directly, for revocation lists and for certificates that no library would write. */
import { type KeyObject, sign } from "node:crypto";
import type { CertificateName } from "../../src/net/tls/files/certificate.ts";
import { Tag } from "../../src/net/tls/x509/der.ts";

export { Tag };

/** A value with its tag and its length before it. */
export function der(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  if (length < 0x80) return Buffer.concat([Buffer.from([tag, length]), content]);
  const digits = Buffer.from(evenHex(length.toString(16)), "hex");
  return Buffer.concat([Buffer.from([tag, 0x80 | digits.length]), digits, content]);
}

export function sequence(...parts: readonly Uint8Array[]): Buffer {
  return der(Tag.sequence, ...parts);
}

/** A number that is not negative. */
export function integer(value: bigint): Buffer {
  const digits = Buffer.from(evenHex(value.toString(16)), "hex");
  return der(Tag.integer, ...((digits[0] as number) < 0x80 ? [] : [Buffer.from([0])]), digits);
}

/** Of a dotted text, such as "2.5.4.3". */
export function objectId(text: string): Buffer {
  const [first = 0, second = 0, ...rest] = text.split(".").map(Number);
  const bytes = [first * 40 + second];
  for (const arc of rest) {
    const digits = [arc % 128];
    for (let left = Math.floor(arc / 128); left > 0; left = Math.floor(left / 128)) digits.unshift(0x80 | (left % 128));
    bytes.push(...digits);
  }
  return der(Tag.objectId, Buffer.from(bytes));
}

/** To the second; years from 2050 on have four digits. */
export function time(ms: number): Buffer {
  const text = `${new Date(ms).toISOString().replace(/[-:T]/g, "").slice(0, 14)}Z`;
  return text < "2050" ? der(Tag.utcTime, Buffer.from(text.slice(2))) : der(Tag.generalizedTime, Buffer.from(text));
}

export function bitString(bytes: Uint8Array, unusedBits = 0): Buffer {
  return der(Tag.bitString, Buffer.from([unusedBits]), bytes);
}

/** ECDSA with SHA-512, which {@link signed} uses. */
export const SIGNATURE_ALGORITHM: Uint8Array = sequence(objectId("1.2.840.10045.4.3.4"));

/** `body` followed by its signature, as in certificates and CRLs. */
export function signed(body: Uint8Array, key: KeyObject): Buffer {
  return sequence(body, SIGNATURE_ALGORITHM, bitString(sign("sha512", body, key)));
}

export function nameOf({ organization, commonName }: CertificateName): Buffer {
  const part = (type: string, value: string | undefined): Buffer[] =>
    value === undefined ? [] : [der(Tag.set, sequence(objectId(type), der(Tag.utf8String, Buffer.from(value))))];
  return sequence(...part("2.5.4.10", organization), ...part("2.5.4.3", commonName));
}

function evenHex(text: string): string {
  return text.length % 2 === 0 ? text : `0${text}`;
}
