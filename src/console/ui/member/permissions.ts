/** What the user's roles allow. It decides what the page offers. The member enforces permissions. */
import { signal } from "@preact/signals";
import { type ByteText, fromBase64, rangeEndOf } from "../bytes/byte-text.ts";
import type { AccessResponse } from "../contract.ts";

/** Undefined until the user is known. It is kept when a token expires, so that open pages stay. */
export const grants = signal<AccessResponse["ranges"] | "all" | undefined>(undefined);

/** The keys in [from, to). */
export type KeyRange = readonly [from: ByteText, to: ByteText];

/** Sorts after every key, because it is not a byte. */
export const END = "\u0100";

/** Takes a range in `/v3/` form. */
function rangeOf(key: ByteText, end: ByteText): KeyRange {
  return [key || "\0", end === "" ? `${key}\0` : end === "\0" ? END : end];
}

export const oneKey = (key: ByteText): KeyRange => rangeOf(key, "");
export const allBelow = (prefix: ByteText): KeyRange => rangeOf(prefix, rangeEndOf(prefix));

/** In key order. Unknown permissions allow everything. */
function granted(type: "READ" | "WRITE"): KeyRange[] {
  const all = grants.value;
  if (all === undefined || all === "all") return [allBelow("")];
  return all
    .filter((grant) => grant.type.includes(type))
    .map(({ key, rangeEnd }) => rangeOf(fromBase64(key), fromBase64(rangeEnd)))
    .sort(([a], [b]) => (a < b ? -1 : 1));
}

/** The ranges that the user can read, in key order. No two overlap. */
export function readableRanges(): KeyRange[] {
  const merged: [ByteText, ByteText][] = [];
  for (const [start, end] of granted("READ")) {
    const last = merged.at(-1);
    if (last === undefined || start > last[1]) merged.push([start, end]);
    else if (end > last[1]) last[1] = end;
  }
  return merged.filter(([start, end]) => start < end);
}

/** Whether the roles together allow access to every key of the range. */
export function may(type: "READ" | "WRITE", [from, to]: KeyRange): boolean {
  let reached = from;
  for (const [start, end] of granted(type)) if (start <= reached && end > reached) reached = end;
  return reached >= to;
}

export function mayWriteSome([from, to]: KeyRange): boolean {
  return granted("WRITE").some(([start, end]) => start < to && end > from);
}
