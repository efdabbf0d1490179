/** Sends peer requests in the form that an etcd member serves. Rejects those that etcd lacks. */
import type { IncomingMessage } from "node:http";
import * as api from "../../../api/index.ts";
import { rpcError } from "../../../api/rpc-errors.ts";
import { Writer } from "../../../api/wire/writer.ts";
import { EMPTY_BYTES, utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import { hexId, type MemberId } from "../../../base/ids.ts";
import { bytesOf, fieldsOf } from "../../../storage/etcd-compat/files/fields.ts";
import { PeerUnavailableError } from "../errors.ts";
import { parseMembers } from "../fetch-members.ts";
import { type PeerHttpRequest, readAnswer, requestPeer } from "../http-request.ts";
import type { PeerRequestKind, PeerRequestOptions } from "../transport.ts";
import type { TransportContext } from "../transport-context.ts";

/** A lease may have many keys. */
const ANSWER_BYTES_MAX = 100 * 1024 * 1024;
const PROTOBUF = { "Content-Type": "application/protobuf" };

/** etcd has no such request. */
export class UnservedByEtcdError extends EtcdError {
  constructor(peer: MemberId, kind: PeerRequestKind) {
    const advice = "cannot heal others: let a member of holdfast lead, or remove this member and add it again";
    const text = `member ${hexId(peer)} runs etcd, which ${kind === "progress-reset" ? advice : "cannot be asked this"}`;
    super("unserved-by-etcd", GrpcCode.Unimplemented, text);
    this.name = "UnservedByEtcdError";
  }
}

export function isServedByEtcd(kind: PeerRequestKind): boolean {
  return kind !== "status" && kind !== "progress-reset" && kind !== "autopilot" && kind !== "vitals" && kind !== "join";
}

export interface EtcdTarget {
  readonly peer: MemberId;
  readonly url: () => string | undefined;
}

/**
 * Rejects with the error that a holdfast member would return, or with PeerUnavailableError if a
 * retry at another leader may succeed.
 */
export async function askEtcd(
  context: TransportContext,
  target: EtcdTarget,
  kind: PeerRequestKind,
  body: Uint8Array,
  { signal, token }: PeerRequestOptions,
): Promise<Uint8Array> {
  const ask = async (request: Pick<PeerHttpRequest, "method" | "path" | "headers" | "body">): Promise<Answer> => {
    const url = target.url();
    if (url === undefined) throw new PeerUnavailableError(target.peer, "it has no URL");
    const { clock, limits, tls, localAddress } = context;
    try {
      // The caller's signal sets the real deadline.
      const response = await requestPeer({ ...request, url, clock, timeoutMs: 10 * limits.readDeadlineMs, signal, tls, localAddress });
      return { status: statusOf(response), body: await readAnswer(response, ANSWER_BYTES_MAX) };
    } catch (error) {
      signal.throwIfAborted();
      throw new PeerUnavailableError(target.peer, "it did not answer", { cause: error });
    }
  };
  switch (kind) {
    case "lease-renew": {
      const answer = await ask({ method: "POST", path: "/leases", headers: PROTOBUF, body });
      if (!lacksLease(answer)) return expectDone(target, answer);
      // Respond with TTL 0, because an error makes a client abandon all its leases.
      const { id } = api.LeaseKeepAliveRequest.decode(body);
      return api.LeaseKeepAliveResponse.encode(api.LeaseKeepAliveResponse.create({ id, ttl: 0 }));
    }
    case "lease-time-to-live": {
      const answer = await ask({ method: "POST", path: "/leases/internal", headers: PROTOBUF, body: wrapped(body) });
      if (!lacksLease(answer)) return unwrapped(expectDone(target, answer));
      const { id } = api.LeaseTimeToLiveRequest.decode(body);
      return api.LeaseTimeToLiveResponse.encode(api.LeaseTimeToLiveResponse.create({ id, ttl: -1 }));
    }
    case "member-promote": {
      const path = `/members/promote/${api.MemberPromoteRequest.decode(body).id}`;
      const headers = token === undefined ? {} : { Authorization: token };
      return promoted(target, await ask({ method: "POST", path, headers, body: EMPTY_BYTES }));
    }
    case "hash-kv": {
      const { revision } = api.HashKVRequest.decode(body);
      const headers = { "Content-Type": "application/json", "X-Etcd-Cluster-ID": hexId(context.identity.clusterId) };
      return hashed(target, await ask({ method: "GET", path: "/members/hashkv", headers, body: utf8Bytes(JSON.stringify({ revision })) }));
    }
    case "status":
    case "progress-reset":
    case "autopilot":
    case "join":
    case "vitals":
      throw new UnservedByEtcdError(target.peer, kind);
    default:
      return kind satisfies never;
  }
}

interface Answer {
  readonly status: number;
  readonly body: Uint8Array;
}

function statusOf({ statusCode }: IncomingMessage): number {
  return statusCode ?? 0;
}

/** A proxy without a route sends 404 too, which must not end a lease. */
function lacksLease({ status, body }: Answer): boolean {
  return status === 404 && utf8Text(body).includes("lease not found");
}

/**
 * Any other status means that the peer is not the leader or is lagging. The next leader may
 * respond.
 */
function expectDone({ peer }: EtcdTarget, { status, body }: Answer): Uint8Array {
  if (status === 200) return body;
  throw new PeerUnavailableError(peer, `it answered ${status} ${utf8Text(body).trim()}`);
}

function promoted(target: EtcdTarget, answer: Answer): Uint8Array {
  const text = utf8Text(answer.body);
  if (answer.status === 404) throw rpcError("member-not-found");
  if (answer.status === 412) throw rpcError(text.includes("in sync") ? "learner-not-ready" : "member-not-learner");
  if (answer.status === 408) throw rpcError("timeout");
  // etcd does not distinguish too few started members, missing permissions and other causes.
  if (answer.status >= 500) throw new EtcdError("promotion-refused", GrpcCode.Unknown, `the leader rejected the promotion: ${text.trim()}`);
  const members = parseMembers(utf8Text(expectDone(target, answer))).map((member) =>
    api.Member.create({ ...member, peerUrls: [...member.peerUrls], clientUrls: [...member.clientUrls] }),
  );
  return api.MemberPromoteResponse.encode(api.MemberPromoteResponse.create({ members }));
}

function hashed(target: EtcdTarget, answer: Answer): Uint8Array {
  const text = utf8Text(answer.body);
  if (answer.status === 400 && text.includes("compacted")) throw rpcError("compacted");
  if (answer.status === 400 && text.includes("future revision")) throw rpcError("future-revision");
  if (answer.status === 412) throw rpcError("cluster-id-mismatch");
  expectDone(target, answer);
  const { header, hash, compact_revision, hash_revision } = JSON.parse(text) as HashJson;
  return api.HashKVResponse.encode(
    api.HashKVResponse.create({
      header: api.ResponseHeader.create({ revision: header?.revision ?? 0 }),
      hash: hash ?? 0,
      compactRevision: compact_revision ?? 0,
      // etcd 3.5 omits it.
      hashRevision: hash_revision ?? 0,
    }),
  );
}

/** As etcd writes it: numbers as numbers, and what is 0 left out. */
export interface HashJson {
  readonly header?: { readonly revision?: number };
  readonly hash?: number;
  readonly compact_revision?: number;
  readonly hash_revision?: number;
}

/** Wraps a lease request as the first field of etcd's internal message. */
export function wrapped(message: Uint8Array): Uint8Array {
  const writer = new Writer(message.length + 16);
  writer.bytes(1 * 8 + 2, message);
  return writer.copy();
}

/** @throws ProtoDecodeError */
export function unwrapped(bytes: Uint8Array): Uint8Array {
  let message = EMPTY_BYTES;
  for (const { number, value } of fieldsOf(bytes)) if (number === 1) message = bytesOf(value);
  return message;
}
