/**
 * The requests that are prefetched before the main bundle loads. The bundle looks them up by their
 * exact text.
 */
import type { KeysRequest, TreeRequest } from "../contract.ts";

/** Keyed by path and body. */
export type PrefetchedResponses = Map<string, Promise<Response>>;

/** The global variable that passes the responses to the main bundle. */
export const PREFETCH_GLOBAL = "holdfastFirst";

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
