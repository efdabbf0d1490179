/**
 * The console's HTTP API, with protection against cross-site request forgery (CSRF).
 *
 * Another site open in the same browser must not be able to make these calls. It could use the
 * operator's network access, and a client certificate that the browser presents automatically.
 * Calls therefore require a custom header. A cross-origin request with that header needs a CORS
 * preflight, which the member denies. An app may approve it, so `mount/own-origins.ts` checks more.
 */
import type { IncomingMessage } from "node:http";
import type { FastifyReply } from "fastify";
import { httpStatusOf, rpcError } from "../../../api/index.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import { remoteAddressOf } from "../../../base/net/remote-address.ts";
import { commonNameOf } from "../../../transports/http/access.ts";
import { BodyReader } from "../../../transports/http/body-reader.ts";
import { Connection } from "../../../transports/http/connections.ts";
import { startCall } from "../../../transports/http/gateway-routes.ts";
import { sendJson } from "../../../transports/http/replies.ts";
import { GATEWAY_PREFIX } from "../../../transports/http/request-path.ts";
import { CONSOLE_HEADER, type ErrorResponse, FOREIGN_PAGE, SEEN_HEADER, TOKEN_HEADER } from "../../ui/contract.ts";
import type { Caller } from "../console.contract.ts";
import { RunningCall } from "../console.contract.ts";
import type { ConsoleWrites } from "./audit-log.ts";
import type { CallDispatcher } from "./dispatcher.ts";
import type { ConsoleParts } from "./gate.ts";

const CALL = "call/";
/**
 * These requests contain only a few keys. Values are written through `call/`, which has the
 * gateway's limits.
 */
const REQUEST_BYTES_MAX = 64 * 1024;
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

function sendFailure(reply: FastifyReply, { grpcCode, message, reason }: EtcdError): FastifyReply {
  const response: ErrorResponse = { code: grpcCode, message, reason };
  return sendJson(reply.code(httpStatusOf(grpcCode)), JSON.stringify(response));
}

/** Returns an error if the request does not come from the console's own page. */
function checkSameOrigin({ method, headers }: IncomingMessage): EtcdError | undefined {
  const forbidden = (message: string): EtcdError => new EtcdError(FOREIGN_PAGE, GrpcCode.PermissionDenied, message);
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

  /** `notServed` is the reason why the console is not served on this connection, if any. */
  serve(name: string, reply: FastifyReply, notServed: string | undefined): FastifyReply {
    const { raw: req } = reply.request;
    reply.header("cache-control", "no-store");
    if (notServed !== undefined) return sendFailure(reply, new EtcdError("console-not-here", GrpcCode.PermissionDenied, notServed));
    const rejection = checkSameOrigin(req);
    if (rejection !== undefined) return sendFailure(reply, rejection);
    if (name.startsWith(CALL)) return this.#forward(name.slice(CALL.length), reply);
    new BodyReader(Connection.ofRequest(req), req, LIMITS, (body, tooLong) => {
      if (body === undefined) sendFailure(reply, tooLong ?? rpcError("request-too-large"));
      else void this.#dispatch(name, body, reply);
    });
    return reply;
  }

  /**
   * Forwards to the `/v3/` gateway. Unlike there, a client certificate identifies the user, as in
   * gRPC.
   */
  #forward(path: string, reply: FastifyReply): FastifyReply {
    const { gateway, mode } = this.#parts;
    const { raw: req } = reply.request;
    const method = gateway.methods.get(GATEWAY_PREFIX + path);
    if (method === undefined) return sendFailure(reply, rpcError("http-not-found"));
    const reads = READING.has(method.descriptor.path);
    if (mode === "read-only" && !reads) {
      const message = "the console is read-only on this member (--console read-only)";
      return sendFailure(reply, new EtcdError("console-read-only", GrpcCode.PermissionDenied, message));
    }
    const ended = reads ? undefined : this.#auditCallback(req, method.descriptor.name);
    startCall(gateway, method, reply, { commonName: commonNameOf(req.socket), ended });
    return reply;
  }

  /** Returns a callback that records a potentially writing call in the audit log. */
  #auditCallback(req: IncomingMessage, method: string): (request: object, response: object | undefined) => void {
    const who = this.#dispatcher.whoIs(callerOf(req));
    const address = remoteAddressOf(req.socket);
    return (request, response) => {
      void who.then(({ user }) => this.#writes.add({ user, address }, method, request, response));
    };
  }

  async #dispatch(name: string, body: Uint8Array, reply: FastifyReply): Promise<void> {
    const { raw: req } = reply.request;
    const connection = Connection.ofRequest(req);
    const call = new RunningCall(callerOf(req));
    connection.running({ disconnected: () => call.abort(rpcError("canceled")) });
    try {
      const text = await this.#dispatcher.dispatch(name, parse(body), call);
      sendJson(reply, text);
      connection.startResponseTimeout();
    } catch (error) {
      sendFailure(reply, this.#parts.gateway.asEtcdError(error));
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
  const token = req.headers[TOKEN_HEADER]?.toString() ?? req.headers.authorization?.replace(/^Bearer /, "");
  const seen = Number(req.headers[SEEN_HEADER] ?? Number.NaN);
  return {
    token,
    commonName: commonNameOf(req.socket),
    caller: req.socket.remoteAddress ?? "",
    ...(Number.isSafeInteger(seen) && seen >= 0 ? { seen } : {}),
  };
}
