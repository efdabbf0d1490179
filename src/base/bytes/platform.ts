/**
 * The byte operations of Node. Other runtimes get `platform-browser.ts` instead, by the `#bytes`
 * condition in package.json. Import them through `bytes.ts`.
 */
import { Buffer, isUtf8 } from "node:buffer";
import { crc32 as zlibCrc32 } from "node:zlib";

/** It works on any Uint8Array. Through a Buffer's `toString`, a key takes three times as long. */
const { latin1Slice } = Buffer.prototype as unknown as { latin1Slice(this: Uint8Array, from: number, to: number): string };

const view = (bytes: Uint8Array): Buffer => (bytes instanceof Buffer ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));

export const latin1TextIn = (bytes: Uint8Array, from: number, to: number): string => latin1Slice.call(bytes, from, to);

export const latin1Bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");

export const utf8Bytes = (text: string): Uint8Array => Buffer.from(text, "utf8");

/** Lossy for invalid UTF-8 (U+FFFD); never use it for keys. */
export const utf8Text = (bytes: Uint8Array): string => view(bytes).toString("utf8");

/** The text, or undefined if `bytes` is not valid UTF-8. A byte order mark is kept. */
export const utf8TextStrict = (bytes: Uint8Array): string | undefined => (isUtf8(bytes) ? view(bytes).toString("utf8") : undefined);

export const hexText = (bytes: Uint8Array): string => view(bytes).toString("hex");

/** Standard alphabet, padded. */
export const base64Text = (bytes: Uint8Array): string => bytes.toBase64();

/**
 * Decodes base64 of either alphabet and skips other characters, so the caller checks the length of
 * the result. It may be pooled memory.
 */
export const base64BytesLenient = (text: string): Uint8Array => Buffer.from(text, "base64");

/** Unsigned byte order, shorter first on a tie: negative, zero or positive. */
export const compareBytes = (a: Uint8Array, b: Uint8Array): number => Buffer.compare(a, b);

export const concatBytes = (parts: readonly Uint8Array[]): Uint8Array => Buffer.concat(parts);

/** Uninitialised memory of its own; the caller fills every byte. */
export function allocateBytes(length: number): Uint8Array {
  const { buffer, byteOffset } = Buffer.allocUnsafeSlow(length);
  return new Uint8Array(buffer, byteOffset, length);
}

export const crc32: (bytes: Uint8Array, seed: number) => number = zlibCrc32;
