/**
 * The console's HTTP API, with protection against cross-site request forgery (CSRF).
 *
 * Another site open in the same browser must not be able to make these calls. It could use the
 * operator's network access, and a client certificate that the browser presents automatically.
 * Calls therefore require a custom header. A cross-origin request with that header needs a CORS
 * preflight, which is denied.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { httpStatusOf, rpcError } from "../../../api/index.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import { remoteAddressOf } from "../../../base/net/remote-address.ts";
import { CONSOLE_HEADER, SEEN_HEADER } from "../../../console/contract.ts";
import type { Caller } from "../../../server/console/console.contract.ts";
import { RunningCall } from "../../../server/console/console.contract.ts";
import { commonNameOf } from "../access.ts";
import { answer, type FlatHeaders, JSON_TYPE } from "../answers.ts";
import { BodyReader } from "../body-reader.ts";
import { GATEWAY_PREFIX } from "../gateway.ts";
import type { ConsoleRequest } from "./app.ts";
import type { ConsoleWrites } from "./audit-log.ts";
import { type CallDispatcher, errorAnswerOf, REQUEST_BYTES_MAX } from "./dispatcher.ts";
import { CONSOLE_HEADERS, type ConsoleParts } from "./router.ts";

const NO_STORE: FlatHeaders = ["Cache-Control", "no-store"];
const CALL = "call/";
const LIMITS = { messageBytes: REQUEST_BYTES_MAX, jsonBytes: REQUEST_BYTES_MAX, jsonValues: 10_000 };

/** The read-only methods. Txn can write, so read-only mode rejects it without inspecting it. */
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

/** Sends an error as the contract's `ErrorAnswer`. */
export function answerFailure(req: IncomingMessage, res: ServerResponse, error: EtcdError): void {
  if (res.destroyed || res.headersSent) return;
  answer(req, res, httpStatusOf(error.grpcCode), [...NO_STORE, ...JSON_TYPE], JSON.stringify(errorAnswerOf(error)));
}

/** Returns an error if the request does not come from the console's own page. */
function checkSameOrigin({ method, headers }: IncomingMessage): EtcdError | undefined {
  const forbidden = (message: string): EtcdError => new EtcdError("console-foreign-page", GrpcCode.PermissionDenied, message);
  const site = headers["sec-fetch-site"];
  if (site !== undefined && site !== "same-origin") return forbidden("cross-origin console requests are not allowed");
  if (method !== "POST") return new EtcdError("console-not-post", GrpcCode.Unimplemented, "console requests must use POST");
  if (headers[CONSOLE_HEADER] !== "1") return forbidden(`console requests must have the header "${CONSOLE_HEADER}: 1"`);
  if (!/^application\/json\s*(;|$)/i.test(headers["content-type"] ?? ""))
    return forbidden('console requests must have the header "content-type: application/json"');
  return undefined;
}

export class ConsoleCalls {
  readonly #parts: ConsoleParts;
  readonly #dispatcher: CallDispatcher;
  readonly #writes: ConsoleWrites;

  constructor(parts: ConsoleParts, dispatcher: CallDispatcher, writes: ConsoleWrites) {
    this.#parts = parts;
    this.#dispatcher = dispatcher;
    this.#writes = writes;
  }

  serve(name: string, request: ConsoleRequest): void {
    const { req, res, connection } = request;
    const refusal = checkSameOrigin(req);
    if (refusal !== undefined) {
      req.resume();
      answerFailure(req, res, refusal);
    } else if (name.startsWith(CALL)) this.#forward(name.slice(CALL.length), request);
    else
      new BodyReader(connection, req, LIMITS, (body, tooLong) => {
        if (body === undefined) answerFailure(req, res, tooLong ?? rpcError("request-too-large"));
        else void this.#answer(name, body, request);
      });
  }

  /**
   * Forwards to the `/v3/` gateway. Unlike there, a client certificate identifies the user, as in
   * gRPC.
   */
  #forward(path: string, { req, res, connection }: ConsoleRequest): void {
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
        new EtcdError("console-read-only", GrpcCode.PermissionDenied, "the console is read-only on this member (--console read-only)"),
      );
    } else {
      const ended = READING.has(route.descriptor.path) ? undefined : this.#auditCallback(req, route.descriptor.name);
      gateway.call(route, connection, req, res, headers, { commonName: commonNameOf(req.socket), ended });
    }
  }

  /** Returns a callback that records a potentially writing call in the audit log. */
  #auditCallback(req: IncomingMessage, method: string): (request: object, response: object | undefined) => void {
    const who = this.#dispatcher.whoIs(callerOf(req));
    const address = remoteAddressOf(req.socket);
    return (request, response) => {
      void who.then(({ user }) => this.#writes.add({ user, address }, method, request, response));
    };
  }

  async #answer(name: string, body: Uint8Array, { req, res, connection }: ConsoleRequest): Promise<void> {
    const call = new RunningCall(callerOf(req));
    connection.running({ disconnected: () => call.abort(rpcError("canceled")) });
    try {
      const text = await this.#dispatcher.answer(name, parse(body), call);
      if (!res.destroyed) answer(req, res, 200, [...NO_STORE, ...JSON_TYPE], text);
      connection.awaitTaken();
    } catch (error) {
      answerFailure(req, res, this.#parts.gateway.asEtcdError(error));
    } finally {
      connection.finished();
    }
  }
}

function parse(body: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(body.buffer, body.byteOffset, body.length).toString("utf8"));
  } catch (error) {
    throw new EtcdError("invalid-json", GrpcCode.InvalidArgument, `the request is not valid JSON: ${(error as Error).message}`, {
      cause: error,
    });
  }
}

function callerOf(req: IncomingMessage): Caller {
  const token = req.headers.authorization?.replace(/^Bearer /, "");
  const seen = Number(req.headers[SEEN_HEADER] ?? Number.NaN);
  return {
    token,
    commonName: commonNameOf(req.socket),
    caller: req.socket.remoteAddress ?? "",
    ...(Number.isSafeInteger(seen) && seen >= 0 ? { seen } : {}),
  };
}
