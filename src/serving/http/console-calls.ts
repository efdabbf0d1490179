/**
 * The calls of the console's page. Another page that is open in the same browser must not be able to make them: it could use the operator's way to this port, and a client
 * certificate that the browser shows by itself. So they take only what other pages may not send, a header of their own, which browsers ask about first and are not allowed to.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { abortError, httpStatusOf, rpcError } from "../../api/index.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { nextTurn } from "../../base/next-turn-system.ts";
import { remoteAddressOf } from "../../base/remote-address.ts";
import { type AboutAnswer, CONSOLE_HEADER, SEEN_HEADER, type WritesAnswer } from "../../console/contract.ts";
import type { ConsoleContext } from "../../server/console/console.contract.ts";
import { commonNameOf } from "./access.ts";
import { answer, type FlatHeaders, JSON_TYPE } from "./answers.ts";
import { BodyReader } from "./body-reader.ts";
import { CONSOLE_HEADERS, type ConsoleParts } from "./console.ts";
import type { ConsoleRequest } from "./console-app.ts";
import type { LiveSockets } from "./console-live.ts";
import { ConsoleWrites } from "./console-writes.ts";
import { GATEWAY_PREFIX } from "./gateway.ts";

const NO_STORE: FlatHeaders = ["Cache-Control", "no-store"];
const CALL = "call/";
/** A request is a few keys. Values are written by `call/`, which has the gateway's limits. */
const REQUEST_BYTES_MAX = 64 * 1024;
const LIMITS = { messageBytes: REQUEST_BYTES_MAX, jsonBytes: REQUEST_BYTES_MAX, jsonValues: 10_000 };
/** Every call works for a fraction of a second. What takes longer waits for somebody. */
const CALL_MS = 10_000;

/** What only looks. A transaction may write, and is refused without looking into it. */
const READING: ReadonlySet<string> = new Set([
  "/etcdserverpb.KV/Range",
  "/etcdserverpb.Watch/Watch",
  "/etcdserverpb.Lease/LeaseTimeToLive",
  "/etcdserverpb.Lease/LeaseLeases",
  "/etcdserverpb.Cluster/MemberList",
  "/etcdserverpb.Maintenance/Status",
  "/etcdserverpb.Maintenance/Hash",
  "/etcdserverpb.Maintenance/HashKV",
  "/etcdserverpb.Maintenance/Snapshot",
  "/etcdserverpb.Auth/Authenticate",
  "/etcdserverpb.Auth/AuthStatus",
  "/etcdserverpb.Auth/UserGet",
  "/etcdserverpb.Auth/UserList",
  "/etcdserverpb.Auth/RoleGet",
  "/etcdserverpb.Auth/RoleList",
  "/v3electionpb.Election/Leader",
  "/v3electionpb.Election/Observe",
]);

/** Every failure has the same form: `ErrorAnswer` of the contract. */
export function answerFailure(req: IncomingMessage, res: ServerResponse, { grpcCode, message, reason }: EtcdError): void {
  if (res.destroyed || res.headersSent) return;
  answer(req, res, httpStatusOf(grpcCode), [...NO_STORE, ...JSON_TYPE], JSON.stringify({ code: grpcCode, message, reason }));
}

/** Why this request is not taken for one of our page. */
export function foreignness({ method, headers }: IncomingMessage): EtcdError | undefined {
  const refuse = (message: string): EtcdError => new EtcdError("console-foreign-page", GrpcCode.PermissionDenied, message);
  const site = headers["sec-fetch-site"];
  if (site !== undefined && site !== "same-origin") return refuse("calls of the console are taken from its own page only");
  if (method !== "POST") return new EtcdError("console-not-post", GrpcCode.Unimplemented, "calls of the console are POST requests");
  if (headers[CONSOLE_HEADER] !== "1") return refuse(`calls of the console have the header "${CONSOLE_HEADER}: 1"`);
  if (!/^application\/json\s*(;|$)/i.test(headers["content-type"] ?? ""))
    return refuse('calls of the console have the header "content-type: application/json"');
  return undefined;
}

export class ConsoleCalls {
  readonly #parts: ConsoleParts;
  readonly #live: LiveSockets;
  readonly #writes: ConsoleWrites;
  #lastTurn = Promise.resolve();

  constructor(parts: ConsoleParts, live: LiveSockets) {
    this.#parts = parts;
    this.#live = live;
    this.#writes = new ConsoleWrites(parts);
  }

  serve(name: string, request: ConsoleRequest): void {
    const { req, res, connection } = request;
    const refusal = foreignness(req);
    if (refusal !== undefined) {
      req.resume();
      answerFailure(req, res, refusal);
    } else if (name.startsWith(CALL)) this.#passOn(name.slice(CALL.length), request);
    else
      new BodyReader(connection, req, LIMITS, (body, tooLong) => {
        if (body === undefined) answerFailure(req, res, tooLong ?? rpcError("request-too-large"));
        else void this.#answer(name, body, request);
      });
  }

