/**
 * Loads the main bundle and prefetches the first API responses while it downloads.
 * `member/calls.ts` consumes them. The build inlines this script into the HTML, so keep it small.
 */
import { API_PATH, CONSOLE_HEADER, SEEN_HEADER, TOKEN_HEADER } from "./contract.ts";
import { CALL_SETTINGS, FIRST_KEYS, PREFETCH_GLOBAL, type PrefetchedResponses, topFolders } from "./member/prefetch.ts";
import { SEPARATOR, TOKEN } from "./member/stored.ts";

/** The path of the main bundle, substituted by the build. */
declare const PROGRAM: string;

const responses: PrefetchedResponses = new Map();
const token = sessionStorage.getItem(TOKEN);

function prefetch(name: string, request: object): void {
  const path = `${API_PATH}${name}`;
  const body = JSON.stringify(request);
  const headers = {
    "content-type": "application/json",
    [CONSOLE_HEADER]: "1",
    [SEEN_HEADER]: "0",
    ...(token && { [TOKEN_HEADER]: token }),
  };
  const response = fetch(path, { ...CALL_SETTINGS, headers, body });
  // The consumer retries a failed prefetch.
  response.catch(() => undefined);
  responses.set(`${path} ${body}`, response);
}

function begin(): void {
  void import(PROGRAM);
  prefetch("about", {});
  const [path = "", query = ""] = location.hash.split("?");
  const [, page, ...folders] = path.split("/");
  if ((page ?? "keys") === "keys" && !/\bat=/.test(query)) {
    prefetch("tree", topFolders(localStorage.getItem(SEPARATOR) ?? "/"));
    if (folders.join("") === "") prefetch("keys", FIRST_KEYS);
  }
  (globalThis as { [PREFETCH_GLOBAL]?: PrefetchedResponses })[PREFETCH_GLOBAL] = responses;
}

// Start after the first frame, which this work would delay on a machine with few cores. A
// background tab paints no frames, so it starts immediately.
if (document.hidden) begin();
else requestAnimationFrame(() => setTimeout(begin));
