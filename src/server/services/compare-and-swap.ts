/**
 * Executes compare-and-swap (CAS) transactions, which write a key if it is unchanged since the
 * client read it. Under contention, the clients of one key are queued (`cas-contention.ts`).
 *
 * A failed CAS only reads. It may therefore be served from the state at any moment between its
 * request and its response, and needs no log entry.
 */
import * as api from "../../api/index.ts";
import { type AnySignal, signalOf } from "../../base/async/abort-listeners.ts";
import { equalBytes, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { Reservation } from "../consensus/raft-request.ts";
import { ContentionTracker, type KeyQueue } from "./cas-contention.ts";

/** The maximum time in the queue. */
const WAIT_MS = 1000;
/** The share of the caller's remaining time that may be spent in the queue. */
const WAIT_SHARE = 0.5;

export interface CompareAndSwapOptions {
  readonly clock: Clock;
  /** Resolves when a local read is linearizable. Undefined if it already is. */
  linearizable(signal: AnySignal | undefined): Promise<void> | undefined;
  /** Executes the transaction through the Raft log. */
  replicate(request: api.TxnRequest, context: CallContext, reservation?: Reservation): Promise<api.TxnResponse>;
  /** Whether the comparisons hold in the local state. Undefined if that takes long. */
  holdsNow(request: api.TxnRequest): boolean | undefined;
  /** The response if the comparisons fail in the local state, otherwise undefined. */
  failure(request: api.TxnRequest, context: CallContext): Promise<api.TxnResponse | undefined>;
}

export class CompareAndSwap {
  readonly #options: CompareAndSwapOptions;
  readonly #contention: ContentionTracker;

  constructor(options: CompareAndSwapOptions) {
    this.#options = options;
    this.#contention = new ContentionTracker(options.clock);
  }

  /** `key` is what {@link swappedKey} gave for the request. */
  async run(key: Uint8Array, request: api.TxnRequest, context: CallContext, reservation?: Reservation): Promise<api.TxnResponse> {
    const { holdsNow, linearizable, replicate } = this.#options;
    let name: KeyString | undefined;
    if (this.#contention.any) {
      name = keyStringOf(key);
      const queue = this.#contention.at(name);
      if (queue !== undefined && !(holdsNow(request) === true && queue.tryTake())) {
        // From here on the local state has everything that was acknowledged before the call.
        await linearizable(signalOf(context));
        return this.#waitInQueue(queue, request, context, reservation);
      }
      if (queue !== undefined) return this.#write(queue, request, context, reservation);
    }
    const response = await replicate(request, context, reservation);
    if (response.succeeded) return response;
    const queue = this.#contention.recordFailure(name ?? keyStringOf(key));
    // The transaction's own entry has been applied here, so a local read is linearizable.
    return queue === undefined ? response : this.#waitInQueue(queue, request, context, reservation);
  }

  /** Replicates the transaction. The caller holds the key's write slot. */
  async #write(queue: KeyQueue, request: api.TxnRequest, context: CallContext, reservation?: Reservation): Promise<api.TxnResponse> {
    let response: api.TxnResponse;
    try {
      response = await this.#options.replicate(request, context, reservation);
    } finally {
      queue.release();
    }
    if (response.succeeded) return response;
    queue.recordFailure();
    return this.#waitInQueue(queue, request, context, reservation);
  }

  async #waitInQueue(queue: KeyQueue, request: api.TxnRequest, context: CallContext, reservation?: Reservation): Promise<api.TxnResponse> {
    const { clock, failure, replicate } = this.#options;
    const now = clock.monotonicMs();
    const leftMs = context.deadlineMs === undefined || context.deadlineMs === 0 ? Number.POSITIVE_INFINITY : context.deadlineMs - now;
    const hasSlot = await queue.wait(Math.min(WAIT_MS, leftMs * WAIT_SHARE), signalOf(context));
    context.onWaited?.(clock.monotonicMs() - now);
    let response: api.TxnResponse | undefined;
    let isFailureSent = false;
    try {
      response = await failure(request, context);
      isFailureSent = response !== undefined;
      response ??= await replicate(request, context, reservation);
    } finally {
      if (hasSlot) {
        if (isFailureSent) queue.awaitRetry();
        else queue.release();
      }
    }
    return response;
  }
}

/**
 * The key of a compare-and-swap, which writes that key on success and only reads on failure.
 * Undefined for any other transaction.
 */
export function swappedKey({ compare, success, failure }: api.TxnRequest): Uint8Array | undefined {
  for (const one of compare) {
    if (!isSwap(one) || !failure.every(isRange)) continue;
    for (const { requestPut, requestDeleteRange } of success) {
      const key = requestPut?.key ?? requestDeleteRange?.key;
      if (key !== undefined && equalBytes(key, one.key)) return one.key;
    }
  }
  return undefined;
}

/**
 * Excludes create-if-absent: a client that takes a lock this way must learn immediately that it is
 * held.
 */
function isSwap({ result, target, rangeEnd, modRevision, version, value }: api.Compare): boolean {
  if (result !== api.CompareResult.EQUAL || rangeEnd.length > 0) return false;
  if (target === api.CompareTarget.MOD) return (modRevision ?? 0) > 0;
  if (target === api.CompareTarget.VERSION) return (version ?? 0) > 0;
  return target === api.CompareTarget.VALUE && value !== undefined;
}

function isRange({ requestRange }: api.RequestOp): boolean {
  return requestRange !== undefined;
}
