/**
 * Converts between a job's ID and its percent-encoded form in keys. It works on bytes, because
 * another program can write keys that `decodeURIComponent` rejects.
 */
import type { KeyString } from "../../../../base/bytes/bytes.ts";

/** Gives the same result as the client's `encodeURIComponent`. */
export function encodedId(id: string): string {
  return id.replace(/[^\w\-.!~*'()]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`);
}

/** An ID that the client would have encoded differently is returned unchanged. */
export function plainId(inKey: string): KeyString {
  if (!inKey.includes("%")) return inKey as KeyString;
  const id = inKey.replace(/%([0-9A-F]{2})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 16)));
  return (encodedId(id) === inKey ? id : inKey) as KeyString;
}

/** The forms for which {@link plainId} returns `id`. The client's own comes first. */
export function idsInKeys(id: KeyString): readonly string[] {
  return [...new Set([encodedId(id), id])].filter((inKey) => plainId(inKey) === id);
}