  /** What the member's side does not know, or has told somebody else a moment ago. */
  get #port(): Pick<AboutAnswer, "readOnly" | "openToPages" | "now"> {
    const { mode, anyOrigin, authEnabled, clock } = this.#parts;
    return { readOnly: mode === "read-only", openToPages: anyOrigin && !authEnabled(), now: clock.wallMs() };
  }

  /** To the services of `/v3/`, but here a certificate says who calls, as in gRPC. */
  #passOn(path: string, { req, res, connection }: ConsoleRequest): void {
    const { gateway } = this.#parts;
    const headers = [...CONSOLE_HEADERS, ...NO_STORE];
    const route = gateway.routeOfTarget(GATEWAY_PREFIX + path);
    if (route === undefined) {
      req.resume();
      answerFailure(req, res, rpcError("http-not-found"));
    } else if (this.#parts.mode === "read-only" && !READING.has(route.descriptor.path)) {
      req.resume();
      answerFailure(
        req,
        res,
        new EtcdError("console-read-only", GrpcCode.PermissionDenied, "this member's console only reads (--console read-only)"),
      );
    } else {
      const ended = READING.has(route.descriptor.path) ? undefined : this.#noting(req, route.descriptor.name);
      gateway.call(route, connection, req, res, headers, { commonName: commonNameOf(req.socket), ended });
    }
  }

  /** For a call that may write. */
  #noting(req: IncomingMessage, method: string): (request: object, response: object | undefined) => void {
    const who = this.#whoIs(contextOf(req, undefined));
    const address = remoteAddressOf(req.socket);
    return (request, response) => {
      void who.then(({ user }) => this.#writes.add({ user, address }, method, request, response));
    };
  }

  /** Never rejects: who cannot be told has no name. */
  async #whoIs(context: ConsoleContext): Promise<Partial<AboutAnswer["auth"]>> {
    try {
      const about = (await (await this.#parts.service()).call("about", {}, context)) as AboutAnswer;
      return about.auth;
    } catch (error) {
      this.#parts.logger.debug({ error: String(error) }, "the console does not know who calls");
      return {};
    }
  }

  async #ownOf(context: ConsoleContext): Promise<WritesAnswer> {
    const { user, isRoot = false } = await this.#whoIs(context);
    return { writes: isRoot || user !== undefined ? this.#writes.by(user, isRoot) : [] };
  }

  async #answerOf(name: string, body: Uint8Array, context: ConsoleContext): Promise<object> {
    if (name === "ticket") return this.#live.ticket(context);
    if (name === "writes") return this.#ownOf(context);
    return (await this.#parts.service()).call(name, parse(body), context);
  }

  /** Calls are begun and answered one at a time, with the requests of others in between. The first wait may end in the turn in which the call was read. */
  #ownTurn(): Promise<void> {
    this.#lastTurn = this.#lastTurn.then(nextTurn).then(nextTurn);
    return this.#lastTurn;
  }

  async #answer(name: string, body: Uint8Array, { req, res, connection }: ConsoleRequest): Promise<void> {
    const ending = new AbortController();
    const deadline = this.#parts.clock.timer(CALL_MS, () => ending.abort(rpcError("timeout")));
    connection.running({ disconnected: () => ending.abort(rpcError("canceled")) });
    try {
      const context = contextOf(req, ending.signal);
      await this.#ownTurn();
      ending.signal.throwIfAborted();
      const answered = await this.#answerOf(name, body, context);
      await this.#ownTurn();
      const text = name === "about" ? JSON.stringify({ ...answered, ...this.#port }) : textOf(answered);
      if (!res.destroyed) answer(req, res, 200, [...NO_STORE, ...JSON_TYPE], text);
      connection.awaitTaken();
    } catch (error) {
      answerFailure(req, res, ending.signal.aborted ? abortError(ending.signal) : this.#parts.gateway.asEtcdError(error));
    } finally {
      deadline.cancel();
      connection.finished();
    }
  }
}

/** Of answers that several people get: it is written once. */
const texts = new WeakMap<object, string>();

function textOf(answered: object): string {
  const text = texts.get(answered) ?? JSON.stringify(answered);
  texts.set(answered, text);
  return text;
}

function parse(body: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(body.buffer, body.byteOffset, body.length).toString("utf8"));
  } catch (error) {
    throw new EtcdError("invalid-json", GrpcCode.InvalidArgument, `the request is no JSON: ${(error as Error).message}`, { cause: error });
  }
}

/** Who calls, as the services see it. */
export function contextOf(req: IncomingMessage, signal: AbortSignal | undefined): ConsoleContext {
  const token = req.headers.authorization?.replace(/^Bearer /, "");
  const seen = Number(req.headers[SEEN_HEADER] ?? Number.NaN);
  return {
    signal,
    token,
    commonName: commonNameOf(req.socket),
    caller: req.socket.remoteAddress ?? "",
    ...(Number.isSafeInteger(seen) && seen >= 0 ? { seen } : {}),
  };
}
