/**
 * Writes that set or remove the limit of a prefix. Any client can send them, as plain puts and
 * deletions. The member stores the ceiling of each limit before it responds, in the caller's name.
 */
import * as api from "../../api/index.ts";
import { abortError } from "../../api/rpc-errors.ts";
import { pause } from "../../base/async/waiting.ts";
import { bytesOfKey, type KeyString, keyStringOf, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import { overlapOf } from "../../base/bytes/range-end.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { CEILINGS_FOLDER, LIMIT_FORM, LIMIT_KEYS, LIMITS_FOLDER, parseLimit } from "../../layouts/prefix-limit.ts";
import type { CallContext } from "../calls/services.contract.ts";
import { raftRequest } from "../consensus/raft-request.ts";
import type { Verdict } from "../member/add-ons.contract.ts";
import { intervalOf } from "../space/limit-demand.ts";
import { LIMIT_KEYS_RANGE } from "../space/prefix-limits.ts";
import { branchesOf, type WriteRequest } from "../space/write-cost.ts";
import type { ServiceCore } from "./core.ts";
import { awaitCurrentState, type CurrentStateCore, requireCurrentRoot } from "./current-state.ts";

export type ChangesCore = CurrentStateCore & Pick<ServiceCore, "clock" | "propose" | "requestTimeoutMs" | "space" | "state">;

const POLL_MS_MAX = 50;

export interface LimitChange {
  readonly request: WriteRequest;
  readonly context: CallContext;
  /**
   * The prefixes whose limit it may set. Undefined until {@link checkLimitChange} has passed it.
   */
  limitedPrefixes: readonly KeyString[] | undefined;
}

/** Its promise rejects with invalid-limit or permission-denied. */
export function checkLimitChange(core: ChangesCore, write: LimitChange): Verdict {
  return write.limitedPrefixes !== undefined || !touchesLimits(write.request, core.access.enabled) ? undefined : authorize(core, write);
}

/** Any user who may delete all keys still can, as long as no limit is among them. */
async function authorize(core: ChangesCore, write: LimitChange): Promise<undefined> {
  const branches = branchesOf(write.request);
  const puts = branches.flatMap((branch) => branch.puts).filter(({ key }) => isLimitKey(key));
  if (core.access.enabled) {
    if (puts.length === 0) await awaitCurrentState(core, write.context);
    const deletesLimit = (deletion: api.DeleteRangeRequest): boolean => core.state.store.countNow(...partInLimits(deletion)) > 0;
    if (puts.length > 0 || branches.some(({ deletions }) => deletions.some(deletesLimit))) await requireCurrentRoot(core, write.context);
  }
  const settings = puts.filter(({ key }) => keyStringOf(key).startsWith(LIMITS_FOLDER));
  for (const { value, ignoreValue } of settings)
    if (!ignoreValue && parseLimit(utf8Text(value)) === undefined)
      throw new EtcdError("invalid-limit", GrpcCode.InvalidArgument, `holdfast: ${LIMIT_FORM}`);
  write.limitedPrefixes = settings.map(({ key }) => keyStringOf(key.subarray(LIMITS_FOLDER.length)));
}

/** Call it once the write is applied. @throws timeout for any failure, because the limit is set */
export async function storeCeilings(core: ChangesCore, { limitedPrefixes = [], context }: LimitChange): Promise<void> {
  const { clock, requestTimeoutMs, space } = core;
  const startedMs = clock.monotonicMs();
  try {
    for (const prefix of limitedPrefixes)
      while (!space.limits.isMeasured(prefix)) {
        const waitedMs = clock.monotonicMs() - startedMs;
        if (waitedMs >= requestTimeoutMs) throw api.rpcError("timeout");
        await pause(clock, Math.min(1 + waitedMs, POLL_MS_MAX), context.signal, abortError);
      }
    await Promise.all(limitedPrefixes.map((prefix) => storeCeiling(core, prefix, context)));
  } catch (error) {
    throw EtcdError.is(error) ? api.rpcError("timeout", { cause: error }) : error;
  }
}

/** If either key has changed since the decision, the call that has changed it decides. */
async function storeCeiling(core: ChangesCore, prefix: KeyString, context: CallContext): Promise<void> {
  const limit = core.space.limits.of(prefix);
  if (limit === undefined || limit.isCeilingStored) return;
  const [limitKey, key] = [bytesOfKey((LIMITS_FOLDER + prefix) as KeyString), bytesOfKey((CEILINGS_FOLDER + prefix) as KeyString)];
  const isAt = (one: Uint8Array, modRevision: number): api.Compare =>
    api.Compare.create({ key: one, target: api.CompareTarget.MOD, modRevision });
  const requestPut = api.PutRequest.create({ key, value: utf8Bytes(JSON.stringify(limit.decided)) });
  const compare = [isAt(limitKey, limit.stored.limitRevision), isAt(key, limit.stored.ceilingRevision)];
  await core.propose(raftRequest("txn", api.TxnRequest.create({ compare, success: [api.RequestOp.create({ requestPut })] })), context);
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
  for (let at = 0; at < LIMIT_KEYS.length; at += 1) if (key[at] !== LIMIT_KEYS.charCodeAt(at)) return false;
  return true;
}

function overlapsLimits(deletion: api.DeleteRangeRequest): boolean {
  if (deletion.rangeEnd.length === 0) return isLimitKey(deletion.key);
  const [from, to] = partInLimits(deletion);
  return from < to;
}

/** It is empty or inverted if the deletion is outside the folders. */
function partInLimits(deletion: api.DeleteRangeRequest): [KeyString, KeyString] {
  const { start, end } = intervalOf(deletion);
  return overlapOf([start, end], LIMIT_KEYS_RANGE);
}
