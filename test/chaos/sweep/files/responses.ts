/** The data that the damage trials start from, and all that clients can see of it. */
import { createHash } from "node:crypto";
import * as api from "../../../../src/api/index.ts";
import { concatBytes } from "../../../../src/base/bytes/bytes.ts";
import { seededRandom } from "../../../../src/base/random.ts";
import type { CallContext, Services } from "../../../../src/server/index.ts";
import { BoltFile } from "../../../../src/storage/etcd-compat/bolt/reader.ts";
import { text } from "../../../support/cluster.ts";

const ALL = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
const USERS = ["root", "reader", "former"];
const LEASES = 12;

/** The revisions that can be read. */
export interface Span {
  readonly compacted: number;
  readonly revision: number;
}

/** Each request's response in a short form, or its error. */
export type Responses = Record<string, string | Error>;

/**
 * Writes history, leases and users; the last two in several versions, so that a lost row brings
 * back an older one. `between` is called between the steps and may restart the member.
 */
export async function fill(member: () => Services, moreKeys: number, between: () => Promise<void>): Promise<Span> {
  const random = seededRandom(1);
  const key = (): Uint8Array => text(`key/${random.below(60)}`);
  const put = (lease = 0n): api.PutRequest =>
    api.PutRequest.create({ key: key(), value: text(`${random.below(1e9)}.`.repeat(1 + random.below(40))), lease });
  const txn = (puts: api.PutRequest[]): Promise<api.TxnResponse> => {
    const unique = new Map(puts.map((one) => [one.key.join(), api.RequestOp.create({ requestPut: one })]));
    return member().kv.txn(api.TxnRequest.create({ success: [...unique.values()] }), {});
  };
  const churn = async (): Promise<number> => {
    await Promise.all(
      Array.from({ length: 60 }, (_, i) => {
        if (i % 7 === 0) return member().kv.deleteRange(api.DeleteRangeRequest.create({ key: key() }), {});
        return i % 5 === 0 ? txn([put(), put(), put()]) : member().kv.put(put(i % 4 === 0 ? BigInt(1 + random.below(6)) : 0n), {});
      }),
    );
    return (await txn([put(), put()])).header?.revision ?? 0;
  };
  for (let id = 1n; id <= LEASES; id++)
    await member().lease.leaseGrant(api.LeaseGrantRequest.create({ id, ttl: 100_000 + Number(id) }), {});
  for (const name of USERS) {
    await member().auth.userAdd(api.AuthUserAddRequest.create({ name, password: name }), {});
    await member().auth.roleAdd(api.AuthRoleAddRequest.create({ name }), {});
  }
  for (let from = 0; from < moreKeys; from += 128) {
    await txn(Array.from({ length: 128 }, (_, i) => api.PutRequest.create({ key: text(`more/${from + i}`), value: text("v") })));
  }
  await churn();
  await between();
  const compacted = await churn();
  await churn();
  await member().kv.compact(api.CompactionRequest.create({ revision: compacted, physical: true }), {});
  for (const name of USERS) await member().auth.userGrantRole(api.AuthUserGrantRoleRequest.create({ user: name, role: name }), {});
  await between();
  await member().lease.leaseRevoke(api.LeaseRevokeRequest.create({ id: BigInt(LEASES) }), {});
  await member().auth.userDelete(api.AuthUserDeleteRequest.create({ name: "former" }), {});
  const revision = await churn();
  await member().auth.authEnable(api.AuthEnableRequest.create(), {});
  return { compacted, revision };
}

export async function login(services: Services, name = "root"): Promise<CallContext> {
  return { token: (await services.auth.authenticate(api.AuthenticateRequest.create({ name, password: name }), {})).token };
}

