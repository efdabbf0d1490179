/**
 * The checks of `admission.ts` that concern the limits of prefixes. `space/limit.ts` has the rule.
 *
 * Invariant: a limit rejects a write only by the cluster's current state, and only if the request is
 * valid and permitted. The rejection would otherwise reveal which keys exist.
 */
import * as api from "../../api/index.ts";
import { checkTxn, type KeyIntervals } from "../../auth/index.ts";
import { inSlices } from "../../base/async/steps.ts";
import { type KeyString, utf8Text } from "../../base/bytes/bytes.ts";
import { overlapOf } from "../../base/bytes/range-end.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { LIMIT_FORM, LIMITS_FOLDER, parseLimit } from "../../base/prefix-limit.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { Verdict } from "../member/add-ons.contract.ts";
import type { Dimension } from "../space/limit.ts";
import { type Demand, deletedBy, demandsOf, intervalOf, judgeCleanup } from "../space/limit-demand.ts";
import { LIMITS_RANGE } from "../space/prefix-limits.ts";
import { branchesOf, type WriteRequest } from "../space/write-cost.ts";
import type { ServiceCore } from "./core.ts";
import { awaitCurrentState, requireCurrentRoot } from "./current-state.ts";
import { checkFields } from "./write-permissions.ts";

export type LimitsCore = Pick<
  ServiceCore,
  "access" | "byEtcdRules" | "clock" | "config" | "deadline" | "linearizable" | "scheduler" | "space" | "state"
>;

/** A rejection waits this long for the meter to follow a compaction. */
const SETTLING_MS_MAX = 1000;

export interface LimitedWrite {
  readonly request: WriteRequest;
  readonly context: CallContext;
  readonly costBytes: number;
  waitedMs: number;
  /** Of all branches, after {@link checkLimits} has passed. */
  demands: readonly Demand[];
  mayChangeLimits: boolean;
  /** This member has applied all that was acknowledged before the call. */
  isCurrent: boolean;
}

/** @throws prefix-limit */
export function checkLimits(core: LimitsCore, write: LimitedWrite, pendingBytes: number): Verdict {
  const { limits, view } = core.space;
  if (write.costBytes === 0 || !limits.isActive) return undefined;
  const { store, membership } = core.state;
  let all: Demand[] | undefined;
  let isCongested = false;
  for (const branch of branchesOf(write.request)) {
    const demands = demandsOf(branch, limits, store);
    if (demands === undefined) return "wait";
    let deleted: KeyIntervals | undefined;
    for (const demand of demands) {
      const { limit } = demand;
      if (!limit.meter.isMeasured && limit.bytesMax < Number.POSITIVE_INFINITY) return "wait";
      if (limit.exceedsLimit("keys", demand) || limit.exceedsLimit("bytes", demand)) {
        deleted ??= deletedBy(branch);
        const isCleanup = judgeCleanup(demand, deleted, store);
        const allowsCleanup = limit.allowsCleanup(demand, { usedBytes: view.usedBytes() + pendingBytes, quotaBytes: view.quotaBytes });
        for (const what of ["keys", "bytes"] as const)
          if (limit.exceedsLimit(what, demand) && !(isCleanup[what] && allowsCleanup))
            return reject(core, write, demand, what, limit.bytesMax);
      }
      const exceeded = limit.exceededCeiling(demand.bytes, demand.puts);
      if (exceeded !== undefined) return reject(core, write, demand, exceeded, limit.ceiling("bytes"));
      isCongested ||= limit.isCongested(demand, view.quotaBytes, membership.size);
    }
    all = all?.concat(demands) ?? demands;
  }
  write.demands = all ?? [];
  return isCongested ? "wait" : undefined;
}

/** `bytesMax` is the threshold that applies to the write. */
function reject(core: LimitsCore, write: LimitedWrite, demand: Demand, exceeded: Dimension, bytesMax: number): Verdict {
  const { limit } = demand;
  if (!write.isCurrent) return prepareRejection(core, write);
  if (exceeded === "bytes" && !limit.meter.isSettled && write.waitedMs < SETTLING_MS_MAX) return "wait";
  if (exceeded === "keys" && limit.isFullOfPendingKeys(demand)) return "wait";
  limit.onRejected(demand, core.clock.monotonicMs());
  if (exceeded === "bytes") core.space.prefixCompactor.onRejected(limit, bytesMax - demand.bytes);
  throw limit.errorFor(exceeded, demand);
}

async function prepareRejection(core: LimitsCore, write: LimitedWrite): Promise<undefined> {
  const { access, scheduler } = core;
  const { request, context } = write;
  checkFields(core, request);
  await awaitCurrentState(core, context);
  write.isCurrent = true;
  if (!access.enabled) return;
  const permissions = access.userPermissions(await access.identify(context));
  const txn =
    "success" in request ? request : api.TxnRequest.create({ success: [api.RequestOp.create({ requestPut: request as api.PutRequest })] });
  await inSlices(checkTxn(permissions, txn, core.state.lessor), scheduler.slicer(context));
}

/** Its promise rejects with invalid-limit or permission-denied. */
export function checkLimitChange(core: LimitsCore, write: LimitedWrite): Verdict {
  return write.mayChangeLimits || !touchesLimits(write.request, core.access.enabled) ? undefined : authorizeChange(core, write);
}

/** Any user who may delete all keys still can, as long as no limit is among them. */
async function authorizeChange(core: LimitsCore, write: LimitedWrite): Promise<undefined> {
  const branches = branchesOf(write.request);
  const settings = branches.flatMap(({ puts }) => puts).filter(({ key }) => isLimitKey(key));
  if (core.access.enabled) {
    if (settings.length === 0) await awaitCurrentState(core, write.context);
    const deletesLimit = (deletion: api.DeleteRangeRequest): boolean => core.state.store.countNow(...partInLimits(deletion)) > 0;
    if (settings.length > 0 || branches.some(({ deletions }) => deletions.some(deletesLimit)))
      await requireCurrentRoot(core, write.context);
  }
  for (const { value, ignoreValue } of settings)
    if (!ignoreValue && parseLimit(utf8Text(value)) === undefined)
      throw new EtcdError("invalid-limit", GrpcCode.InvalidArgument, `holdfast: ${LIMIT_FORM}`);
  write.mayChangeLimits = true;
}

/** A deletion matters only with authentication. */
function touchesLimits(write: WriteRequest | undefined, hasAuth: boolean): boolean {
  if (write === undefined) return false;
  if ("value" in write) return isLimitKey(write.key);
  if ("rangeEnd" in write) return hasAuth && overlapsLimits(write);
  for (const op of write.success) if (touchesLimits(op.requestPut ?? op.requestDeleteRange ?? op.requestTxn, hasAuth)) return true;
  for (const op of write.failure) if (touchesLimits(op.requestPut ?? op.requestDeleteRange ?? op.requestTxn, hasAuth)) return true;
  return false;
}

function isLimitKey(key: Uint8Array): boolean {
  for (let at = 0; at < LIMITS_FOLDER.length; at += 1) if (key[at] !== LIMITS_FOLDER.charCodeAt(at)) return false;
  return true;
}

function overlapsLimits(deletion: api.DeleteRangeRequest): boolean {
  if (deletion.rangeEnd.length === 0) return isLimitKey(deletion.key);
  const [from, to] = partInLimits(deletion);
  return from < to;
}

/** It is empty or inverted if the deletion is outside the folder. */
function partInLimits(deletion: api.DeleteRangeRequest): [KeyString, KeyString] {
  const { start, end } = intervalOf(deletion);
  return overlapOf([start, end], LIMITS_RANGE);
}
