/**
 * What changes, as it changes: one WebSocket of the console's page for all that it watches. A page cannot show thousands of changes a second, so they are counted, and the newest
 * go along, a few times a second. Whoever reads slowly gets fewer and longer messages, and the same count.
 */
import { randomUUID } from "node:crypto";
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { type RawData, type WebSocket, WebSocketServer } from "ws";
import { rpcError } from "../../api/index.ts";
import { base64BytesLenient, type KeyString, keyStringOf } from "../../base/bytes.ts";
import type { Timer } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { ErrorAnswer, LiveAnswer, LiveRequest, TicketAnswer } from "../../console/contract.ts";
import type { ConsoleContext, Follower } from "../../server/console/console.contract.ts";
import type { Disconnectable } from "./connections.ts";
import type { ConsoleParts } from "./console.ts";
import { Beat } from "./console-beat.ts";
import { LiveNews } from "./console-news.ts";

const TICKET_MS = 10_000;
const TICKETS_MAX = 1000;
const MESSAGE_BYTES_MAX = 16 * 1024;
const WATCHES_MAX = 64;
const RANGES_MAX = 4;
/** Proxies cut off what is silent for a minute. */
const PING_MS = 30_000;
/** Unsent bytes from which on nothing is added. */
const BUFFERED_BYTES_MAX = 256 * 1024;
const VALUE_BYTES_MAX = 4096;
/** WebSocket's codes (RFC 6455, section 7.4.1). */
const NORMAL = 1000;
const WRONG = 1008;
/** Coming again would not help. */
const REFUSALS: ReadonlySet<GrpcCode> = new Set([GrpcCode.InvalidArgument, GrpcCode.PermissionDenied, GrpcCode.Unauthenticated]);
const CANCELED = rpcError("canceled");

export interface UpgradeRequest {
  readonly path: string;
  readonly query: string | undefined;
  readonly req: IncomingMessage;
  readonly socket: Socket;
  readonly head: Buffer;
}

interface Ticket {
  readonly context: ConsoleContext;
  readonly untilMs: number;
}

/** What all sockets share. */
interface LiveParts extends ConsoleParts {
  readonly beat: Beat<LiveSocket>;
}

