import { type KeyString, keyStringOf } from "./bytes.ts";

/**
 * The end of an unbounded range. It is greater than every key, because a key's chars are below
 * 0x100.
 */
export const OPEN_END = "\u0100" as KeyString;

/**
 * Decodes a request's range end. A zero byte means all keys from the start key on. It must not be
 * empty, which would mean a single key.
 */
export function endOf(rangeEnd: Uint8Array): KeyString {
  return rangeEnd.length === 1 && rangeEnd[0] === 0 ? OPEN_END : keyStringOf(rangeEnd);
}

/** The first key after all keys that start with `prefix`. */
export function endOfPrefix(prefix: KeyString): KeyString {
  let length = prefix.length;
  while (length > 0 && prefix.charCodeAt(length - 1) === 0xff) length -= 1;
  if (length === 0) return OPEN_END;
  return (prefix.slice(0, length - 1) + String.fromCharCode(prefix.charCodeAt(length - 1) + 1)) as KeyString;
}

type Range = readonly [from: KeyString, to: KeyString];

/** The keys in both ranges. The result is empty or inverted if there is none. */
export function overlapOf(a: Range, b: Range): [KeyString, KeyString] {
  return [(a[0] > b[0] ? a : b)[0], (a[1] < b[1] ? a : b)[1]];
}
