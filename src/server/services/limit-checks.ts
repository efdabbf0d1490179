/**
 * The checks of `admission.ts` that concern the limits of prefixes. `space/limit.ts` has the rule.
 *
 * A write waits, instead of passing or failing, for one of five reasons:
 * - A limit that may apply has changed, and is not read yet.
 * - Its prefix is not measured yet.
 * - The meter has not yet followed a compaction, which may have made space.
 * - Only pending puts fill the limit of keys, and they may all create the same key.
 * - The pending writes alone would pass the ceiling, or their share of the quota.
 *
 * Invariant: a limit rejects a write only by the cluster's current state, and only if the request is
 * valid and permitted. The rejection would otherwise reveal which keys exist.
 */
import * as api from "../../api/index.ts";
import { checkTxn, type KeyIntervals } from "../../auth/index.ts";
import { inSlices } from "../../base/async/steps.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { Verdict } from "../member/add-ons.contract.ts";
import type { Dimension } from "../space/ceiling.ts";
import { type Demand, deletedBy, demandsOf, judgeCleanup } from "../space/limit-demand.ts";
import { branchesOf, type WriteRequest } from "../space/write-cost.ts";
import type { ServiceCore } from "./core.ts";
import { awaitCurrentState } from "./current-state.ts";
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
      if (!limit.isMeasured) return "wait";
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
  throw limit.errorFor(exceeded, demand, bytesMax);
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
