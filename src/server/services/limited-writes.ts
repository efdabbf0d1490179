/**
 * Enforces the limits of prefixes, and lets only administrators change them.
 *
 * Invariant: as with the space quota, a limit decides only whether a request is proposed, and never
 * the outcome of a log entry. So members that do not know limits apply the same log alike.
 *
 * Invariant: a write is rejected only by the cluster's current state, and only after the caller's
 * permissions are checked. The rejection would otherwise reveal the outcome of a comparison.
 */
import * as api from "../../api/index.ts";
import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { checkTxn, type KeyInterval, pointInterval } from "../../auth/index.ts";
import { inSlices } from "../../base/async/steps.ts";
import { pause } from "../../base/async/waiting.ts";
import { type KeyString, keyStringOf, utf8Text } from "../../base/bytes/bytes.ts";
import { overlapOf } from "../../base/bytes/range-end.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { LIMIT_FORM, LIMITS_FOLDER, parseLimit } from "../../base/prefix-limit.ts";
import type { CallContext } from "../calls/services.contract.ts";
import { GuessedWrites } from "../space/guessed-writes.ts";
import type { Limit } from "../space/limit.ts";
import { type Changes, demandsOf, intervalOf, isUnlimited, ROW_BYTES_MAX } from "../space/limit-demand.ts";
import { LIMITS_RANGE } from "../space/prefix-limits.ts";
import type { ServiceCore } from "./core.ts";
import { awaitCurrentState, requireCurrentRoot } from "./current-state.ts";

export type LimitedCore = Pick<
  ServiceCore,
  "access" | "clock" | "deadline" | "linearizable" | "reading" | "requestTimeoutMs" | "scheduler" | "space" | "state"
>;

type Write = api.PutRequest | api.DeleteRangeRequest | api.TxnRequest;

/** Writes wait this long for a prefix to be measured, and then go by the part that is known. */
const MEASURING_MS_MAX = 1000;
/** Pending writes may never fill the prefix, so an update waits only this long before it is cleanup. */
const FILLING_MS_MAX = 1000;
const POLL_MS = 5;
const WAITING_MAX = 10_000;
/** Cleanup beyond a limit leaves the rest of the quota to the other prefixes. */
const CLEANUP_QUOTA_SHARE = 0.9;

/** What an admitted write holds until it has ended. */
type Hold =
  | { readonly limit: Limit; readonly bytes: number; readonly keys: number }
  /** The keys that it changes, if it was admitted on a guess. */
  | { readonly changed: readonly KeyInterval[] };

type Verdict =
  | Hold[]
  | "wait"
  /** Its comparisons need the disk, or cover many keys. */
  | { readonly undecided: api.TxnRequest }
  | { readonly limit: Limit; readonly error: EtcdError };

export class LimitedWrites {
  readonly #core: LimitedCore;
  readonly #guessed = new GuessedWrites();
  #waiting = 0;
  #tickets = 0;

  constructor(core: LimitedCore) {
    this.#core = core;
  }

  /** Called for every write, so it must be fast. */
  concerns(write: Write): boolean {
    return this.#core.space.limits.isActive || this.changesLimits(write);
  }

