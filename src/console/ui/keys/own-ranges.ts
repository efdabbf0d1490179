/**
 * The ranges that a restricted user can read. The Keys page opens at these instead of showing a
 * permission error.
 */
import { useEffect, useLayoutEffect } from "preact/hooks";
import { type ByteText, fromBase64, isRangeOfPrefix } from "../bytes/byte-text.ts";
import { about } from "../member/about.ts";
import { type CallError, signInWanted } from "../member/calls.ts";
import { allBelow, grants, may } from "../member/permissions.ts";
import { useResponse } from "../member/polling.ts";

const EVERY_MS = 5000;

export interface OwnRanges {
  readonly folders: readonly ByteText[];
  /** Individual keys. */
  readonly keys: readonly ByteText[];
  /** The ranges that are no folder. */
  readonly others: readonly { readonly from: ByteText; readonly end: ByteText }[];
}

/** Keeps a restricted user's permissions current. Returns the error while they are unknown. */
export function useGrantPolling(): CallError | undefined {
  const auth = about.value?.auth;
  const wanted = auth?.user !== undefined && !auth.isRoot;
  const { value, error } = useResponse("access", {}, { wanted, every: EVERY_MS });
  useLayoutEffect(() => {
    if (value !== undefined) grants.value = value.isRoot ? "all" : value.ranges;
  }, [value]);
  return grants.value === undefined ? error : undefined;
}

/** Returns "all" if the user can read every key, and undefined while the user is unknown. */
export function useOwnRanges(): OwnRanges | "all" | undefined {
  const all = grants.value;
  const mustSignIn = all === undefined && about.value !== undefined && about.value.auth.user === undefined;
  useEffect(() => {
    if (mustSignIn) signInWanted.value = true;
  }, [mustSignIn]);
  if (all === undefined) return undefined;
  if (all === "all" || may("READ", allBelow(""))) return "all";
  const readable = all
    .filter(({ type }) => type !== "WRITE")
    .map(({ key, rangeEnd }) => ({ from: fromBase64(key), end: fromBase64(rangeEnd) }));
  const folders = readable.filter(({ from, end }) => isRangeOfPrefix(from, end)).map(({ from }) => from);
  const keys = readable.filter(({ end }) => end === "").map(({ from }) => from);
  const others = new Map(
    readable.filter(({ from, end }) => end !== "" && !isRangeOfPrefix(from, end)).map((one) => [JSON.stringify(one), one]),
  );
  return { folders: [...new Set(folders)].sort(), keys: [...new Set(keys)].sort(), others: [...others.values()] };
}
