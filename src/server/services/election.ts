import * as api from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { equalBytes } from "../../base/bytes/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import type { Revision } from "../../base/ids.ts";
import type { CallContext, ElectionService } from "../calls/services.contract.ts";
import {
  type CoordinationDependencies,
  coordinate,
  coordinationError,
  createdAt,
  deleteCreatedAt,
  leaseFor,
  opPut,
  opRange,
  ownerRange,
  ownershipKey,
  ownershipRange,
  waitForPredecessors,
  watchResponses,
  withdraw,
} from "./ownership-keys.ts";

const DENIALS: ReadonlySet<string> = new Set([
  "invalid-auth-token",
  "permission-denied",
  "user-empty",
  "auth-old-revision",
  "watch-refused",
]);

/**
 * The Election service (v3election). The leader is the creator of the oldest key under `name/`, and
 * that key holds the proclaimed value.
 */
export function createElectionService(deps: CoordinationDependencies): ElectionService {
  /** Puts a leader's value if it still leads. */
  async function proclaimAs(
    key: Uint8Array,
    revision: Revision,
    lease: bigint,
    value: Uint8Array,
    context: CallContext,
  ): Promise<api.TxnResponse> {
    const response = await deps.kv.txn(
      api.TxnRequest.create({ compare: [createdAt(key, revision)], success: [opPut(key, value, lease)] }),
      context,
    );
    if (!response.succeeded) throw rpcError("election-not-leader");
    return response;
  }

  async function campaign(request: api.CampaignRequest, context: CallContext): Promise<api.CampaignResponse> {
    const { name, value } = request;
    const lease = await leaseFor(deps, request.lease, context);
    const key = ownershipKey(name, lease);
    const entered = await deps.kv.txn(
      api.TxnRequest.create({
        compare: [createdAt(key, 0)],
        success: [opPut(key, value, lease)],
        failure: [opRange(api.RangeRequest.create({ key }))],
      }),
      context,
    );
    const existing = entered.succeeded ? undefined : entered.responses[0]?.responseRange?.kvs[0];
    const revision = entered.succeeded ? entered.header?.revision : existing?.createRevision;
    if (revision === undefined) throw rpcError("election-not-leader");
    if (existing !== undefined && !equalBytes(existing.value, value)) {
      try {
        await proclaimAs(key, revision, lease, value, context);
      } catch (error) {
        await withdraw(deps, key, revision);
        throw error;
      }
    }
    try {
      const waiter = await deps.access.outlastingToken(context);
      await waitForPredecessors(deps, name, revision, waiter);
      await deps.access.requireWrite(key, waiter);
    } catch (error) {
      // Only a caller that is gone or denied gives up the candidacy; after any other error it can
      // campaign again with the same key.
      if (context.signal?.aborted === true || (EtcdError.is(error) && DENIALS.has(error.reason))) await withdraw(deps, key, revision);
      throw error;
    }
    return api.CampaignResponse.create({ header: entered.header, leader: api.LeaderKey.create({ name, key, rev: revision, lease }) });
  }

  async function proclaim(request: api.ProclaimRequest, context: CallContext): Promise<api.ProclaimResponse> {
    const { leader } = request;
    if (leader === undefined) throw rpcError("leader-field-required");
    const lease = await leaseFor(deps, leader.lease, context);
    const { header } = await proclaimAs(leader.key, leader.rev, lease, request.value, context);
    return api.ProclaimResponse.create({ header });
  }

  async function resign(request: api.ResignRequest, context: CallContext): Promise<api.ResignResponse> {
    const { leader } = request;
    if (leader === undefined) throw rpcError("leader-field-required");
    // Matches etcd, although no key is attached to this lease.
    await leaseFor(deps, leader.lease, context);
    const { header } = await deleteCreatedAt(deps, leader.key, leader.rev, context);
    return api.ResignResponse.create({ header });
  }

  async function leader(request: api.LeaderRequest, context: CallContext): Promise<api.LeaderResponse> {
    const { header, kvs } = await deps.kv.range(ownerRange(request.name), context);
    const [kv] = kvs;
    if (kv === undefined) throw rpcError("election-no-leader");
    return api.LeaderResponse.create({ header, kv });
  }

  async function* observe(request: api.LeaderRequest, context: CallContext): AsyncGenerator<api.LeaderResponse> {
    let lastSent: api.KeyValue | undefined;
    try {
      for (;;) {
        const { header, kvs } = await deps.kv.range(ownerRange(request.name), context);
        let current = kvs[0] === undefined ? undefined : api.LeaderResponse.create({ header, kv: kvs[0] });
        current ??= await firstLeader(deps, request.name, header?.revision ?? 0, context);
        // After a compaction, the leader is either undefined or possibly the one already reported.
        if (current?.kv === undefined) continue;
        if (lastSent === undefined || lastSent.modRevision !== current.kv.modRevision || !equalBytes(lastSent.key, current.kv.key))
          yield current;
        lastSent = current.kv;
        for await (const next of proclamations(deps, current.kv.key, current.header?.revision ?? 0, context)) {
          lastSent = next.kv;
          yield next;
        }
      }
    } catch (error) {
      throw coordinationError(error, context);
    }
  }

  return {
    campaign: (request, context) => coordinate(context, () => campaign(request, context)),
    proclaim: (request, context) => coordinate(context, () => proclaim(request, context)),
    leader: (request, context) => coordinate(context, () => leader(request, context)),
    resign: (request, context) => coordinate(context, () => resign(request, context)),
    observe,
  };
}

/**
 * The first candidate after `revision`, when there was none. Its header carries the revision of
 * that very change. Undefined when compacted.
 */
async function firstLeader(
  deps: CoordinationDependencies,
  name: Uint8Array,
  revision: Revision,
  context: CallContext,
): Promise<api.LeaderResponse | undefined> {
  const request = api.WatchCreateRequest.create({
    ...ownershipRange(name),
    startRevision: revision + 1,
    filters: [api.FilterType.NODELETE],
  });
  for await (const response of watchResponses(deps, request, context)) {
    if (response === "compacted") break;
    const kv = response.events[0]?.kv;
    if (kv === undefined || response.header === undefined) continue;
    return api.LeaderResponse.create({ header: { ...response.header, revision: kv.modRevision }, kv });
  }
  return undefined;
}

/**
 * Every new value of a leader's key after `revision`, until the key is deleted or that history is
 * compacted.
 */
async function* proclamations(
  deps: CoordinationDependencies,
  key: Uint8Array,
  revision: Revision,
  context: CallContext,
): AsyncGenerator<api.LeaderResponse> {
  const request = api.WatchCreateRequest.create({ key, startRevision: revision + 1 });
  for await (const response of watchResponses(deps, request, context)) {
    if (response === "compacted") return;
    for (const event of response.events) {
      if (event.type === api.EventType.DELETE) return;
      yield api.LeaderResponse.create({ header: response.header, kv: event.kv });
    }
  }
}
