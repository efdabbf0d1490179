/** Byte utilities. The pure modules use these, and so never see `Buffer`. */
import * as platform from "./platform.ts";
import { shortCrc32, shortLatin1Bytes } from "./short-bytes.ts";

export { allocateBytes, base64BytesLenient, base64Text, compareBytes, hexText, utf8Bytes, utf8Text, utf8TextStrict } from "./platform.ts";

declare const keyBrand: unique symbol;
/**
 * A key as a latin1 string, one char per byte: same order as the bytes, native compare and hash.
 */
export type KeyString = string & { readonly [keyBrand]: true };

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

export function keyStringOf(bytes: Uint8Array): KeyString {
  return platform.latin1TextIn(bytes, 0, bytes.length) as KeyString;
}

/** The key in `bytes[from, to)`. */
export const keyStringIn = platform.latin1TextIn as (bytes: Uint8Array, from: number, to: number) => KeyString;

/** Up to this length, a loop takes half the time of the native call. */
const OWN_LATIN1_CHARS_MAX = 24;

/** The inverse of {@link latin1Text}; every char must be below 0x100. */
export function latin1Bytes(text: string): Uint8Array {
  return text.length <= OWN_LATIN1_CHARS_MAX ? shortLatin1Bytes(text) : platform.latin1Bytes(text);
}

/** A fresh copy of the key's bytes. */
export function bytesOfKey(key: KeyString): Uint8Array {
  return latin1Bytes(key);
}

/** One char per byte, so that indexes into the text are indexes into the bytes. */
export function latin1Text(bytes: Uint8Array): string {
  return platform.latin1TextIn(bytes, 0, bytes.length);
}

/** Up to this length, a loop is faster than the native call. */
const OWN_COMPARE_BYTES_MAX = 32;

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  const { length } = a;
  if (length !== b.length) return false;
  if (length > OWN_COMPARE_BYTES_MAX) return platform.compareBytes(a, b) === 0;
  for (let i = 0; i < length; i += 1) if (a[i] !== b[i]) return false;
  return true;
}

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  return parts.length === 1 ? (parts[0] as Uint8Array) : platform.concatBytes(parts);
}

/** A copy that owns its memory (not a view of a pooled or socket buffer). */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}

/**
 * A plain Uint8Array view of the bytes. Buffer views are slower to create, and code that sees both
 * types is slower for each.
 */
export function plainBytes(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Up to this length, our loop is faster than the native call, which takes about 140 ns. */
const OWN_CRC_BYTES_MAX = 192;

/** CRC-32 (IEEE). `seed` continues an earlier sum, which is how records are chained. */
export function crc32(bytes: Uint8Array, seed = 0): number {
  return bytes.length <= OWN_CRC_BYTES_MAX ? shortCrc32(bytes, seed) : platform.crc32(bytes, seed);
}

/** Like `crc32`, for `bytes[from, to)`. */
export function crc32In(bytes: Uint8Array, from: number, to: number, seed = 0): number {
  return to - from <= OWN_CRC_BYTES_MAX ? shortCrc32(bytes, seed, from, to) : platform.crc32(bytes.subarray(from, to), seed);
}
