/**
 * The requests that are prefetched before the main bundle loads. The bundle looks them up by their
 * exact text.
 */
import type { KeysRequest, TreeRequest } from "../contract.ts";

/** Keyed by path and body. */
export type PrefetchedResponses = Map<string, Promise<Response>>;

/** The global variable that passes the responses to the main bundle. */
export const PREFETCH_GLOBAL = "holdfastFirst";

/**
 * The `fetch` settings of every call. A redirect leads to a login page, so it is reported and not
 * followed. Under the page's own policy `no-referrer`, a browser may send `Origin: null`.
 */
export const CALL_SETTINGS = { method: "POST", cache: "no-store", redirect: "manual", referrerPolicy: "same-origin" } as const;

/** Rows per request. */
export const ROWS = 100;
export const FIRST_KEYS: KeysRequest = { prefix: "", rank: 0, limit: ROWS };

/**
 * The request for the top level of the tree. It also provides the total key count, so it is needed
 * even when folders are disabled.
 */
export function topFolders(separator: string): TreeRequest & { readonly limit: number } {
  return { prefix: "", separator: btoa(separator || "/"), limit: separator === "" ? 1 : 200 };
}
