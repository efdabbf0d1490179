/** People who use the console, as a member sees them: asks again for what browsers have asked, without their work. A process of its own. */
import { Agent, type IncomingMessage, request } from "node:http";
import { WebSocket } from "ws";
import { LIVE_PATH } from "../../../src/console/contract.ts";
import type { Asked, SocketStep, Visit } from "./visit.ts";

export interface VisitorsJob {
  readonly url: string;
  /** One for each of them; they begin at different places of theirs, and begin anew at its end. */
  readonly visits: readonly Visit[];
  /** How long they have been here before: short jobs that follow each other cover the whole visits. */
  readonly fromMs?: number;
  readonly durationMs: number;
}

export interface VisitorsResult {
  readonly requests: number;
  readonly failures: number;
  readonly bytes: number;
  /** Of an answer. */
  readonly p50Ms: number;
  readonly p99Ms: number;
}

const TICKET: Omit<Asked, "atMs"> = {
  method: "POST",
  path: "/console/api/ticket",
  headers: { "content-type": "application/json", "x-holdfast-console": "1" },
  body: "{}",
};

class Visitor {
  readonly #url: string;
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 6 });
  #socket: WebSocket | undefined;
  /** What happens to the socket happens in order, and opening it takes a while. */
  #socketSteps: Promise<unknown> = Promise.resolve();
  readonly times: number[] = [];
  failures = 0;
  bytes = 0;

  constructor(url: string) {
    this.#url = url;
  }

  ask({ method, path, headers, body }: Omit<Asked, "atMs">): Promise<string> {
    const start = performance.now();
    return new Promise((resolve) => {
      const failed = (): void => {
        this.failures += 1;
        resolve("");
      };
      const call = request(`${this.#url}${path}`, { method, headers, agent: this.#agent }, (answer: IncomingMessage) => {
        let text = "";
        answer.setEncoding("latin1").on("data", (part: string) => {
          this.bytes += part.length;
          if (path === TICKET.path) text += part;
        });
        answer.on("end", () => {
          this.times.push(performance.now() - start);
          if (answer.statusCode !== 200) this.failures += 1;
          resolve(text);
        });
        answer.on("error", failed);
      });
      call.on("error", failed);
      call.end(body);
    });
  }

  step(step: SocketStep): void {
    this.#socketSteps = this.#socketSteps.then(() => this.#take(step));
  }

  async #take({ what, text = "" }: SocketStep): Promise<void> {
    if (what === "open") await this.#open();
    else if (what === "close") this.#close();
    else if (this.#socket?.readyState === WebSocket.OPEN) this.#socket.send(text);
  }

  async #open(): Promise<void> {
    this.#close();
    const answer = await this.ask(TICKET);
    if (answer === "") return;
    const { ticket } = JSON.parse(answer) as { ticket: string };
    const socket = new WebSocket(`${this.#url.replace("http", "ws")}/console/${LIVE_PATH}?ticket=${ticket}`, { perMessageDeflate: false });
    socket.on("message", (data: Buffer) => {
      this.bytes += data.length;
    });
    this.#socket = socket;
    await new Promise<void>((resolve) => {
      socket.once("open", resolve);
      socket.once("error", () => {
        this.failures += 1;
        resolve();
      });
    });
  }

  #close(): void {
    this.#socket?.removeAllListeners("error").on("error", () => undefined);
    this.#socket?.terminate();
    this.#socket = undefined;
  }

  end(): void {
    this.#close();
    this.#agent.destroy();
  }
}

/** All that happens in a visit, in its order. */
function stepsOf({ asked, socket }: Visit): { readonly atMs: number; readonly take: (visitor: Visitor) => void }[] {
  const calls = asked
    .filter(({ path }) => path !== TICKET.path)
    .map((one) => ({ atMs: one.atMs, take: (visitor: Visitor): void => void visitor.ask(one) }));
  const sockets = socket.map((one) => ({ atMs: one.atMs, take: (visitor: Visitor): void => visitor.step(one) }));
  return [...calls, ...sockets].sort((a, b) => a.atMs - b.atMs);
}

/** What has happened to the socket that is open at that moment of a visit. */
function openSocketAt({ socket }: Visit, momentMs: number): readonly SocketStep[] {
  const before = socket.filter(({ atMs }) => atMs < momentMs);
  return before.slice(before.findLastIndex(({ what }) => what === "close") + 1);
}

async function run({ url, visits, fromMs = 0, durationMs }: VisitorsJob): Promise<VisitorsResult> {
  const visitors = visits.map(() => new Visitor(url));
  const timers = new Set<NodeJS.Timeout>();
  visits.forEach((visit, who) => {
    const visitor = visitors[who] as Visitor;
    const steps = stepsOf(visit);
    const begin = (fromMs + Math.round((visit.lastsMs * who) / visits.length)) % visit.lastsMs;
    for (const step of openSocketAt(visit, begin)) visitor.step(step);
    for (let from = -begin; from < durationMs; from += visit.lastsMs) {
      for (const { atMs, take } of steps) {
        const dueMs = from + atMs;
        if (dueMs >= 0 && dueMs < durationMs) timers.add(setTimeout(() => take(visitor), dueMs));
      }
    }
  });
  await new Promise((resolve) => setTimeout(resolve, durationMs));
  for (const timer of timers) clearTimeout(timer);
  const times = visitors.flatMap((visitor) => visitor.times).sort((a, b) => a - b);
  const at = (share: number): number => times[Math.floor(times.length * share)] ?? 0;
  const sum = (value: (visitor: Visitor) => number): number => visitors.reduce((total, visitor) => total + value(visitor), 0);
  const result = {
    requests: times.length,
    failures: sum((one) => one.failures),
    bytes: sum((one) => one.bytes),
    p50Ms: at(0.5),
    p99Ms: at(0.99),
  };
  for (const visitor of visitors) visitor.end();
  return result;
}

process.on("disconnect", () => process.exit());
process.on("message", (job: VisitorsJob) => void run(job).then((result) => process.send?.(result)));
