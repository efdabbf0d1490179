/** The one WebSocket of a page. It carries the live views, and the console's own calls: a message costs the member a fraction of what a request of HTTP does. */
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { type RawData, type WebSocket, WebSocketServer } from "ws";
import { rpcError } from "../../../api/index.ts";
import type { Timer } from "../../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import { SOCKET_CALLS_MAX, type SocketAnswer, type SocketCall } from "../../../console/contract.ts";
import { RunningCall } from "../../../server/console/console.contract.ts";
import type { Disconnectable } from "../connections.ts";
import { type Answering, errorAnswerOf, REQUEST_BYTES_MAX } from "./answering.ts";
import { Beat } from "./beat.ts";
import type { ConsoleParts } from "./door.ts";
import { type LiveParts, LiveViews } from "./live.ts";
import { readRequest } from "./socket-request.ts";
import type { Ticket, Tickets } from "./tickets.ts";

/** Proxies cut off what is silent for a minute. */
const PING_MS = 30_000;
/** Unsent bytes from which on live views add nothing. */
const BUFFERED_BYTES_MAX = 256 * 1024;
/** WebSocket's codes (RFC 6455, section 7.4.1). */
const NORMAL = 1000;
const GOING_AWAY = 1001;
const WRONG = 1008;
const CANCELED = rpcError("canceled");

export interface UpgradeRequest {
  readonly path: string;
  readonly query: string | undefined;
  readonly req: IncomingMessage;
  readonly socket: Socket;
  readonly head: Buffer;
}

/** What all sockets share. */
interface SocketParts extends LiveParts {
  readonly answering: Answering;
}

export class PageSockets {
  readonly #parts: SocketParts;
  readonly #tickets: Tickets;
  readonly #server = new WebSocketServer({ noServer: true, perMessageDeflate: false, maxPayload: REQUEST_BYTES_MAX });

  constructor(parts: ConsoleParts, tickets: Tickets, answering: Answering) {
    this.#parts = { ...parts, answering, beat: new Beat(parts.clock) };
    this.#tickets = tickets;
  }

  /** False without a good ticket. */
  open({ query, req, socket, head }: UpgradeRequest, attach: (call: Disconnectable) => void): boolean {
    const ticket = this.#tickets.take(new URLSearchParams(query).get("ticket") ?? "");
    if (ticket === undefined) return false;
    this.#server.handleUpgrade(req, socket, head, (ws) => attach(new PageSocket(this.#parts, ws, ticket)));
    return true;
  }

  /** All of them, without waiting for a word of the pages; no more are opened. */
  close(): void {
    this.#server.close();
    for (const ws of this.#server.clients) {
      ws.close(GOING_AWAY);
      ws.terminate();
    }
  }
}

class PageSocket implements Disconnectable {
  readonly #parts: SocketParts;
  readonly #ws: WebSocket;
  readonly #ticket: Ticket;
  readonly #views: LiveViews;
  /** Until their answers have left: who takes none can ask for no more. */
  readonly #calls = new Map<number, RunningCall>();
  #ping: Timer;

  constructor(parts: SocketParts, ws: WebSocket, ticket: Ticket) {
    this.#parts = parts;
    this.#ws = ws;
    this.#ticket = ticket;
    this.#views = new LiveViews(parts, ticket.caller, {
      send: (answer) => this.#send(JSON.stringify(answer)),
      hasRoom: () => ws.bufferedAmount < BUFFERED_BYTES_MAX,
      close: () => ws.close(NORMAL),
    });
    ws.on("message", (data: RawData) => this.#take(data as Buffer));
    ws.on("close", () => this.disconnected());
    ws.on("error", () => this.disconnected());
    this.#ping = parts.clock.timer(PING_MS, () => this.#pingNow());
  }

  disconnected(): void {
    this.#views.close();
    for (const call of this.#calls.values()) call.abort(CANCELED);
    this.#ping.cancel();
    this.#ws.terminate();
  }

  get #isOpen(): boolean {
    return this.#ws.readyState === this.#ws.OPEN;
  }

  #pingNow(): void {
    this.#ws.ping();
    this.#ping = this.#parts.clock.timer(PING_MS, () => this.#pingNow());
  }

  #take(data: Buffer): void {
    if (!this.#isOpen) return;
    const request = readRequest(data);
    if (this.#parts.authEnabled() !== this.#ticket.withUsers) this.#ws.close(NORMAL, "users were enabled or disabled");
    else if (request?.type === "call" && this.#isFree(request.id) && this.#calls.size < SOCKET_CALLS_MAX) void this.#call(request);
    else if (request?.type === "watch" && this.#isFree(request.id) && !this.#views.isFull) void this.#views.watch(request);
    else if (request?.type === "show") this.#views.show(request);
    else if (request?.type === "cancel") this.#cancel(request.id);
    else this.#ws.close(WRONG, "this is no request of the console's page");
  }

  #isFree(id: number): boolean {
    return !this.#calls.has(id) && !this.#views.has(id);
  }

  #cancel(id: number): void {
    this.#calls.get(id)?.abort(CANCELED);
    if (this.#views.has(id)) this.#views.end(id);
  }

  async #call({ id, name, request, seen }: SocketCall): Promise<void> {
    const call = new RunningCall({ ...this.#ticket.caller, seen });
    this.#calls.set(id, call);
    let text: string;
    try {
      // Or a socket could get its successors past the checks that requests have to pass.
      if (name === "ticket") throw new EtcdError("console-unknown-call", GrpcCode.Unimplemented, "tickets are not given over a socket");
      const answer = await this.#parts.answering.answer(name, request, call);
      text = `{"type":"answer","id":${id},"answer":${answer}}`;
    } catch (error) {
      text = JSON.stringify({ type: "failure", id, error: errorAnswerOf(error as EtcdError) } satisfies SocketAnswer);
    }
    this.#send(text, () => this.#calls.delete(id));
  }

  #send(text: string, sent?: () => void): void {
    if (this.#isOpen) this.#ws.send(text, sent);
  }
}
