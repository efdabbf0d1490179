/** Ranges of keys as flags and arguments name them. */
import { isUtf8 } from "node:buffer";
import { utf8Bytes } from "../../base/bytes/bytes.ts";

export const EVERYTHING = Uint8Array.of(0);

/** The first key after all keys with `prefix`; the open end if there is none. */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  for (let at = prefix.length - 1; at >= 0; at -= 1) {
    if ((prefix[at] as number) === 0xff) continue;
    const end = new Uint8Array(prefix.subarray(0, at + 1));
    end[at] = (end[at] as number) + 1;
    return end;
  }
  return EVERYTHING;
}

export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

/** An empty prefix is every key, which needs a first key, because no key is empty. */
export function prefixRange(prefix: Uint8Array): KeyRange {
  return prefix.length === 0 ? { key: EVERYTHING, rangeEnd: EVERYTHING } : { key: prefix, rangeEnd: prefixEnd(prefix) };
}

export function fromKeyRange(key: Uint8Array): KeyRange {
  return { key: key.length === 0 ? EVERYTHING : key, rangeEnd: EVERYTHING };
}

/** The bytes of an argument, or of a result of `wordOf`. */
export function keyOf(text: string): Uint8Array {
  // Latin-1 keeps the low byte of each code unit.
  return /[\udc80-\udcff]/u.test(text) ? Buffer.from(text, "latin1") : utf8Bytes(text);
}

/** Carries any bytes through the flag parser. Binary ones become lone surrogates, as in PEP 383. */
export function wordOf(bytes: Uint8Array): string {
  if (isUtf8(bytes)) return Buffer.from(bytes).toString("utf8");
  return Array.from(bytes, (byte) => String.fromCharCode(byte < 0x80 ? byte : 0xdc00 + byte)).join("");
}
