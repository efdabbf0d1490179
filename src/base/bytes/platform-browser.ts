/** `platform.ts` for browsers and edge runtimes, which have no `Buffer`. */
import { compareUint8Arrays, concatUint8Arrays, stringToUint8Array, uint8ArrayToBase64, uint8ArrayToHex } from "uint8array-extras";
import { shortCrc32, shortLatin1Bytes } from "./short-bytes.ts";

/** The number of arguments per call is limited, so long strings are built in pieces. */
const PIECE = 0x2000;

const lossyDecoder = new TextDecoder("utf-8", { ignoreBOM: true });
const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** TextDecoder cannot do this: its "latin1" is windows-1252. */
export function latin1TextIn(bytes: Uint8Array, from: number, to: number): string {
  let text = "";
  for (let at = from; at < to; at += PIECE) text += String.fromCharCode(...bytes.subarray(at, Math.min(at + PIECE, to)));
  return text;
}

export const utf8Text = (bytes: Uint8Array): string => lossyDecoder.decode(bytes);

export function utf8TextStrict(bytes: Uint8Array): string | undefined {
  try {
    return strictDecoder.decode(bytes);
  } catch {
    return undefined; // A TypeError, which here can only mean invalid UTF-8.
  }
}

/** The library's decoder takes eight times as long as `atob`, and throws on invalid input. */
export function base64BytesLenient(text: string): Uint8Array {
  const digits = text
    .replace(/=.*|[^\w+/=-]/gs, "")
    .replaceAll("-", "+")
    .replaceAll("_", "/");
  return shortLatin1Bytes(atob(digits.length % 4 === 1 ? digits.slice(0, -1) : digits));
}

export const latin1Bytes: (text: string) => Uint8Array = shortLatin1Bytes;
export const utf8Bytes: (text: string) => Uint8Array = stringToUint8Array;
export const hexText: (bytes: Uint8Array) => string = uint8ArrayToHex;
export const base64Text: (bytes: Uint8Array) => string = uint8ArrayToBase64;
export const compareBytes: (a: Uint8Array, b: Uint8Array) => number = compareUint8Arrays;
export const concatBytes = (parts: readonly Uint8Array[]): Uint8Array => concatUint8Arrays([...parts]);
export const allocateBytes = (length: number): Uint8Array => new Uint8Array(length);
export const crc32: (bytes: Uint8Array, seed: number) => number = shortCrc32;