export class LiveSockets {
  readonly #parts: LiveParts;
  readonly #tickets = new Map<string, Ticket>();
  readonly #server = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    perMessageDeflate: false,
    maxPayload: MESSAGE_BYTES_MAX,
  });

  constructor(parts: ConsoleParts) {
    this.#parts = { ...parts, beat: new Beat(parts.clock) };
  }

  /** Good for one socket, in the name of whoever asks: browsers can give sockets no headers. @throws console-busy */
  ticket({ token, commonName, caller }: ConsoleContext): TicketAnswer {
    const nowMs = this.#parts.clock.monotonicMs();
    // In the order of their ends.
    for (const [ticket, { untilMs }] of this.#tickets) {
      if (untilMs > nowMs) break;
      this.#tickets.delete(ticket);
    }
    if (this.#tickets.size >= TICKETS_MAX)
      throw new EtcdError("console-busy", GrpcCode.ResourceExhausted, "too many tickets are waiting to be used; try again");
    const ticket = randomUUID();
    this.#tickets.set(ticket, { context: { token, commonName, caller }, untilMs: nowMs + TICKET_MS });
    return { ticket };
  }

  /** False without a good ticket. */
  open({ query, req, socket, head }: UpgradeRequest, attach: (call: Disconnectable) => void): boolean {
    const name = new URLSearchParams(query).get("ticket") ?? "";
    const ticket = this.#tickets.get(name);
    this.#tickets.delete(name);
    if (ticket === undefined || ticket.untilMs <= this.#parts.clock.monotonicMs()) return false;
    this.#server.handleUpgrade(req, socket, head, (ws) => attach(new LiveSocket(this.#parts, ws, ticket.context)));
    return true;
  }
}

interface Watched {
  readonly news: LiveNews;
  readonly ending: AbortController;
}

class LiveSocket implements Disconnectable {
  readonly #parts: LiveParts;
  readonly #ws: WebSocket;
  readonly #context: ConsoleContext;
  readonly #watched = new Map<number, Watched>();
  #isOver = false;
  #ping: Timer;

  constructor(parts: LiveParts, ws: WebSocket, context: ConsoleContext) {
    this.#parts = parts;
    this.#ws = ws;
    this.#context = context;
    ws.on("message", (data: RawData) => this.#take(data as Buffer));
    ws.on("close", () => this.disconnected());
    ws.on("error", () => this.disconnected());
    this.#ping = parts.clock.timer(PING_MS, () => this.#pingNow());
  }

  disconnected(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    for (const { ending } of this.#watched.values()) ending.abort(CANCELED);
    this.#watched.clear();
    this.#parts.beat.leave(this);
    this.#ping.cancel();
    this.#ws.terminate();
  }

  #pingNow(): void {
    this.#ws.ping();
    this.#ping = this.#parts.clock.timer(PING_MS, () => this.#pingNow());
  }

  #take(data: Buffer): void {
    if (this.#isOver) return;
    const request = readRequest(data);
    if (request === undefined || (request.type === "watch" && (this.#watched.has(request.id) || this.#watched.size >= WATCHES_MAX))) {
      this.#ws.close(WRONG, "this is no request of the console's page");
      return;
    }
    if (request.type === "watch") void this.#watch(request);
    else if (request.type === "show") this.#show(request);
    else if (this.#watched.has(request.id)) this.#end(request.id);
  }

  async #watch({ id, prefix, revision, valueBytes = 0 }: Extract<LiveRequest, { type: "watch" }>): Promise<void> {
    const news = new LiveNews(Math.min(valueBytes, VALUE_BYTES_MAX), () => this.#parts.beat.join(this));
    const ending = new AbortController();
    this.#watched.set(id, { news, ending });
    const follower: Follower = {
      prefix: keyOf(prefix),
      after: revision === undefined ? undefined : Number(revision) - 1,
      began: (newest) => {
        this.#send({ type: "watching", id, revision: String(newest) });
        news.began(newest);
      },
      hear: (at, event) => news.hear(at, event),
      missed: (upTo, count) => void (ending.signal.aborted || news.missed(upTo, count)),
    };
    try {
      await (await this.#parts.service()).follow(follower, { ...this.#context, signal: ending.signal });
    } catch (error) {
      if (ending.signal.aborted) return;
      this.#end(id, error);
      // This member does not tell any more: the page comes again, perhaps to another one.
      if (!EtcdError.is(error) || !REFUSALS.has(error.grpcCode)) this.#ws.close(NORMAL);
    }
  }

  #show({ id, ranges, revision }: Extract<LiveRequest, { type: "show" }>): void {
    const shown = ranges.map(([from, to]) => ({ from: keyOf(from), to: keyOf(to) }));
    this.#watched.get(id)?.news.show(shown, Number(revision));
  }

  #end(id: number, error?: unknown): void {
    this.flush();
    this.#watched.get(id)?.ending.abort(CANCELED);
    this.#watched.delete(id);
    this.#send({ type: "ended", id, ...(error === undefined ? {} : { error: this.#told(error) }) });
  }

  #told(error: unknown): ErrorAnswer {
    if (EtcdError.is(error)) return { code: error.grpcCode, message: error.message, reason: error.reason };
    this.#parts.logger.error({ error: String(error) }, "unexpected error in a live view of the console");
    return { code: GrpcCode.Internal, message: "internal error" };
  }

  /** False while the page has not taken what it was told before. */
  flush(): boolean {
    if (this.#ws.bufferedAmount >= BUFFERED_BYTES_MAX) return false;
    for (const [id, { news }] of this.#watched) {
      const told = news.take();
      if (told !== undefined) this.#send({ type: "changes", id, ...told });
    }
    return true;
  }

  #send(answer: LiveAnswer): void {
    if (this.#ws.readyState === this.#ws.OPEN) this.#ws.send(JSON.stringify(answer));
  }
}

function keyOf(base64: string): KeyString {
  return keyStringOf(base64BytesLenient(base64));
}

/** Undefined for anything else. */
function readRequest(data: Buffer): LiveRequest | undefined {
  let request: Partial<Record<string, unknown>>;
  try {
    request = Object(JSON.parse(data.toString("utf8"))) as typeof request;
  } catch {
    return undefined;
  }
  const { type, id, prefix, revision, valueBytes, ranges } = request;
  if (typeof id !== "number" || !Number.isInteger(id) || id < 0 || id >= 2 ** 31) return undefined;
  if (type === "cancel") return { type, id };
  if (type === "show") {
    const areRight = Array.isArray(ranges) && ranges.length <= RANGES_MAX && ranges.every(isRange);
    return areRight && typeof revision === "string" && /^\d{1,15}$/.test(revision) ? { type, id, ranges, revision } : undefined;
  }
  const isRight =
    type === "watch" &&
    typeof prefix === "string" &&
    (revision === undefined || (typeof revision === "string" && /^\d{1,15}$/.test(revision))) &&
    (valueBytes === undefined || (typeof valueBytes === "number" && Number.isInteger(valueBytes) && valueBytes >= 0));
  return isRight ? (request as LiveRequest) : undefined;
}

function isRange(value: unknown): value is readonly [string, string] {
  return Array.isArray(value) && value.length === 2 && value.every((one) => typeof one === "string");
}
