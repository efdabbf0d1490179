/**
 * The member stops a call after a fraction of a second and may return a short or empty page. These
 * helpers follow the cursor until the page is full.
 */
import type { ConsoleCalls } from "../contract.ts";
import { call } from "./calls.ts";
import { type Fresh, type Options, useFresh } from "./polling.ts";

/** The field that holds the entries of each paginated call. */
const LISTS = {
  tree: "folders",
  deleted: "keys",
  changes: "groups",
  history: "changes",
  compare: "differences",
  locks: "locks",
  jobs: "rows",
} as const;
type Paged = keyof typeof LISTS;

/** Takes `next` from the last response, and the other fields except the entries from the first. */
export async function fullPage<Name extends Paged>(
  name: Name,
  request: ConsoleCalls[Name][0] & { readonly limit: number },
  signal?: AbortSignal,
): Promise<ConsoleCalls[Name][1]> {
  const list = LISTS[name];
  const entriesOf = (response: object): readonly unknown[] => (response as Record<string, readonly unknown[]>)[list] ?? [];
  const { next: begun, ...first } = await call(name, request, signal);
  const entries = [...entriesOf(first)];
  let next = begun;
  while (next !== undefined && entries.length < request.limit) {
    const more = await call(name, { ...request, from: next, limit: request.limit - entries.length }, signal);
    entries.push(...entriesOf(more));
    next = more.next;
  }
  return { ...first, [list]: entries, ...(next === undefined ? {} : { next }) } as unknown as ConsoleCalls[Name][1];
}

export function useFullPage<Name extends Paged>(
  name: Name,
  request: ConsoleCalls[Name][0] & { readonly limit: number },
  options: Options = {},
): Fresh<ConsoleCalls[Name][1]> {
  return useFresh(JSON.stringify([name, request]), (signal) => fullPage(name, request, signal), options);
}