  /** If so, the write needs {@link authorizeChange}, which {@link run} includes. */
  changesLimits(write: Write): boolean {
    return touchesLimits(write, this.#core.access.enabled);
  }

  /** Calls `propose` if the write may go ahead. @throws prefix-limit, invalid-limit */
  run<T>(write: Write, context: CallContext, propose: () => Promise<T>): Promise<T> {
    if (this.changesLimits(write)) return this.authorizeChange(write, context).then(() => this.#admit(write, context, propose));
    return this.#admit(write, context, propose);
  }

  #admit<T>(write: Write, context: CallContext, propose: () => Promise<T>): Promise<T> {
    const holds = this.#holdWorstCase(write);
    return holds === undefined ? this.#admitAtLimit(write, context, propose) : this.#whileHeld(holds, propose);
  }

  /** Takes every put, of both branches, for a new key. Undefined if that may exceed a limit. */
  #holdWorstCase(write: Write): Hold[] | undefined {
    const { limits } = this.#core.space;
    const holds: Hold[] = [];
    let fits = true;
    for (const put of changesOf(write).puts) {
      const key = keyStringOf(put.key);
      if (isUnlimited(key)) continue;
      fits &&= limits.isLoaded;
      limits.each(key, (limit) => {
        holds.push(this.#take({ limit, bytes: ROW_BYTES_MAX + put.key.length + put.value.length, keys: 1 }));
        fits &&= limit.isWithin && limit.meter.isMeasured && !put.ignoreValue;
      });
    }
    if (!fits) this.#release(holds);
    return fits ? holds : undefined;
  }

  async #admitAtLimit<T>(write: Write, context: CallContext, propose: () => Promise<T>): Promise<T> {
    const core = this.#core;
    if (this.#waiting >= WAITING_MAX) throw rpcError("too-many-requests");
    const startedMs = core.clock.monotonicMs();
    let holds: Hold[] | undefined;
    const decided = new Map<api.TxnRequest, boolean>();
    const ticket = this.#tickets++;
    this.#waiting += 1;
    try {
      for (let isCurrent = false; holds === undefined;) {
        const waitedMs = core.clock.monotonicMs() - startedMs;
        const verdict = this.#judge(write, ticket, waitedMs, decided);
        if (Array.isArray(verdict)) holds = verdict.map((hold) => this.#take(hold));
        else if (verdict === "wait") {
          if (waitedMs >= core.requestTimeoutMs) throw rpcError("timeout");
          decided.clear();
          await pause(core.clock, POLL_MS, context.signal, abortError);
        } else if (isCurrent && "undecided" in verdict) {
          const { signal } = context;
          // Held until the next verdict, so that concurrent writes do not all get the same result.
          const hold = this.#take({ changed: changedKeys(changesOf(write)) });
          try {
            const response = await core.reading(signal, ({ store }) =>
              store.reads.readOnlyTxn(comparisonsOf(verdict.undecided), { signal }),
            );
            decided.set(verdict.undecided, response.succeeded);
          } finally {
            this.#release([hold]);
          }
        } else if (isCurrent && "error" in verdict) {
          verdict.limit.rejections += 1;
          throw verdict.error;
        } else {
          await awaitCurrentState(core, context);
          await this.#requirePermissions(write, context);
          isCurrent = true;
        }
      }
    } finally {
      this.#waiting -= 1;
      this.#guessed.endWait(ticket);
    }
    return this.#whileHeld(holds, propose);
  }

  /** A write that only the pending ones keep out waits for them, because they may add nothing. */
  #judge(write: Write, ticket: number, waitedMs: number, decided: ReadonlyMap<api.TxnRequest, boolean>): Verdict {
    const { space, state } = this.#core;
    const { limits, view } = space;
    const mayWait = limits.busyMs < MEASURING_MS_MAX;
    if (!limits.isLoaded && mayWait) return "wait";
    let undecided: api.TxnRequest | undefined;
    const changes = changesOf(write, (txn) => {
      const holds = state.store.reads.readOnlyTxnNow(comparisonsOf(txn))?.succeeded ?? decided.get(txn);
      if (holds === undefined) undecided ??= txn;
      return holds;
    });
    const demands = [...demandsOf(changes, limits, state.store)];
    if (undecided !== undefined && demands.length > 0)
      return this.#guessed.mustWait(ticket, comparedKeys(write), changedKeys(changesOf(write))) ? "wait" : { undecided };
    let waits = false;
    const guessed = this.#guessedKeys(write, changes);
    for (const [limit, demand] of demands) {
      const allowsCleanup = view.usedBytes() + limit.pendingBytes + demand.bytes < CLEANUP_QUOTA_SHARE * view.quotaBytes;
      const exceeded = limit.exceededBy(demand, false, allowsCleanup);
      const isUnsure =
        mayWait && limit.bytesMax < Number.POSITIVE_INFINITY && !(exceeded === "bytes" ? limit.meter.isSettled : limit.meter.isMeasured);
      if (exceeded !== undefined && !isUnsure) return { limit, error: limit.errorFor(exceeded, demand) };
      waits ||= isUnsure || limit.exceededBy(demand, true, allowsCleanup) !== undefined;
      // An update is cleanup only once the applied writes have filled the prefix.
      if (limit.exceededBy(demand, true, false) !== "bytes") continue;
      waits ||= waitedMs < FILLING_MS_MAX && demand.updated.length > 0 && limit.exceededBy(demand, false, false) === undefined;
      guessed.push(...demand.updated.map(pointInterval));
    }
    const changed = guessed.length > 0 ? changedKeys(changes) : [];
    // A put adds no key only while its key exists.
    const written = changedKeys({ puts: changes.puts, deletions: [] });
    if (waits || this.#guessed.mustWait(ticket, [...guessed, ...written], changed)) return "wait";
    return [{ changed }, ...demands.map(([limit, { bytes, keys }]) => ({ limit, bytes, keys: Math.max(0, keys) }))];
  }

  /**
   * The keys on whose state the admission relies. Concurrent writes would otherwise all get credit
   * for the same deletion, or be judged by a comparison that the first of them changes.
   */
  #guessedKeys(write: Write, selected: Changes): KeyInterval[] {
    const deleted = selected.deletions.map(intervalOf).filter(({ start, end }) => this.#core.state.store.countNow(start, end) > 0);
    return changesOf(write).puts.length > selected.puts.length ? [...deleted, ...comparedKeys(write)] : deleted;
  }

  #whileHeld<T>(holds: readonly Hold[], propose: () => Promise<T>): Promise<T> {
    if (holds.length === 0) return propose();
    const release = (): void => this.#release(holds);
    try {
      const result = propose();
      result.then(release, release);
      return result;
    } catch (error) {
      release();
      throw error;
    }
  }

  #take(hold: Hold): Hold {
    if ("changed" in hold) this.#guessed.add(hold.changed);
    else {
      hold.limit.pendingBytes += hold.bytes;
      hold.limit.pendingKeys += hold.keys;
    }
    return hold;
  }

