/** What a browser asks a member for while somebody uses the console: recorded once, so that others can ask for the same without being browsers. */
import type { Page } from "playwright-core";
import { CONSOLE_HEADER, SEEN_HEADER } from "../../../src/console/contract.ts";

export interface Asked {
  /** After the beginning, in ms. */
  readonly atMs: number;
  readonly method: string;
  /** From the port's root. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
}

/** What happened to the sockets of a page, of which there is one at a time. */
export interface SocketStep {
  readonly atMs: number;
  /** `text` is what the page says. */
  readonly what: "open" | "say" | "close";
  readonly text?: string;
}

export interface Visit {
  readonly lastsMs: number;
  readonly asked: readonly Asked[];
  readonly socket: readonly SocketStep[];
}

/** Headers that the member looks at. */
const TOLD: ReadonlySet<string> = new Set(["accept", "accept-encoding", "content-type", CONSOLE_HEADER, SEEN_HEADER]);

/** Everything that `page` asks from now on, until the function that this gives is called. */
export function record(page: Page): () => Visit {
  const start = performance.now();
  const atMs = (): number => Math.round(performance.now() - start);
  const asked: Asked[] = [];
  const files = new Set<string>();
  const socket: SocketStep[] = [];
  page.on("request", (request) => {
    const { pathname, search, protocol } = new URL(request.url());
    if (protocol !== "http:") return;
    if (request.method() === "GET") {
      // Browsers keep them, and tell of them as if they had asked.
      if (files.has(pathname)) return;
      files.add(pathname);
    }
    // The browser adds it later than it tells of the request.
    const accepted = request.isNavigationRequest() ? { accept: "text/html" } : {};
    asked.push({
      atMs: atMs(),
      method: request.method(),
      path: pathname + search,
      headers: Object.fromEntries(Object.entries({ ...accepted, ...request.headers() }).filter(([name]) => TOLD.has(name))),
      body: request.postData() ?? undefined,
    });
  });
  page.on("websocket", (opened) => {
    socket.push({ atMs: atMs(), what: "open" });
    opened.on("framesent", ({ payload }) => socket.push({ atMs: atMs(), what: "say", text: String(payload) }));
    opened.on("close", () => socket.push({ atMs: atMs(), what: "close" }));
  });
  return () => ({ lastsMs: atMs(), asked, socket });
}
