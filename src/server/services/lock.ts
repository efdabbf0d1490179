import * as api from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import type { CallContext, LockService } from "../calls/services.contract.ts";
import {
  type CoordinationDependencies,
  coordinate,
  createdAt,
  leaseFor,
  opPut,
  opRange,
  ownerRange,
  ownershipKey,
  waitForPredecessors,
  withdraw,
} from "./ownership-keys.ts";

/**
 * The Lock service (v3lock). The owner is the creator of the oldest key under `name/`. Mutual
 * exclusion holds only inside the store, because a holder is not notified when its lease expires.
 * Use the create revision of the returned key as a fencing token for external writes.
 */
export function createLockService(deps: CoordinationDependencies): LockService {
  async function acquire(request: api.LockRequest, context: CallContext): Promise<api.LockResponse> {
    const lease = await leaseFor(deps, request.lease, context);
    const key = ownershipKey(request.name, lease);
    const owner = opRange(ownerRange(request.name));
    const mine = opRange(api.RangeRequest.create({ key }));
    const entered = await deps.kv.txn(
      api.TxnRequest.create({ compare: [createdAt(key, 0)], success: [opPut(key, EMPTY_BYTES, lease), owner], failure: [mine, owner] }),
      context,
    );
    const [first, second] = entered.responses;
    const revision = entered.succeeded ? entered.header?.revision : first?.responseRange?.kvs[0]?.createRevision;
    // Both branches leave the key there.
    if (revision === undefined) throw rpcError("mutex-session-expired");
    const oldest = second?.responseRange?.kvs[0];
    if (oldest === undefined || oldest.createRevision === revision) return api.LockResponse.create({ header: entered.header, key });
    let read: api.RangeResponse;
    try {
      const waiter = await deps.access.outlastingToken(context);
      await waitForPredecessors(deps, request.name, revision, waiter);
      read = await deps.kv.range(api.RangeRequest.create({ key }), waiter);
      await deps.access.requireWrite(key, waiter);
    } catch (error) {
      await withdraw(deps, key, revision);
      throw error;
    }
    // The lease may have expired, and another caller may have recreated the key. Only the original
    // key confers ownership (promise X1).
    if (read.kvs[0]?.createRevision !== revision) throw rpcError("mutex-session-expired");
    return api.LockResponse.create({ header: read.header, key });
  }

  return {
    lock: (request, context) => coordinate(context, () => acquire(request, context)),

    unlock: (request, context) =>
      coordinate(context, async () => {
        const { header } = await deps.kv.deleteRange(api.DeleteRangeRequest.create({ key: request.key }), context);
        return api.UnlockResponse.create({ header });
      }),
  };
}
