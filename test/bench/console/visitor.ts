/**
 * One open page, as a member sees it: its connections, its socket, and the newest revision that it
 * has heard of.
 */
import { once } from "node:events";
import { Agent, type IncomingMessage, request } from "node:http";
import { WebSocket } from "ws";
import { CONSOLE_HEADER, LIVE_PATH, SEEN_HEADER, type SocketRequest, type TicketResponse } from "../../../src/console/ui/contract.ts";
import type { Asked } from "./visit.ts";

const TICKET: Asked = {
  method: "POST",
  path: "/console/api/ticket",
  headers: { "content-type": "application/json", [CONSOLE_HEADER]: "1" },
  body: "{}",
};
/** All that is wanted of an answer stands in its first bytes. */
const HEAD_BYTES = 100;

export class Visitor {
  readonly #url: string;
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 6 });
  #socket: WebSocket | undefined;
  /** When each call without an answer was made. */
  readonly #calls = new Map<number, number>();
  /** The id that each live view has here, by that of the recording. */
  readonly #views = new Map<number, number>();
  #ids = 0;
  #seen = 0;
  /** How long each answer took. */
  times: number[] = [];
  failures = 0;

  constructor(url: string) {
    this.#url = url;
  }

  /** Opens the socket, unless that is open. */
  async come(): Promise<void> {
    if (this.#socket?.readyState === WebSocket.OPEN) return;
    const { ticket } = JSON.parse(await this.ask(TICKET)) as TicketResponse;
    this.#socket = new WebSocket(`${this.#url.replace("http", "ws")}/console/${LIVE_PATH}?ticket=${ticket}`, { perMessageDeflate: false });
    this.#socket.on("message", (data: Buffer) => this.#hear(data.toString("latin1", 0, HEAD_BYTES)));
    await once(this.#socket, "open");
  }

  /** Gives the beginning of the answer. */
  ask({ method, path, headers, body }: Asked): Promise<string> {
    const start = performance.now();
    const known = SEEN_HEADER in headers ? { [SEEN_HEADER]: String(this.#seen) } : {};
    return new Promise((resolve) => {
      const failed = (): void => {
        this.failures += 1;
        resolve("");
      };
      const call = request(
        `${this.#url}${path}`,
        { method, headers: { ...headers, ...known }, agent: this.#agent },
        (answer: IncomingMessage) => {
          let head = "";
          answer.on("data", (part: Buffer) => {
            head ||= part.toString("latin1", 0, HEAD_BYTES);
          });
          answer.on("end", () => {
            this.times.push(performance.now() - start);
            if (answer.statusCode !== 200) this.failures += 1;
            this.#see(head);
            resolve(head);
          });
          answer.on("error", failed);
        },
      );
      call.on("error", failed);
      call.end(body);
    });
  }

  /** Calls are never cancelled: the member does at least the work that it did for the browser. */
  say(said: SocketRequest): void {
    const view = this.#views.get(said.id);
    if (said.type === "call") {
      this.#calls.set(++this.#ids, performance.now());
      this.#send({ ...said, id: this.#ids, seen: this.#seen });
    } else if (said.type === "watch" && view === undefined) {
      this.#views.set(said.id, ++this.#ids);
      this.#send({ type: "watch", id: this.#ids, prefix: said.prefix });
    } else if (said.type === "show" && view !== undefined) this.#send({ ...said, id: view, revision: String(this.#seen) });
    else if (said.type === "cancel" && view !== undefined) {
      this.#views.delete(said.id);
      this.#send({ type: "cancel", id: view });
    }
  }

  /** Ends the live views. The connections stay, as those of a page that nobody touches. */
  lookAway(): void {
    for (const id of this.#views.keys()) this.say({ type: "cancel", id });
  }

  #send(said: SocketRequest): void {
    if (this.#socket?.readyState === WebSocket.OPEN) this.#socket.send(JSON.stringify(said));
    else this.failures += 1;
  }

  #hear(head: string): void {
    this.#see(head);
    const [, type, id] = /^\{"type":"(answer|failure)","id":(\d+)/.exec(head) ?? [];
    const start = this.#calls.get(Number(id));
    if (start === undefined) return;
    this.#calls.delete(Number(id));
    this.times.push(performance.now() - start);
    if (type === "failure") this.failures += 1;
  }

  #see(head: string): void {
    this.#seen = Math.max(this.#seen, Number(/"revision":"(\d+)"/.exec(head)?.[1] ?? 0));
  }
}
