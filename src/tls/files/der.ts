/** The few forms of DER (X.690) that certificates and revocation lists are made of. */

import { Tag } from "../index.ts";

export { Tag } from "../index.ts";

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

export interface DerValue {
  readonly tag: number;
  readonly content: Uint8Array;
}

/** Parses consecutive DER values. Throws an Error for invalid input. */
export function readDer(bytes: Uint8Array): DerValue[] {
  const values: DerValue[] = [];
  let at = 0;
  while (at < bytes.length) {
    const tag = bytes[at++] as number;
    let length = bytes[at++] ?? Number.NaN;
    if (length >= 0x80) {
      const digits = length & 0x7f;
      if (digits === 0 || digits > 4) throw new Error("a length that is none");
      length = 0;
      for (let i = 0; i < digits; i += 1) length = length * 256 + (bytes[at++] ?? Number.NaN);
    }
    if (!(at + length <= bytes.length)) throw new Error("it ends too early");
    values.push({ tag, content: bytes.subarray(at, at + length) });
    at += length;
  }
  return values;
}

function evenHex(text: string): string {
  return text.length % 2 === 0 ? text : `0${text}`;
}
