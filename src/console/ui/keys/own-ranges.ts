/**
 * The ranges that a restricted user can read. The Keys page opens at these instead of showing a
 * permission error.
 */
import { type ByteText, fromBase64, isRangeOfPrefix } from "../bytes/byte-text.ts";
import type { AccessResponse } from "../contract.ts";
import { about } from "../member/about.ts";
import { useResponse } from "../member/polling.ts";

export interface OwnRanges {
  readonly folders: readonly ByteText[];
  /** Individual keys. */
  readonly keys: readonly ByteText[];
}

/** Returns "all" if the user can read every key, and undefined while loading. */
export function useOwnRanges(): OwnRanges | "all" | undefined {
  const auth = about.value?.auth;
  const isLimited = auth?.enabled === true && !auth.isRoot;
  const { value } = useResponse("access", {}, { wanted: isLimited, every: 30_000 });
  if (auth === undefined) return undefined;
  if (!isLimited) return "all";
  return value === undefined ? undefined : readable(value);
}

function readable({ isRoot, ranges }: AccessResponse): OwnRanges | "all" {
  const mayRead = ranges
    .filter(({ type }) => type !== "WRITE")
    .map(({ key, rangeEnd }) => ({ from: fromBase64(key), end: fromBase64(rangeEnd) }));
  if (isRoot || mayRead.some(({ from, end }) => end === "\0" && (from === "" || from === "\0"))) return "all";
  const folders = mayRead.filter(({ from, end }) => isRangeOfPrefix(from, end)).map(({ from }) => from);
  const keys = mayRead.filter(({ end }) => end === "").map(({ from }) => from);
  return { folders: [...new Set(folders)].sort(), keys: [...new Set(keys)].sort() };
}
