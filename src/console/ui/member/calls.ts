/**
 * Calls to the member that serves the console. All URLs are relative, so a reverse proxy can add
 * any path prefix.
 */
import { signal } from "@preact/signals";
import {
  API_PATH,
  CALL_PATH,
  CONSOLE_HEADER,
  type ConsoleCall,
  type ConsoleCalls,
  type ErrorResponse,
  FOREIGN_PAGE,
  ORIGIN_PATH,
  SEEN_HEADER,
  TOKEN_HEADER,
} from "../contract.ts";
import { texts } from "../texts.ts";
import type { KeyRange } from "./permissions.ts";
import { CALL_SETTINGS, PREFETCH_GLOBAL, type PrefetchedResponses } from "./prefetch.ts";
import { reloadPage } from "./route.ts";
import { TOKEN, USER } from "./stored.ts";
import { passGate } from "./write-gate.ts";

const DEADLINE_MS = 30_000;
/** The largest round of origin announcements. */
const ANNOUNCEMENTS_MAX = 32;
/** How long prefetched responses remain usable after the page loads. */
const FIRST_MS = 10_000;

/** A failed call, with the member's error message. */
export class CallError extends Error {
  readonly code: number;
  readonly reason: string | undefined;

  constructor({ code, message, reason }: ErrorResponse) {
    super(message);
    this.code = code;
    this.reason = reason;
  }

  get needsSignIn(): boolean {
    return this.code === SIGN_IN || EMPTY_USER.test(this.message);
  }
}

/** The error code used when there was no response. */
export const UNREACHABLE = -1;
/** The error code used when a login in front of the console has rejected the call. */
export const LOGIN_EXPIRED = -2;
/** The error code used when the page itself has stopped a write. */
export const NOT_WRITTEN = -3;
const UNKNOWN = 2;
const SIGN_IN = 16;
/** etcd reports a missing token as an empty user name, not as a permission error. */
const EMPTY_USER = /user name is empty/;

/** The signed-in user's token. It is discarded when the tab closes. */
const token = signal(sessionStorage.getItem(TOKEN) ?? "");
/** Set when a call is rejected for lack of a valid token. Opens the sign-in dialog. */
export const signInWanted = signal(false);
/** Incremented when the user changes, which reloads all data. */
export const caller = signal(0);
/** Incremented after each write of this page, so that a view need not wait for the next poll. */
export const written = signal(0);

/** The newest revision that this page has seen. It never shows an older one. */
let seen = 0;
/**
 * Until this time, calls bypass the member's response cache. Some writes do not advance the
 * revision, so `seen` alone would allow a stale response.
 */
let newUntil = 0;
const NEW_MS = 2000;
/** Matches the read-only calls of the etcd API. */
const READS = /\/(range|leases|timetolive|list|get|status)$/;

export async function call<Name extends ConsoleCall>(
  name: Name,
  request: ConsoleCalls[Name][0],
  signal?: AbortSignal,
): Promise<ConsoleCalls[Name][1]> {
  const headers = performance.now() < newUntil ? {} : { [SEEN_HEADER]: String(seen) };
  const result = await post<ConsoleCalls[Name][1]>(`${API_PATH}${name}`, request, signal, headers);
  if ("revision" in result) seen = Math.max(seen, Number(result.revision ?? 0));
  return result;
}

/** Calls etcd's JSON API, for example `kv/txn`. A write first passes the write gate. */
export function callV3<Result>(path: string, request: object, signal?: AbortSignal): Promise<Result> {
  return READS.test(path) ? post(`${CALL_PATH}${path}`, request, signal) : writeV3(path, request, undefined, signal);
}

/** `range` is the written keys, if the caller knows them. */
export async function writeV3<Result>(path: string, request: object, range?: KeyRange, signal?: AbortSignal): Promise<Result> {
  const message = await passGate(range);
  if (message !== undefined) throw new CallError({ code: NOT_WRITTEN, message });
  try {
    const result = await post<Result>(`${CALL_PATH}${path}`, request, signal);
    written.value += 1;
    return result;
  } finally {
    newUntil = performance.now() + NEW_MS;
  }
}

/**
 * Yields the messages of a streaming call of etcd's JSON API.
 * @throws CallError, or the signal's reason
 */
export async function* streamV3<Message>(path: string, signal: AbortSignal): AsyncGenerator<Message, void, undefined> {
  const used = token.peek();
  const ending = new AbortController();
  let silence = setTimeout(() => ending.abort(), DEADLINE_MS);
  try {
    const response = await send(`${CALL_PATH}${path}`, requestOf({}, used, AbortSignal.any([signal, ending.signal])));
    if (!isResult(response) || response.body === null) throw promptIfUnauthenticated(errorOf(response, await response.text()), used);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let read = await reader.read(), rest = ""; !read.done; read = await reader.read()) {
      clearTimeout(silence);
      silence = setTimeout(() => ending.abort(), DEADLINE_MS);
      const lines = (rest + read.value).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) yield JSON.parse(line) as Message;
    }
  } catch (error) {
    throw signal.aborted || error instanceof CallError ? error : unreachable(ending.signal.aborted);
  } finally {
    clearTimeout(silence);
    ending.abort();
  }
}

