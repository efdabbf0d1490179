/**
 * A page's WebSocket. It carries the live views and the console's own calls, because a message
 * costs the member far less than an HTTP request.
 */
import { type RawData, type WebSocket, WebSocketServer } from "ws";
import { rpcError } from "../../../api/index.ts";
import type { Timer } from "../../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import type { Disconnectable } from "../../../transports/http/connections.ts";
import type { UpgradeRequest } from "../../../transports/http/plugin.ts";
import { SOCKET_CALLS_MAX, type SocketCall, type SocketResponse } from "../../ui/contract.ts";
import { RunningCall } from "../console.contract.ts";
import { type CallDispatcher, errorResponseOf, REQUEST_BYTES_MAX } from "./dispatcher.ts";
import { FlushScheduler } from "./flush-scheduler.ts";
import type { ConsoleParts } from "./gate.ts";
import { type LiveParts, LiveViews } from "./live.ts";
import { readRequest } from "./socket-request.ts";
import type { Ticket, Tickets } from "./tickets.ts";

/** Proxies close connections that are idle for a minute. */
const PING_MS = 30_000;
/** Live views stop sending while this many bytes are buffered. */
const BUFFERED_BYTES_MAX = 256 * 1024;
/** WebSocket close codes (RFC 6455, section 7.4.1). */
const NORMAL = 1000;
const GOING_AWAY = 1001;
const POLICY_VIOLATION = 1008;
const CANCELED = rpcError("canceled");

/** Shared by all sockets. */
interface SocketParts extends LiveParts {
  readonly dispatcher: CallDispatcher;
}

export class PageSockets {
  readonly #parts: SocketParts;
  readonly #tickets: Tickets;
  readonly #server = new WebSocketServer({ noServer: true, perMessageDeflate: false, maxPayload: REQUEST_BYTES_MAX });

  constructor(parts: ConsoleParts, tickets: Tickets, dispatcher: CallDispatcher) {
    this.#parts = { ...parts, dispatcher, flushScheduler: new FlushScheduler(parts.clock) };
    this.#tickets = tickets;
  }

  /** Returns false unless the request has a valid ticket. */
  open({ query, req, socket, head }: UpgradeRequest, attach: (call: Disconnectable) => void): boolean {
    const ticket = this.#tickets.take(new URLSearchParams(query).get("ticket") ?? "");
    if (ticket === undefined) return false;
    this.#server.handleUpgrade(req, socket, head, (ws) => attach(new PageSocket(this.#parts, ws, ticket)));
    return true;
  }

  /** Closes all sockets without waiting for the close handshake, and accepts no new ones. */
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
  /**
   * A call stays here until its response is written, so a page that does not read cannot make more.
   */
  readonly #calls = new Map<number, RunningCall>();
  #ping: Timer;

  constructor(parts: SocketParts, ws: WebSocket, ticket: Ticket) {
    this.#parts = parts;
    this.#ws = ws;
    this.#ticket = ticket;
    this.#views = new LiveViews(parts, ticket.caller, {
      send: (response) => this.#send(JSON.stringify(response)),
      isWritable: () => ws.bufferedAmount < BUFFERED_BYTES_MAX,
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
    if (this.#parts.authEnabled() !== this.#ticket.withUsers) this.#ws.close(NORMAL, "authentication was enabled or disabled");
    else if (request?.type === "call" && this.#isFree(request.id) && this.#calls.size < SOCKET_CALLS_MAX) void this.#call(request);
    else if (request?.type === "watch" && this.#isFree(request.id) && !this.#views.isFull) void this.#views.watch(request);
    else if (request?.type === "show") this.#views.show(request);
    else if (request?.type === "cancel") this.#cancel(request.id);
    else this.#ws.close(POLICY_VIOLATION, "invalid console request");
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
      // Otherwise a page could open new sockets without passing the checks on HTTP requests.
      if (name === "ticket")
        throw new EtcdError("console-unknown-call", GrpcCode.Unimplemented, "tickets cannot be requested over a WebSocket");
      const response = await this.#parts.dispatcher.dispatch(name, request, call);
      text = `{"type":"answer","id":${id},"answer":${response}}`;
    } catch (error) {
      text = JSON.stringify({ type: "failure", id, error: errorResponseOf(error as EtcdError) } satisfies SocketResponse);
    }
    this.#send(text, () => this.#calls.delete(id));
  }

  #send(text: string, sent?: () => void): void {
    if (this.#isOpen) this.#ws.send(text, sent);
  }
}
