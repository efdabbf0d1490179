/** Serves the peer requests of etcd members with the same handlers as holdfast's. */
import type { IncomingMessage, ServerResponse } from "node:http";
import * as api from "../../../api/index.ts";
import { isRpcError } from "../../../api/rpc-errors.ts";
import { EMPTY_BYTES, utf8Text } from "../../../base/bytes/bytes.ts";
import { EtcdError } from "../../../base/errors.ts";
import { hexId, NO_MEMBER } from "../../../base/ids.ts";
import type { PeerHandlers, PeerRequestKind } from "../transport.ts";
import type { TransportContext } from "../transport-context.ts";
import { HttpRefusal, readBody, requireMethod } from "./bodies.ts";
import { type HashJson, unwrapped, wrapped } from "./requests.ts";

/** These requests contain only an id or a revision. */
const BODY_BYTES_MAX = 64 * 1024;
const PROMOTE = "/members/promote/";

interface Call {
  readonly context: TransportContext;
  readonly handlers: PeerHandlers;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** Aborted when the caller disconnects. */
  readonly signal: AbortSignal;
}

/** The handler for this path; undefined if there is none. */
export function answerRequest(
  context: TransportContext,
  handlers: PeerHandlers,
  path: string,
  request: IncomingMessage,
  response: ServerResponse,
): (() => Promise<void>) | undefined {
  const serve = path.startsWith(PROMOTE) ? promote : SERVED[path];
  if (serve === undefined) return undefined;
  return async () => {
    const gone = new AbortController();
    response.once("close", () => gone.abort(new Error("the caller disconnected")));
    await serve({ context, handlers, request, response, signal: gone.signal });
  };
}

const SERVED: Readonly<Record<string, (call: Call) => Promise<void>>> = {
  "/leases": renewLease,
  "/leases/internal": leaseTimeToLive,
  "/members/hashkv": hashKv,
  "/downgrade/enabled": downgradeEnabled,
};

async function renewLease(call: Call): Promise<void> {
  requireMethod(call.request, call.response, "POST");
  sendProtobuf(call, await ask(call, "lease-renew", await smallBody(call)));
}

async function leaseTimeToLive(call: Call): Promise<void> {
  requireMethod(call.request, call.response, "POST");
  const answer = api.LeaseTimeToLiveResponse.decode(await ask(call, "lease-time-to-live", unwrapped(await smallBody(call))));
  if (answer.ttl < 0) throw new HttpRefusal(404, "lease not found");
  // An etcd member fills in the header, and crashes if it is missing.
  answer.header = api.ResponseHeader.create({});
  sendProtobuf(call, wrapped(api.LeaseTimeToLiveResponse.encode(answer)));
}

async function promote(call: Call): Promise<void> {
  const { request, response, handlers } = call;
  requireMethod(request, response, "POST");
  const text = (request.url ?? "").slice(PROMOTE.length);
  if (!/^\d{1,20}$/.test(text)) throw new HttpRefusal(404, `member ${text} not found in cluster`);
  const body = api.MemberPromoteRequest.encode(api.MemberPromoteRequest.create({ id: BigInt(text) }));
  await ask(call, "member-promote", body);
  response.setHeader("Content-Type", "application/json");
  response.end(handlers.membersJson());
}

async function hashKv(call: Call): Promise<void> {
  const { request, response, context } = call;
  requireMethod(request, response, "GET");
  const clusterId = request.headers["x-etcd-cluster-id"];
  if (clusterId !== undefined && clusterId !== hexId(context.identity.clusterId)) throw new HttpRefusal(412, "cluster ID mismatch");
  const revision = revisionIn(utf8Text(await smallBody(call)));
  const answer = api.HashKVResponse.decode(await ask(call, "hash-kv", api.HashKVRequest.encode(api.HashKVRequest.create({ revision }))));
  const json: HashJson = {
    header: { revision: answer.header?.revision ?? 0 },
    hash: answer.hash,
    compact_revision: answer.compactRevision,
    hash_revision: answer.hashRevision,
  };
  response.setHeader("Content-Type", "application/json");
  response.end(JSON.stringify(json));
}

function revisionIn(text: string): number {
  try {
    return api.parseJson(api.HashKVRequest, text).revision;
  } catch (error) {
    throw new HttpRefusal(400, "error unmarshalling request", undefined, { cause: error });
  }
}

async function downgradeEnabled({ request, response, handlers, signal }: Call): Promise<void> {
  requireMethod(request, response, "GET");
  const enabled = (await handlers.isDowngradeEnabled?.({ signal })) ?? false;
  response.setHeader("Content-Type", "text/plain");
  response.end(String(enabled));
}

async function smallBody({ context, request }: Call): Promise<Uint8Array> {
  return request.headers["content-length"] === "0" ? EMPTY_BYTES : await readBody(context, request, BODY_BYTES_MAX);
}

function sendProtobuf({ response }: Call, body: Uint8Array): void {
  response.setHeader("Content-Type", "application/protobuf");
  response.end(body);
}

/** Errors get the status by which an etcd member distinguishes them. */
async function ask({ handlers, request, signal }: Call, kind: PeerRequestKind, body: Uint8Array): Promise<Uint8Array> {
  const { authorization } = request.headers;
  try {
    return await handlers.onRequest(NO_MEMBER, kind, body, { signal, token: authorization });
  } catch (error) {
    if (!EtcdError.is(error)) throw error;
    throw new HttpRefusal(statusFor(kind, error), textFor(error), undefined, { cause: error });
  }
}

function statusFor(kind: PeerRequestKind, error: EtcdError): number {
  if (isRpcError(error, "lease-not-found") || isRpcError(error, "member-not-found")) return 404;
  if (isRpcError(error, "learner-not-ready") || isRpcError(error, "member-not-learner")) return 412;
  if (error.reason.startsWith("timeout") || error.reason === "deadline-exceeded") return 408;
  return kind === "member-promote" ? 500 : 400;
}

/** Its own texts are without the prefix that clients see. */
function textFor({ message }: EtcdError): string {
  return message.replace(/^etcdserver: /, "");
}