function requestOf(request: object, used: string, signal: AbortSignal, more = {}): RequestInit {
  const headers = { "content-type": "application/json", [CONSOLE_HEADER]: "1", ...more, ...(used === "" ? {} : { [TOKEN_HEADER]: used }) };
  return { ...CALL_SETTINGS, headers, body: JSON.stringify(request), signal };
}

function unreachable(isLate: boolean): CallError {
  return new CallError({ code: UNREACHABLE, message: isLate ? "no response within 30 seconds" : "this member cannot be reached" });
}

async function post<Result>(path: string, request: object, signal: AbortSignal | undefined, more = {}): Promise<Result> {
  const used = token.peek();
  const deadline = AbortSignal.timeout(DEADLINE_MS);
  let response: Response;
  let text: string;
  try {
    const until = signal === undefined ? deadline : AbortSignal.any([signal, deadline]);
    response = await send(path, requestOf(request, used, until, more));
    text = await response.text();
  } catch (error) {
    if (signal?.aborted) throw error;
    throw unreachable(deadline.aborted);
  }
  if (isResult(response)) return JSON.parse(text) as Result;
  throw promptIfUnauthenticated(errorOf(response, text), used);
}

/**
 * Opens the sign-in dialog if needed. `used` is the call's token: the user may have signed in while
 * the call was in flight.
 */
function promptIfUnauthenticated(error: CallError, used: string): CallError {
  if (error.needsSignIn && used === token.peek()) signInWanted.value = true;
  return error;
}

const first = (globalThis as { [PREFETCH_GLOBAL]?: PrefetchedResponses })[PREFETCH_GLOBAL];

/**
 * Announces the page's origin if a mounted console does not know it (see `mount/own-origins.ts`),
 * and repeats the rejected call. A load balancer may send each request to another replica, so each
 * round has twice as many announcements.
 */
async function send(path: string, request: RequestInit): Promise<Response> {
  let response = await prefetchedOrFetch(path, request);
  for (let count = 1; count <= ANNOUNCEMENTS_MAX && (await isOriginUnknown(response)); count *= 2) {
    const announcement = { ...request, method: "GET", body: null, headers: { [CONSOLE_HEADER]: location.origin } };
    await Promise.all(Array.from({ length: count }, () => fetch(ORIGIN_PATH, announcement)));
    response = await fetch(path, request);
  }
  return response;
}

async function isOriginUnknown(response: Response): Promise<boolean> {
  return response.status === 403 && parsed(await response.clone().text())?.reason === FOREIGN_PAGE;
}

/** Uses a prefetched response (see `first.ts`) if there is one. Each is used only once. */
function prefetchedOrFetch(path: string, request: RequestInit): Promise<Response> {
  const name = `${path} ${request.body}`;
  const result = performance.now() < FIRST_MS ? first?.get(name) : undefined;
  first?.delete(name);
  return result === undefined ? fetch(path, request) : result.catch(() => fetch(path, request));
}

/** An app may respond with its login page and status 200. */
function isResult(response: Response): boolean {
  return response.ok && !isPage(response);
}

function isPage({ headers }: Response): boolean {
  return headers.get("content-type")?.startsWith("text/html") === true;
}

/** The response comes from the member, or from an app or a proxy in front of it. */
function errorOf(response: Response, text: string): CallError {
  const { status, statusText } = response;
  const whole = parsed(text);
  // A rejected stream has its error in the first message.
  const result = typeof whole?.error === "object" ? whole.error : whole;
  const { code, message } = result ?? {};
  if (typeof code === "number" && code <= SIGN_IN && typeof message === "string") return new CallError({ ...result, code, message });
  if (response.type === "opaqueredirect") return new CallError({ code: LOGIN_EXPIRED, message: "the request was redirected" });
  if (response.ok) return new CallError({ code: LOGIN_EXPIRED, message: "the response is a web page" });
  if (status === 413) return new CallError({ code: UNKNOWN, message: texts.tooLargeForApp });
  const detail = typeof message === "string" ? message : isPage(response) ? "" : text.trim().slice(0, 200);
  const summary = `${status} ${statusText} ${detail === statusText ? "" : detail}`.trim();
  if (status === 401 || status === 403) return new CallError({ code: LOGIN_EXPIRED, message: summary });
  return new CallError({ code: status >= 502 ? UNREACHABLE : UNKNOWN, message: summary });
}

/** Undefined if the body is not JSON, such as a proxy's error page. */
function parsed(text: string): (Partial<ErrorResponse> & { readonly error?: Partial<ErrorResponse> | string }) | undefined {
  try {
    return JSON.parse(text) as Partial<ErrorResponse>;
  } catch {
    return undefined;
  }
}

export async function signIn(name: string, password: string): Promise<void> {
  const result = await post<{ token: string }>(`${CALL_PATH}auth/authenticate`, { name, password }, undefined);
  const previous = sessionStorage.getItem(USER) ?? name;
  sessionStorage.setItem(USER, name);
  setToken(result.token);
  if (previous !== name) reloadPage();
}

/** Only a reload certainly discards all that the user has seen, drafts and notices included. */
export function signOut(): void {
  sessionStorage.removeItem(TOKEN);
  sessionStorage.removeItem(USER);
  reloadPage();
}

function setToken(value: string): void {
  sessionStorage.setItem(TOKEN, value);
  token.value = value;
  first?.clear();
  newUntil = performance.now() + NEW_MS;
  signInWanted.value = false;
  caller.value += 1;
}
