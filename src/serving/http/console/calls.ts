/**
 * The calls of the console's page. Another page that is open in the same browser must not be able to make them: it could use the operator's way to this port, and a client
 * certificate that the browser shows by itself. So they take only what other pages may not send, a header of their own, which browsers ask about first and are not allowed to.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { httpStatusOf, rpcError } from "../../../api/index.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import { remoteAddressOf } from "../../../base/remote-address.ts";
import { CONSOLE_HEADER, SEEN_HEADER } from "../../../console/contract.ts";
import type { Caller } from "../../../server/console/console.contract.ts";
import { RunningCall } from "../../../server/console/console.contract.ts";
import { commonNameOf } from "../access.ts";
import { answer, type FlatHeaders, JSON_TYPE } from "../answers.ts";
import { BodyReader } from "../body-reader.ts";
import { GATEWAY_PREFIX } from "../gateway.ts";
import { type Answering, errorAnswerOf, REQUEST_BYTES_MAX } from "./answering.ts";
import type { ConsoleRequest } from "./app.ts";
import { CONSOLE_HEADERS, type ConsoleParts } from "./door.ts";
import type { ConsoleWrites } from "./writes.ts";

const NO_STORE: FlatHeaders = ["Cache-Control", "no-store"];
const CALL = "call/";
const LIMITS = { messageBytes: REQUEST_BYTES_MAX, jsonBytes: REQUEST_BYTES_MAX, jsonValues: 10_000 };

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
export function answerFailure(req: IncomingMessage, res: ServerResponse, error: EtcdError): void {
  if (res.destroyed || res.headersSent) return;
  answer(req, res, httpStatusOf(error.grpcCode), [...NO_STORE, ...JSON_TYPE], JSON.stringify(errorAnswerOf(error)));
}

/** Why this request is not taken for one of our page. */
function foreignness({ method, headers }: IncomingMessage): EtcdError | undefined {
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
  readonly #answering: Answering;
  readonly #writes: ConsoleWrites;

  constructor(parts: ConsoleParts, answering: Answering, writes: ConsoleWrites) {
    this.#parts = parts;
    this.#answering = answering;
    this.#writes = writes;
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
    const who = this.#answering.whoIs(callerOf(req));
    const address = remoteAddressOf(req.socket);
    return (request, response) => {
      void who.then(({ user }) => this.#writes.add({ user, address }, method, request, response));
    };
  }

  async #answer(name: string, body: Uint8Array, { req, res, connection }: ConsoleRequest): Promise<void> {
    const call = new RunningCall(callerOf(req));
    connection.running({ disconnected: () => call.abort(rpcError("canceled")) });
    try {
      const text = await this.#answering.answer(name, parse(body), call);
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
    throw new EtcdError("invalid-json", GrpcCode.InvalidArgument, `the request is no JSON: ${(error as Error).message}`, { cause: error });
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
