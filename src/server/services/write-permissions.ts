/**
 * Rejects a write to keys outside the caller's roles before admission. Until it was applied, such a
 * write would count toward another user's limit, queue with that user's compare-and-swaps, and wait
 * or fail by the size of keys that the caller may not read.
 *
 * Invariant: it rejects only by the cluster's current roles. A write that passes is checked again
 * when it is applied, together with the keys of its leases.
 */
import type * as api from "../../api/index.ts";
import { type AttachedKeys, checkPut, checkTxn, type Identity, type Permissions, requireDeleteRange } from "../../auth/index.ts";
import { atOnce } from "../../base/async/steps.ts";
import { EtcdError } from "../../base/errors.ts";
import { checkDeleteRange, checkPut as checkPutFields, checkTxn as checkTxnFields } from "../../mvcc/index.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { WriteRequest } from "../space/write-cost.ts";
import type { ServiceCore } from "./core.ts";
import { awaitCurrentState, type CurrentStateCore } from "./current-state.ts";

type WriterCore = CurrentStateCore & Pick<ServiceCore, "byEtcdRules" | "config" | "state">;
type Caller = Identity | undefined | Promise<Identity>;

const NO_LEASES: AttachedKeys = { attachedKeys: () => [], approvalsOf: () => undefined };

/** Undefined if the write may proceed immediately. A read-only transaction is checked as a read. */
export function checkWriter(core: WriterCore, request: WriteRequest, context: CallContext): Promise<undefined> | undefined {
  const { access } = core;
  // As in etcd, an alarm's error comes first. No put is applied then, so none can harm a neighbour.
  if (!access.enabled || core.state.alarms.any || ("success" in request && isReadOnly(request))) return undefined;
  let caller: Caller;
  try {
    caller = access.identify(context);
  } catch (error) {
    checkFields(core, request);
    throw error;
  }
  if (!(caller instanceof Promise) && denialOf(access.userPermissions(caller), request) === undefined) return undefined;
  return checkLater(core, request, context, caller);
}

async function checkLater(core: WriterCore, request: WriteRequest, context: CallContext, identified: Caller): Promise<undefined> {
  const { access } = core;
  const caller = await Promise.resolve(identified).finally(() => checkFields(core, request));
  if (denialOf(access.userPermissions(caller), request) === undefined) return;
  await awaitCurrentState(core, context);
  const denial = denialOf(access.userPermissions(await access.identify(context)), request);
  if (denial !== undefined) throw denial;
}

function denialOf(permissions: Permissions, request: WriteRequest): EtcdError | undefined {
  if (permissions.unlimited) return undefined;
  try {
    if ("success" in request) atOnce(checkTxn(permissions, request, NO_LEASES));
    else if ("value" in request) atOnce(checkPut(permissions, request, NO_LEASES));
    else requireDeleteRange(permissions, request);
    return undefined;
  } catch (error) {
    if (!EtcdError.is(error)) throw error;
    return error;
  }
}

/** As in etcd, an invalid request gets that error instead of a rejection. */
export function checkFields(core: WriterCore, request: WriteRequest): void {
  if ("success" in request) checkTxnFields(request, core.config.maxTxnOps, core.byEtcdRules);
  else if ("value" in request) checkPutFields(request);
  else checkDeleteRange(request);
}

export function isReadOnly(request: api.TxnRequest): boolean {
  return request.success.every(isRange) && request.failure.every(isRange);
}

function isRange(op: api.RequestOp): boolean {
  return op.requestRange !== undefined;
}