  #release(holds: readonly Hold[]): void {
    for (const hold of holds) {
      if ("changed" in hold) this.#guessed.remove(hold.changed);
      else {
        hold.limit.pendingBytes -= hold.bytes;
        hold.limit.pendingKeys -= hold.keys;
      }
    }
  }

  async #requirePermissions(write: Write, context: CallContext): Promise<void> {
    const { access, scheduler } = this.#core;
    if (!access.enabled) return;
    const permissions = access.userPermissions(await access.identify(context));
    const txn =
      "success" in write ? write : api.TxnRequest.create({ success: [api.RequestOp.create({ requestPut: write as api.PutRequest })] });
    await inSlices(checkTxn(permissions, txn, this.#core.state.lessor), scheduler.slicer(context));
  }

  /** Any user who may delete all keys still can, as long as no limit is among them. */
  async authorizeChange(write: Write, context: CallContext): Promise<void> {
    const core = this.#core;
    const { puts, deletions } = changesOf(write);
    const settings = puts.filter(({ key }) => isLimitKey(key));
    if (core.access.enabled) {
      if (settings.length === 0) await awaitCurrentState(core, context);
      const deletesLimit = (deletion: api.DeleteRangeRequest): boolean => core.state.store.countNow(...partInLimits(deletion)) > 0;
      if (settings.length > 0 || deletions.some(deletesLimit)) await requireCurrentRoot(core, context);
    }
    for (const { value, ignoreValue } of settings)
      if (!ignoreValue && parseLimit(utf8Text(value)) === undefined)
        throw new EtcdError("invalid-limit", GrpcCode.InvalidArgument, `holdfast: ${LIMIT_FORM}`);
  }
}

function comparisonsOf({ compare }: api.TxnRequest): api.TxnRequest {
  return { compare, success: [], failure: [] };
}

function comparedKeys(write: Write): KeyInterval[] {
  const compared: KeyInterval[] = [];
  changesOf(write, ({ compare }) => void compared.push(...compare.map(intervalOf)));
  return compared;
}

function changedKeys({ puts, deletions }: Changes): KeyInterval[] {
  return [...puts.map(({ key }) => pointInterval(keyStringOf(key))), ...deletions.map(intervalOf)];
}

/** Of the branches that `holds` selects, and of both where it is undefined. */
function changesOf(write: Write, holds?: (txn: api.TxnRequest) => boolean | undefined): Changes {
  if ("value" in write) return { puts: [write], deletions: [] };
  if ("rangeEnd" in write) return { puts: [], deletions: [write] };
  const changes = { puts: [] as api.PutRequest[], deletions: [] as api.DeleteRangeRequest[] };
  const addOps = (ops: readonly api.RequestOp[]): void => {
    for (const { requestPut, requestDeleteRange, requestTxn } of ops) {
      if (requestPut !== undefined) changes.puts.push(requestPut);
      else if (requestDeleteRange !== undefined) changes.deletions.push(requestDeleteRange);
      else if (requestTxn !== undefined) addTxn(requestTxn);
    }
  };
  const addTxn = (txn: api.TxnRequest): void => {
    const succeeds = holds?.(txn);
    if (succeeds !== false) addOps(txn.success);
    if (succeeds !== true) addOps(txn.failure);
  };
  addTxn(write);
  return changes;
}

/** A deletion matters only with authentication. */
function touchesLimits(write: Write | undefined, hasAuth: boolean): boolean {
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
