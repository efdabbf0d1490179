/** Calls to the member that serves the page. All addresses are relative, so that any path before them is a proxy's business alone. */
import { signal } from "@preact/signals";
import {
  API_PATH,
  CALL_PATH,
  CONSOLE_HEADER,
  type ConsoleCall,
  type ConsoleCalls,
  type ErrorAnswer,
  SEEN_HEADER,
  type TicketAnswer,
} from "../contract.ts";

import { FIRST_QUESTIONS, type FirstAnswers } from "./first-questions.ts";
import { PageSocket } from "./socket.ts";
import { TOKEN } from "./stored.ts";

const DEADLINE_MS = 30_000;
/** Answers to what was asked before the program was there are good for so long. */
const FIRST_MS = 10_000;

/** What the member refused or could not do, in its own words. */
export class CallError extends Error {
  readonly code: number;
  readonly reason: string | undefined;

  constructor({ code, message, reason }: ErrorAnswer) {
    super(message);
    this.code = code;
    this.reason = reason;
  }
}

/** There was no answer at all. */
export const UNREACHABLE = -1;
const SIGN_IN = 16;
/** What etcd says to whoever sends no token: a request without a user, not a caller without rights. */
const NOBODY = /user name is empty/;

/** Of who is signed in; it ends with the tab. */
const token = signal(sessionStorage.getItem(TOKEN) ?? "");
/** A call was refused for want of a valid token: the page asks for name and password, and everything else goes on afterwards. */
export const signInWanted = signal(false);
/** Counts how often who calls has changed: all that was read before is read again. */
export const caller = signal(0);

/** The newest revision that this page has heard of: nothing older is shown any more. */
let seen = 0;
/** Until when answers must be new, by the page's clock: what was done here may show in other ways than by a revision. */
let newUntil = 0;
const NEW_MS = 2000;
/** Of etcd's calls, those that change nothing. */
const READS = /\/(range|leases|timetolive|list|get)$/;

export function see(revision: string | undefined): void {
  seen = Math.max(seen, Number(revision ?? 0));
}

export async function call<Name extends ConsoleCall>(
  name: Name,
  request: ConsoleCalls[Name][0],
  signal?: AbortSignal,
): Promise<ConsoleCalls[Name][1]> {
  const known = performance.now() < newUntil ? undefined : seen;
  const answer = (await ask(name, request, known, signal)) as ConsoleCalls[Name][1];
  if ("revision" in answer) see(answer.revision);
  return answer;
}

export const socket = new PageSocket(async () => (await post<TicketAnswer>(`${API_PATH}ticket`, {}, undefined)).ticket);

/** Over the socket if there is one. These calls only look, so one that was lost with it can be made again. */
async function ask(name: ConsoleCall, request: object, known: number | undefined, signal: AbortSignal | undefined): Promise<object> {
  const used = token.peek();
  const outcome = await socket.call({ name, request, seen: known }, signal);
  if (outcome === undefined)
    return post(`${API_PATH}${name}`, request, signal, known === undefined ? {} : { [SEEN_HEADER]: String(known) });
  if (outcome.type === "failure") throw refused(new CallError(outcome.error), used);
  return outcome.answer;
}

/** A call of etcd's JSON API, such as `kv/txn`. */
export async function callV3<Answer>(path: string, request: object, signal?: AbortSignal): Promise<Answer> {
  try {
    return await post(`${CALL_PATH}${path}`, request, signal);
  } finally {
    if (!READS.test(path)) newUntil = performance.now() + NEW_MS;
  }
}

/** The messages of a call of etcd's JSON API that streams its answer. @throws CallError, the signal's reason */
export async function* streamV3<Message>(path: string, signal: AbortSignal): AsyncGenerator<Message, void, undefined> {
  const used = token.peek();
  const ending = new AbortController();
  let silence = setTimeout(() => ending.abort(), DEADLINE_MS);
  try {
    const response = await fetch(`${CALL_PATH}${path}`, requestOf({}, used, AbortSignal.any([signal, ending.signal])));
    if (!response.ok || response.body === null) throw refused(errorOf(response, await response.text()), used);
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
  const headers = { "content-type": "application/json", [CONSOLE_HEADER]: "1", ...more, ...(used === "" ? {} : { authorization: used }) };
  return { method: "POST", headers, body: JSON.stringify(request), signal, cache: "no-store" };
}

function unreachable(isLate: boolean): CallError {
  return new CallError({ code: UNREACHABLE, message: isLate ? "no answer within 30 seconds" : "this member cannot be reached" });
}

async function post<Answer>(path: string, request: object, signal: AbortSignal | undefined, more = {}): Promise<Answer> {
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
  if (response.ok) return JSON.parse(text) as Answer;
  throw refused(errorOf(response, text), used);
}

/** `used` is the token of the call: somebody may have signed in while it was under way. */
function refused(error: CallError, used: string): CallError {
  if ((error.code === SIGN_IN || NOBODY.test(error.message)) && used === token.peek()) signInWanted.value = true;
  return error;
}

const first = (globalThis as { [FIRST_QUESTIONS]?: FirstAnswers })[FIRST_QUESTIONS];

/** Some of the first answers are on their way already (`first.ts`). Each is taken once. */
function send(path: string, request: RequestInit): Promise<Response> {
  const name = `${path} ${request.body}`;
  const answer = performance.now() < FIRST_MS ? first?.get(name) : undefined;
  first?.delete(name);
  return answer === undefined ? fetch(path, request) : answer.catch(() => fetch(path, request));
}

function errorOf(response: Response, text: string): CallError {
  const whole = parsed(text);
  // A stream that is refused says so in its first message.
  const answer = typeof whole?.error === "object" ? whole.error : whole;
  if (typeof answer?.message === "string") return new CallError({ code: 2, ...answer, message: answer.message });
  return new CallError({ code: UNREACHABLE, message: `${response.status} ${response.statusText} ${text.slice(0, 200)}`.trim() });
}

/** Undefined if this is not the member's: a proxy answers in its own way, and what it says is shown. */
function parsed(text: string): (Partial<ErrorAnswer> & { readonly error?: Partial<ErrorAnswer> | string }) | undefined {
  try {
    return JSON.parse(text) as Partial<ErrorAnswer>;
  } catch {
    return undefined;
  }
}

export async function signIn(name: string, password: string): Promise<void> {
  const answer = await callV3<{ token: string }>("auth/authenticate", { name, password });
  remember(answer.token);
}

export function signOut(): void {
  remember("");
}

function remember(value: string): void {
  if (value === "") sessionStorage.removeItem(TOKEN);
  else sessionStorage.setItem(TOKEN, value);
  token.value = value;
  first?.clear();
  socket.reopen();
  signInWanted.value = false;
  caller.value += 1;
}
