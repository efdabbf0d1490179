/**
 * Holds back a request that would see a key after its deadline, until the key is deleted. That
 * happens after downtime or a pause, and while many keys expire together.
 *
 * Invariant: a linearizable request that arrives more than `LATE_MS` after a key's deadline, by this
 * member's clock, does not see the key, unless the leader's countdown for it is still running. This
 * member's clock only ever delays a request: the leader decides about the expiry.
 */
import * as api from "../../api/index.ts";
import { type AnySignal, signalOf } from "../../base/async/abort-listeners.ts";
import { inSlices } from "../../base/async/steps.ts";
import { pause } from "../../base/async/waiting.ts";
import { keyStringOf } from "../../base/bytes/bytes.ts";
import { endOf } from "../../base/bytes/range-end.ts";
import { EtcdError } from "../../base/errors.ts";
import { type LeaseId, NO_MEMBER } from "../../base/ids.ts";
import type { KeySpan } from "../../lease/index.ts";
import { CallDeadline } from "../calls/call-deadline.ts";
import { LeaderBound } from "../calls/leader-bound.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { ServiceCore } from "./core.ts";
import { onLeader } from "./forward-to-leader.ts";
import { LEASE_TIME_TO_LIVE, type LeaseCore } from "./lease.ts";

export type OverdueCore = LeaseCore & Pick<ServiceCore, "realWallMs" | "requestTimeoutMs">;

type KeyRequest = api.RangeRequest | api.PutRequest | api.DeleteRangeRequest | api.TxnRequest;

/** The leader's scan normally deletes a key within this time, so requests rarely wait. */
const LATE_MS = 1000;
/** The leases of one request that are revoked together. */
const LEASES_PER_ROUND = 128;

export class OverdueKeys {
  readonly #core: OverdueCore;
  /** Until then the leader's countdown is believed, because it has contradicted this member's clock. */
  #trustsLeaderUntilMs = 0;

  constructor(core: OverdueCore) {
    this.#core = core;
  }

  /** Undefined if there is nothing to wait for. */
  gone(request: KeyRequest, context: CallContext): Promise<void> | undefined {
    const limitMs = this.#limitMs();
    return limitMs === undefined ? undefined : this.#waitUntilGone(request, limitMs, signalOf(context));
  }

  /** Call it after ReadIndex. A serializable read needs no quorum, so it waits only for a known leader. */
  beforeRead(request: api.RangeRequest | api.TxnRequest, serializable: boolean, context: CallContext): Promise<void> | undefined {
    if ("revision" in request && request.revision > 0) return undefined;
    if (!serializable) return this.gone(request, context);
    const limitMs = this.#limitMs();
    return limitMs === undefined || this.#core.leader === NO_MEMBER ? undefined : this.#waitWhileLed(request, limitMs, context);
  }

  /** Keys with a deadline up to this time must be gone. Undefined if there can be none. */
  #limitMs(): number | undefined {
    const { state, clock } = this.#core;
    if (state.lessor.deadlineCount === 0) return undefined;
    const limitMs = this.#core.realWallMs() - LATE_MS;
    if (!state.lessor.mayHaveOverdue(limitMs) || clock.monotonicMs() < this.#trustsLeaderUntilMs) return undefined;
    // A corrupt cluster revokes nothing, and its operator still needs to read it.
    return state.alarms.has(api.AlarmType.CORRUPT) ? undefined : limitMs;
  }

  async #waitWhileLed(request: KeyRequest, limitMs: number, context: CallContext): Promise<void> {
    const bound = new LeaderBound(signalOf(context), this.#core.tenure);
    try {
      await this.#waitUntilGone(request, limitMs, bound);
    } catch (error) {
      if (!EtcdError.is(error)) throw error;
    } finally {
      bound.done();
    }
  }

  async #waitUntilGone(request: KeyRequest, limitMs: number, signal: AnySignal | undefined): Promise<void> {
    const core = this.#core;
    const running = new Set<LeaseId>();
    const find = async (): Promise<LeaseId[]> => {
      const found = core.state.lessor.overdueIn(spansOf(request), limitMs, running.size + LEASES_PER_ROUND);
      return (await inSlices(found, core.state.slicer())).filter((id) => !running.has(id));
    };
    let overdue = await find();
    if (overdue.length === 0) return;
    const deadline = new CallDeadline(core.clock, core.requestTimeoutMs, signal);
    try {
      for (const { signal } = deadline; overdue.length > 0; overdue = await find()) {
        // The leader revokes an expired lease before it responds.
        const responses = await Promise.all(overdue.map((id) => onLeader(core, LEASE_TIME_TO_LIVE, { id, keys: false }, { signal })));
        const alive = overdue.filter((_, at) => (responses[at]?.ttl ?? 0) > 0);
        if (responses.some(({ ttl }) => ttl === 0)) await pause(core.clock, core.config.heartbeatMs, signal);
        signal.throwIfAborted();
        await core.linearizable(signal);
        for (const id of alive) running.add(id);
        if (2 * alive.length <= overdue.length) continue;
        this.#trustsLeaderUntilMs = core.clock.monotonicMs() + core.config.electionMs;
        return;
      }
    } finally {
      deadline.done();
    }
  }
}

function* spansOf(request: KeyRequest | api.Compare): Generator<KeySpan, void, undefined> {
  if ("key" in request) {
    yield {
      from: keyStringOf(request.key),
      to: "rangeEnd" in request && request.rangeEnd.length > 0 ? endOf(request.rangeEnd) : undefined,
    };
    return;
  }
  for (const compare of request.compare) yield* spansOf(compare);
  for (const op of [...request.success, ...request.failure]) {
    const inner = op.requestRange ?? op.requestPut ?? op.requestDeleteRange ?? op.requestTxn;
    if (inner !== undefined) yield* spansOf(inner);
  }
}
