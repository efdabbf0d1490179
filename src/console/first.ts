/**
 * Loads the page's program, and asks for what it begins with while it is still on its way; `member/calls.ts` takes the answers. The build writes this into the page itself, so it is
 * as short as can be.
 */
import { API_PATH, CONSOLE_HEADER, SEEN_HEADER } from "./contract.ts";
import { FIRST_KEYS, FIRST_QUESTIONS, type FirstAnswers, topFolders } from "./member/first-questions.ts";
import { SEPARATOR, TOKEN } from "./member/stored.ts";

/** Its path; the build puts it in. */
declare const PROGRAM: string;

const answers: FirstAnswers = new Map();
const token = sessionStorage.getItem(TOKEN);

function ask(name: string, request: object): void {
  const path = `${API_PATH}${name}`;
  const body = JSON.stringify(request);
  const headers = { "content-type": "application/json", [CONSOLE_HEADER]: "1", [SEEN_HEADER]: "0", ...(token && { authorization: token }) };
  const answer = fetch(path, { method: "POST", headers, body, cache: "no-store" });
  // Whoever takes it asks again.
  answer.catch(() => undefined);
  answers.set(`${path} ${body}`, answer);
}

function begin(): void {
  void import(PROGRAM);
  ask("about", {});
  const [path = "", query = ""] = location.hash.split("?");
  const [, page, ...folders] = path.split("/");
  if ((page ?? "keys") === "keys" && !/\bat=/.test(query)) {
    ask("tree", topFolders(localStorage.getItem(SEPARATOR) ?? "/"));
    if (folders.join("") === "") ask("keys", FIRST_KEYS);
  }
  (globalThis as { [FIRST_QUESTIONS]?: FirstAnswers })[FIRST_QUESTIONS] = answers;
}

// Behind the first frame, which this work would hold up where processors are few. A tab in the background paints none.
if (document.hidden) begin();
else requestAnimationFrame(() => setTimeout(begin));
