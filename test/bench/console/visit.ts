/**
 * What a browser asks a member for while somebody uses the console: recorded once, so that others
 * can ask for the same without being browsers.
 */
import type { Page } from "playwright-core";
import { CONSOLE_HEADER, SEEN_HEADER, type SocketRequest } from "../../../src/console/ui/contract.ts";

export interface Asked {
  readonly method: string;
  /** From the port's root. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
}

/** A request, or what the page says over its socket. `atMs` is counted from the beginning. */
export type Step = { readonly atMs: number } & ({ readonly asked: Asked } | { readonly said: SocketRequest });

export interface Visit {
  readonly lastsMs: number;
  readonly steps: readonly Step[];
}

/** Headers that the member looks at. */
const TOLD: ReadonlySet<string> = new Set(["accept", "accept-encoding", "content-type", CONSOLE_HEADER, SEEN_HEADER]);

/** Everything that `page`, which is yet to be opened, asks between `begin` and `end`. */
export function recorder(page: Page): { begin(): void; end(): Visit } {
  let start = performance.now();
  let steps: Step[] = [];
  const atMs = (): number => Math.round(performance.now() - start);
  page.on("request", (request) => {
    const { pathname, search, protocol } = new URL(request.url());
    // Browsers keep files, and tell of them as if they had asked.
    if (protocol !== "http:" || request.method() === "GET") return;
    const headers = Object.fromEntries(Object.entries(request.headers()).filter(([name]) => TOLD.has(name)));
    steps.push({
      atMs: atMs(),
      asked: { method: request.method(), path: pathname + search, headers, body: request.postData() ?? undefined },
    });
  });
  page.on("websocket", (socket) => {
    socket.on("framesent", ({ payload }) => steps.push({ atMs: atMs(), said: JSON.parse(String(payload)) as SocketRequest }));
  });
  return {
    begin() {
      start = performance.now();
      steps = watchingAt(steps, Number.POSITIVE_INFINITY).map((said) => ({ atMs: 0, said }));
    },
    end: () => ({ lastsMs: atMs(), steps }),
  };
}

/** What has been said of the live views that are open at that moment. */
export function watchingAt(steps: readonly Step[], momentMs: number): SocketRequest[] {
  const open = new Map<number, SocketRequest[]>();
  for (const step of steps) {
    if (step.atMs >= momentMs || !("said" in step)) continue;
    const { said } = step;
    if (said.type === "watch") open.set(said.id, [said]);
    else if (said.type === "show") open.get(said.id)?.splice(1, 1, said);
    else if (said.type === "cancel") open.delete(said.id);
  }
  return [...open.values()].flat();
}
