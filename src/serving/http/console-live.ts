/**
 * What changes, as it changes: one WebSocket of the console's page for all that it watches. A page cannot show thousands of changes a second, so they are counted, and the newest
 * go along, a few times a second. Whoever reads slowly gets fewer and longer messages, and the same count.
 */
import { randomUUID } from "node:crypto";
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { type RawData, type WebSocket, WebSocketServer } from "ws";
import * as api from "../../api/index.ts";
import { base64BytesLenient, base64Text, type KeyString, keyStringOf } from "../../base/bytes.ts";
import type { Timer } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { ErrorAnswer, KeyChange, LiveAnswer, LiveRequest, TicketAnswer } from "../../console/contract.ts";
import type { CallContext } from "../../server/services/services.contract.ts";
import type { Disconnectable } from "./connections.ts";
import type { ConsoleParts } from "./console.ts";
import { Beat } from "./console-beat.ts";
import { Feeds } from "./console-feeds.ts";

const TICKET_MS = 10_000;
const TICKETS_MAX = 1000;
const MESSAGE_BYTES_MAX = 16 * 1024;
const WATCHES_MAX = 64;
/** Told with their fields; all are counted. */
const CHANGES_MAX = 200;
const RANGES_MAX = 4;
/** Proxies cut off what is silent for a minute. */
const PING_MS = 30_000;
/** Unsent bytes from which on nothing is added. */
const BUFFERED_BYTES_MAX = 256 * 1024;
const VALUE_BYTES_MAX = 4096;
/** WebSocket's codes (RFC 6455, section 7.4.1). */
const NORMAL = 1000;
const WRONG = 1008;

export interface UpgradeRequest {
  readonly path: string;
  readonly query: string | undefined;
  readonly req: IncomingMessage;
  readonly socket: Socket;
  readonly head: Buffer;
}

interface Ticket {
  readonly context: CallContext;
  readonly untilMs: number;
}

