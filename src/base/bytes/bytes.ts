/**
 * Byte utilities. In `base`, only this file and the files in `system` use platform APIs, so the
 * pure modules never see `Buffer`. Outside Node (the client also runs in browsers and edge
 * runtimes), the versions in `bytes-portable.ts` are selected when this file loads.
 */
import type { Buffer as NodeBuffer } from "node:buffer";
import { builtin } from "../system/builtin.ts";
import * as portable from "./bytes-portable.ts";

declare const keyBrand: unique symbol;
/**
 * A key as a latin1 string, one char per byte: same order as the bytes, native compare and hash.
 */
export type KeyString = string & { readonly [keyBrand]: true };

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

const node = builtin<typeof import("node:buffer")>("node:buffer");
const zlib = builtin<typeof import("node:zlib")>("node:zlib");

/** Functions of Node over any Uint8Array; undefined elsewhere. */
const native = node?.Buffer === undefined ? undefined : nativeBytes(node.Buffer, node.isUtf8);

function nativeBytes(Buffer: typeof NodeBuffer, isUtf8: (bytes: Uint8Array) => boolean) {
  /**
   * These work on any Uint8Array and avoid an intermediate Buffer, which costs as much as the
   * conversion.
   */
  const { latin1Slice, base64Slice } = Buffer.prototype as unknown as Record<
    "latin1Slice" | "base64Slice",
    (this: Uint8Array, from: number, to: number) => string
  >;
  const view = (bytes: Uint8Array): NodeBuffer =>
    bytes instanceof Buffer ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return {
    latin1TextIn: (bytes: Uint8Array, from: number, to: number): string => latin1Slice.call(bytes, from, to),
    latin1Bytes: (text: string): Uint8Array => Buffer.from(text, "latin1"),
    utf8Bytes: (text: string): Uint8Array => Buffer.from(text, "utf8"),
    utf8Text: (bytes: Uint8Array): string => view(bytes).toString("utf8"),
    utf8TextStrict: (bytes: Uint8Array): string | undefined => (isUtf8(bytes) ? view(bytes).toString("utf8") : undefined),
    hexText: (bytes: Uint8Array): string => view(bytes).toString("hex"),
    base64Text: (bytes: Uint8Array): string => base64Slice.call(bytes, 0, bytes.length),
    base64BytesLenient: (text: string): Uint8Array => Buffer.from(text, "base64"),
    compareBytes: (a: Uint8Array, b: Uint8Array): number => Buffer.compare(a, b),
    concatBytes: (parts: readonly Uint8Array[]): Uint8Array => Buffer.concat(parts),
    allocate: (length: number): Uint8Array => plainBytes(Buffer.allocUnsafeSlow(length)),
  };
}

const latin1TextIn = native?.latin1TextIn ?? portable.latin1TextIn;

export function keyStringOf(bytes: Uint8Array): KeyString {
  return latin1TextIn(bytes, 0, bytes.length) as KeyString;
}

/** The key in `bytes[from, to)`. */
export const keyStringIn = latin1TextIn as (bytes: Uint8Array, from: number, to: number) => KeyString;

const longLatin1Bytes = native?.latin1Bytes ?? portable.latin1Bytes;
/** Up to this length, a loop takes half the time of the native call. */
const OWN_LATIN1_CHARS_MAX = 24;

/** The inverse of {@link latin1Text}; every char must be below 0x100. */
export function latin1Bytes(text: string): Uint8Array {
  return text.length <= OWN_LATIN1_CHARS_MAX ? portable.latin1Bytes(text) : longLatin1Bytes(text);
}

/** A fresh copy of the key's bytes. */
export function bytesOfKey(key: KeyString): Uint8Array {
  return latin1Bytes(key);
}

export const utf8Bytes: (text: string) => Uint8Array = native?.utf8Bytes ?? portable.utf8Bytes;

/** Lossy for invalid UTF-8 (U+FFFD); never use it for keys. */
export const utf8Text: (bytes: Uint8Array) => string = native?.utf8Text ?? portable.utf8Text;

/** The text, or undefined if `bytes` is not valid UTF-8. A byte order mark is kept. */
export const utf8TextStrict: (bytes: Uint8Array) => string | undefined = native?.utf8TextStrict ?? portable.utf8TextStrict;

export const hexText: (bytes: Uint8Array) => string = native?.hexText ?? portable.hexText;

/** One char per byte, so that indexes into the text are indexes into the bytes. */
export function latin1Text(bytes: Uint8Array): string {
  return latin1TextIn(bytes, 0, bytes.length);
}

/**
 * Decodes base64 of either alphabet and skips over what is not base64: the caller checks the length
 * of the result. May be pooled memory.
 */
export const base64BytesLenient: (text: string) => Uint8Array = native?.base64BytesLenient ?? portable.base64BytesLenient;

/** Standard alphabet, padded. */
export const base64Text: (bytes: Uint8Array) => string = native?.base64Text ?? portable.base64Text;

/** Unsigned byte order, shorter first on a tie: negative, zero or positive. */
export const compareBytes: (a: Uint8Array, b: Uint8Array) => number = native?.compareBytes ?? portable.compareBytes;

/** Up to this length, a loop is faster than the native call. */
const OWN_COMPARE_BYTES_MAX = 32;

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  const { length } = a;
  if (length !== b.length) return false;
  if (length > OWN_COMPARE_BYTES_MAX) return compareBytes(a, b) === 0;
  for (let i = 0; i < length; i += 1) if (a[i] !== b[i]) return false;
  return true;
}

const joinBytes = native?.concatBytes ?? portable.concatBytes;

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  return parts.length === 1 ? (parts[0] as Uint8Array) : joinBytes(parts);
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

/** Uninitialised memory of its own; the caller fills every byte. */
export const allocateBytes: (length: number) => Uint8Array = native?.allocate ?? ((length) => new Uint8Array(length));

const nativeCrc32 = zlib?.crc32 ?? portable.crc32;
/**
 * Up to this length, our loop is faster than the native call (140 ns for 56 bytes, and hardly more
 * for 200). It must not be 0, because Node's zlib can lose the seed for an empty array.
 */
const OWN_CRC_BYTES_MAX = 192;

/** CRC-32 (IEEE). `seed` continues an earlier sum, which is how records are chained. */
export function crc32(bytes: Uint8Array, seed = 0): number {
  return bytes.length <= OWN_CRC_BYTES_MAX ? portable.crc32(bytes, seed) : nativeCrc32(bytes, seed);
}

/** Like `crc32`, for `bytes[from, to)`. */
export function crc32In(bytes: Uint8Array, from: number, to: number, seed = 0): number {
  return to - from <= OWN_CRC_BYTES_MAX ? portable.crc32(bytes, seed, from, to) : nativeCrc32(bytes.subarray(from, to), seed);
}