/** Sends every request, beginning with the `first`: the one that finds damage ends the others. */
export async function responsesOf(services: Services, root: CallContext, span: Span, first = 0): Promise<Responses> {
  const { kv, lease, auth, maintenance, cluster } = services;
  const range =
    (revision: number, context = root) =>
    async () => {
      const response = await kv.range(api.RangeRequest.create({ ...ALL, revision }), context);
      const { kvs, count, header } = response;
      return [header?.revision, api.RangeResponse.encode(api.RangeResponse.create({ kvs, count }))];
    };
  const requests: Record<string, () => Promise<unknown>> = {
    range: range(0),
    "range at the compacted revision": range(span.compacted),
    "range in the past": range((span.compacted + span.revision) >> 1),
    "range before the compaction": range(span.compacted - 1),
    "range without a token": range(0, {}),
    "single keys": async () => {
      const kvs = [];
      for (let i = 0; i < 60; i += 6) kvs.push(...(await kv.range(api.RangeRequest.create({ key: text(`key/${i}`) }), root)).kvs);
      return [api.RangeResponse.encode(api.RangeResponse.create({ kvs }))];
    },
    watch: () => eventsOf(services, root, span),
    hash: async () => (await maintenance.hashKv(api.HashKVRequest.create({ revision: span.revision }), root)).hash,
    leases: async () => {
      const found = [];
      for (let id = 1n; id <= LEASES; id++) {
        const { grantedTtl, keys } = await lease.leaseTimeToLive(api.LeaseTimeToLiveRequest.create({ id, keys: true }), root);
        found.push(grantedTtl, keys.map(String).sort().join());
      }
      return found;
    },
    users: async () => {
      const { users } = await auth.userList(api.AuthUserListRequest.create(), root);
      const { enabled, authRevision } = await auth.authStatus(api.AuthStatusRequest.create(), root);
      const { roles } = await auth.userGet(api.AuthUserGetRequest.create({ name: "reader" }), root);
      return [...users, enabled, authRevision, ...roles, ...(await auth.roleList(api.AuthRoleListRequest.create(), root)).roles];
    },
    members: async () => (await cluster.memberList(api.MemberListRequest.create(), root)).members.map(({ id }) => id),
    backup: async () => {
      const blobs = [];
      for await (const { blob } of maintenance.snapshot(api.SnapshotRequest.create(), root)) blobs.push(blob.slice());
      return backupContents(concatBytes(blobs));
    },
  };
  const names = Object.keys(requests);
  const responses: Responses = {};
  for (let i = 0; i < names.length; i++) {
    const name = names[(first + i) % names.length] as string;
    responses[name] = await (requests[name] as () => Promise<unknown>)().then(digestOf, (error: Error) => error);
  }
  return responses;
}

async function eventsOf(services: Services, root: CallContext, { compacted, revision }: Span): Promise<Uint8Array[]> {
  const session = services.watch.watch(root);
  const events: api.Event[] = [];
  try {
    const createRequest = api.WatchCreateRequest.create({ ...ALL, startRevision: compacted, prevKv: true });
    session.send(api.WatchRequest.create({ createRequest }));
    while ((events.at(-1)?.kv?.modRevision ?? 0) < revision) {
      const responses = await session.next();
      if (responses === undefined || responses.some(({ canceled }) => canceled)) throw new Error("the watch ended without an error");
      for (const response of responses) events.push(...api.WatchResponse.decode(api.WatchResponse.encode(response)).events);
    }
  } finally {
    session.close();
  }
  return events.map((event) => api.Event.encode(event).slice());
}

/** What clients have stored in a backup. */
export async function backupContents(backup: Uint8Array): Promise<string> {
  const file = await BoltFile.open({ sizeBytes: backup.length - 32, read: async (at, length) => backup.subarray(at, at + length) });
  const pairs = [];
  for (const bucket of ["key", "lease", "auth", "authUsers", "authRoles"]) pairs.push(await file.pairs(bucket, 1 << 30));
  return digestOf(pairs.flat(2));
}

function digestOf(response: unknown): string {
  if (!Array.isArray(response)) return String(response);
  const hash = createHash("sha256");
  for (const part of response) hash.update(part instanceof Uint8Array ? part : String(part)).update(",");
  return hash.digest("hex").slice(0, 16);
}