/** What all sockets share. */
interface LiveParts extends ConsoleParts {
  readonly feeds: Feeds;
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
    const feeds = new Feeds({ watch: parts.services.watch, clock: parts.clock, authEnabled: parts.authEnabled });
    this.#parts = { ...parts, feeds, beat: new Beat(parts.clock) };
  }

  /** Good for one socket, in the name of whoever asks: browsers can give sockets no headers. @throws console-busy */
  ticket({ token, commonName }: CallContext): TicketAnswer {
    const nowMs = this.#parts.clock.monotonicMs();
    // In the order of their ends.
    for (const [ticket, { untilMs }] of this.#tickets) {
      if (untilMs > nowMs) break;
      this.#tickets.delete(ticket);
    }
    if (this.#tickets.size >= TICKETS_MAX)
      throw new EtcdError("console-busy", GrpcCode.ResourceExhausted, "too many tickets are waiting to be used; try again");
    const ticket = randomUUID();
    this.#tickets.set(ticket, { context: { token, commonName }, untilMs: nowMs + TICKET_MS });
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

/** One watch, and what of it the page has not been told yet. */
interface Watched {
  readonly valueBytes: number;
  leave: () => void;
  /** What is on the screen; undefined: the newest changes are told. */
  shown: readonly Range[] | undefined;
  revision: number;
  count: number;
  moves: number;
  /** By key, if something is shown; the newest last. */
  readonly changes: Map<unknown, api.Event>;
  cut: boolean;
}

interface Range {
  readonly from: KeyString;
  readonly to: KeyString;
}

class LiveSocket implements Disconnectable {
  readonly #parts: LiveParts;
  readonly #ws: WebSocket;
  readonly #context: CallContext;
  readonly #ending = new AbortController();
  readonly #watched = new Map<number, Watched>();
  #ping: Timer;

  constructor(parts: LiveParts, ws: WebSocket, context: CallContext) {
    this.#parts = parts;
    this.#ws = ws;
    this.#context = { ...context, signal: this.#ending.signal };
    ws.on("message", (data: RawData) => this.#take(data as Buffer));
    ws.on("close", () => this.disconnected());
    ws.on("error", () => this.disconnected());
    this.#ping = parts.clock.timer(PING_MS, () => this.#pingNow());
  }

  disconnected(): void {
    if (this.#ending.signal.aborted) return;
    this.#ending.abort(api.rpcError("canceled"));
    for (const { leave } of this.#watched.values()) leave();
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
    const request = readRequest(data);
    if (request === undefined || (request.type === "watch" && (this.#watched.has(request.id) || this.#watched.size >= WATCHES_MAX))) {
      this.#ws.close(WRONG, "this is no request of the console's page");
      return;
    }
    if (request.type === "watch") this.#watch(request);
    else if (request.type === "show") this.#show(request);
    else if (this.#watched.has(request.id)) this.#end(request.id);
  }

  #watch({ id, prefix, revision, valueBytes = 0 }: Extract<LiveRequest, { type: "watch" }>): void {
    const watched: Watched = {
      valueBytes: Math.min(valueBytes, VALUE_BYTES_MAX),
      leave: () => undefined,
      shown: undefined,
      revision: 0,
      count: 0,
      moves: 0,
      changes: new Map(),
      cut: false,
    };
    this.#watched.set(id, watched);
    const request = {
      prefix: keyStringOf(base64BytesLenient(prefix)),
      startRevision: revision === undefined ? undefined : Number(revision),
      context: this.#context,
    };
    const listener = {
      hear: (response: api.WatchResponse, keys: readonly KeyString[]): void => this.#hear(id, watched, response, keys),
      ended: (error: unknown): void => this.#fail(id, error),
    };
    try {
      const leave = this.#parts.feeds.join(request, listener);
      if (this.#watched.get(id) === watched) watched.leave = leave;
      else leave();
    } catch (error) {
      this.#fail(id, error);
    }
  }

  /** This member does not tell any more: the page comes again, perhaps to another one. */
  #fail(id: number, error: unknown): void {
    this.#end(id, error);
    this.#ws.close(NORMAL);
  }

  /** What has happened meanwhile to keys that were not shown before is not known any more. */
  #show({ id, ranges, revision }: Extract<LiveRequest, { type: "show" }>): void {
    const watched = this.#watched.get(id);
    if (watched === undefined) return;
    watched.shown = ranges.map(([from, to]) => ({ from: keyStringOf(base64BytesLenient(from)), to: keyStringOf(base64BytesLenient(to)) }));
    watched.changes.clear();
    if (watched.revision <= Number(revision)) return;
    watched.cut = true;
    this.#parts.beat.join(this);
  }

  #end(id: number, error?: unknown): void {
    this.flush();
    this.#watched.get(id)?.leave();
    this.#watched.delete(id);
    this.#send({ type: "ended", id, ...(error === undefined ? {} : { error: this.#told(error) }) });
  }

  #told(error: unknown): ErrorAnswer {
    if (EtcdError.is(error)) return { code: error.grpcCode, message: error.message, reason: error.reason };
    this.#parts.logger.error({ error: String(error) }, "unexpected error in a live view of the console");
    return { code: GrpcCode.Internal, message: "internal error" };
  }

  #hear(id: number, watched: Watched, response: api.WatchResponse, keys: readonly KeyString[]): void {
    const { header, created, canceled, compactRevision, cancelReason, events } = response;
    if (canceled) {
      this.flush();
      this.#watched.delete(id);
      const isRefused = cancelReason.endsWith(api.rpcError("permission-denied").message);
      const code = compactRevision > 0 ? GrpcCode.OutOfRange : isRefused ? GrpcCode.PermissionDenied : GrpcCode.Unknown;
      this.#send({
        type: "ended",
        id,
        ...(cancelReason === "" ? {} : { error: { code, message: cancelReason } }),
        ...(compactRevision > 0 ? { compactRevision: String(compactRevision) } : {}),
      });
      return;
    }
    if (created) {
      watched.revision = header?.revision ?? 0;
      this.#send({ type: "watching", id, revision: String(watched.revision) });
    }
    if (events.length === 0) return;
    for (let i = 0; i < events.length; i += 1) note(watched, events[i] as api.Event, keys[i] as KeyString);
    this.#parts.beat.join(this);
  }

  /** False while the page has not taken what it was told before. */
  flush(): boolean {
    if (this.#ws.bufferedAmount >= BUFFERED_BYTES_MAX) return false;
    for (const [id, watched] of this.#watched) {
      const { revision, count, moves, changes, cut, valueBytes } = watched;
      if (count === 0 && !cut) continue;
      const told = Array.from(changes.values(), (event) => changeOf(event, valueBytes));
      this.#send({ type: "changes", id, revision: String(revision), count, moves, changes: told, cut });
      watched.count = 0;
      watched.moves = 0;
      watched.cut = false;
      changes.clear();
    }
    return true;
  }

  #send(answer: LiveAnswer): void {
    if (this.#ws.readyState === this.#ws.OPEN) this.#ws.send(JSON.stringify(answer));
  }
}

/** Counts it, and keeps it if it is to be told. */
function note(watched: Watched, event: api.Event, key: KeyString): void {
  const { kv } = event;
  if (kv === undefined) return;
  const { shown, changes } = watched;
  watched.revision = kv.modRevision;
  watched.count += 1;
  if (event.type === api.EventType.DELETE || kv.version === 1) watched.moves += 1;
  if (shown === undefined) changes.set(watched.count, event);
  else if (shown.some(({ from, to }) => key >= from && key < to)) {
    changes.delete(key);
    changes.set(key, event);
  }
  if (changes.size <= CHANGES_MAX) return;
  const [oldest] = changes.keys();
  changes.delete(oldest);
  watched.cut = true;
}

function changeOf({ type, kv }: api.Event, valueBytes: number): KeyChange {
  const { key, modRevision, createRevision, version, lease, value } = kv ?? api.KeyValue.create();
  const common = { key: base64Text(key), modRevision: String(modRevision) };
  if (type === api.EventType.DELETE) return { type: "delete", ...common };
  return {
    type: "put",
    ...common,
    createRevision: String(createRevision),
    version: String(version),
    ...(lease === 0n ? {} : { lease: String(lease) }),
    size: value.length,
    ...(valueBytes === 0 ? {} : { value: base64Text(value.subarray(0, valueBytes)) }),
  };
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
