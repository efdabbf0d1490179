/**
 * Builds the responses of the KV service within the member's time and memory.
 *
 * A scan waits for the scheduler, and then takes its bytes as it goes, which costs no measuring. If
 * the pool has no space, the scan drops what it has built, measures its response, and waits for all
 * of it. Waiting reads thus hold nothing. A write cannot start again, so it measures and waits
 * before it is proposed.
 *
 * Invariant: a read takes its revision after ReadIndex and after every wait, so it stays
 * linearizable. An anonymous read fails if authentication was enabled during a wait.
 */
import * as api from "../../api/index.ts";
import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { endingOf } from "../../base/async/abort-listeners.ts";
import { type Hold, PAGE_SHARE, SHORT_BYTES, SMALL_BYTES, type WorkKind } from "../../base/async/byte-pool.ts";
import { inSlices, inSteps } from "../../base/async/steps.ts";
import { type AnyRead, type MemoryMeter, OBJECT_COPIES } from "../../mvcc/index.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { ServiceCore } from "./core.ts";

export type ResponsesCore = Pick<ServiceCore, "pool" | "scheduler" | "access" | "clock" | "state" | "reading">;

type Read = api.RangeRequest | api.TxnRequest;
type ResponseTo<Request extends Read> = Request extends api.TxnRequest ? api.TxnResponse : api.RangeResponse;

/** Ends the first attempt of a read. */
class PoolIsFull extends Error {}

export class LargeResponses {
  readonly #core: ResponsesCore;

  constructor(core: ResponsesCore) {
    this.#core = core;
  }

  /**
   * Serves a read from the caches. Undefined if it needs `read`. With `encoded`, both may return an
   * `EncodedRange`.
   */
  readNow<Request extends Read>(request: Request, context: CallContext, encoded: boolean): ResponseTo<Request> | undefined {
    const { flow } = context;
    if (flow === undefined || (!("compare" in request) && request.rangeEnd.length === 0)) return this.#cached(request, context, encoded);
    const { scheduler, state } = this.#core;
    if (!scheduler.mayReadNow(() => state.store.scannedKeys(request))) return undefined;
    const mark = scheduler.mark();
    const response = this.#cached(request, context, encoded);
    scheduler.chargeSince(flow, mark);
    return response;
  }

  read<Request extends Read>(request: Request, context: CallContext, encoded: boolean): Promise<ResponseTo<Request>> {
    const core = this.#core;
    const { scheduler, pool } = core;
    const hadAuth = core.access.enabled;
    const signal = endingOf(context);
    const nextSlice = (): Promise<void> => scheduler.nextSlice(context);
    const attempt = (meter: MemoryMeter): Promise<ResponseTo<Request>> =>
      core.reading<api.TxnResponse | api.RangeResponse>(signal, ({ store }) => {
        if (core.access.enabled && !hadAuth) throw rpcError("auth-old-revision");
        const options = { signal, encoded, meter, nextSlice };
        return "compare" in request ? store.readOnlyTxn(request, options) : store.range(request, options);
      }) as Promise<ResponseTo<Request>>;

    const readOrMeasure = async (): Promise<ResponseTo<Request> | number> => {
      const hold = pool.open(kindOf(request), context.flow);
      try {
        return await holding(hold, context, () =>
          attempt((bytes) => {
            if (bytes > SMALL_BYTES && !hold.tryGrow(bytes)) throw new PoolIsFull();
          }),
        );
      } catch (error) {
        if (!(error instanceof PoolIsFull)) throw error;
        return core.reading(signal, ({ store }) => inSlices(store.responseMemory(request, encoded), scheduler.slicer(context)));
      }
    };

    const keys = core.state.store.scannedKeys(request);
    return scheduler.scan(context, keys, readOrMeasure).then(async (first) => {
      if (typeof first !== "number") return first;
      const hold = await this.#take(request, first, context);
      return holding(hold, context, async () => {
        await nextSlice();
        let usedBytes = 0;
        // The data may have changed during the wait.
        const response = await attempt((bytes) => {
          usedBytes = Math.max(usedBytes, bytes);
          if (bytes > hold.bytes) hold.resize(bytes);
        });
        hold.resize(usedBytes);
        return response;
      });
    });
  }

  /** Calls `propose` once the pool has space for the key-values that the write may return. */
  async write<Response>(request: AnyRead, context: CallContext, propose: () => Promise<Response>): Promise<Response> {
    const core = this.#core;
    // Without a pause, a small write keeps its place among the caller's other writes.
    const measured = inSteps(core.state.store.responseMemory(request, false), () => core.scheduler.pause(context));
    const bytes = typeof measured === "number" ? measured : await measured;
    if (bytes <= SMALL_BYTES) return propose();
    return holding(
      core.pool.tryTake(kindOf(request), bytes, context.flow) ?? (await this.#take(request, bytes, context)),
      context,
      propose,
    );
  }

  #cached<Request extends Read>(request: Request, context: CallContext, encoded: boolean): ResponseTo<Request> | undefined {
    const { store } = this.#core.state;
    const response = ("compare" in request ? store.readOnlyTxnNow(request) : store.rangeNow(request, encoded)) as
      | ResponseTo<Request>
      | undefined;
    // A caller in this thread shares the caches' memory.
    if (response === undefined || context.carry === undefined) return response;
    const bytes = memoryOf(response);
    if (bytes <= SMALL_BYTES) return response;
    const hold = this.#core.pool.tryTake(this.#kindBySize(request, bytes), bytes, context.flow);
    if (hold !== undefined) {
      context.carry(hold);
      return response;
    }
    if (response instanceof api.EncodedRange) response.release();
    return undefined;
  }

  async #take(request: AnyRead, bytes: number, context: CallContext): Promise<Hold> {
    const { pool, clock } = this.#core;
    const startMs = clock.monotonicMs();
    const hold = await pool.take(this.#kindBySize(request, bytes), bytes, endingOf(context), abortError, context.flow);
    context.onWaited?.(clock.monotonicMs() - startMs);
    return hold;
  }

  #kindBySize(request: AnyRead, bytes: number): WorkKind {
    if (bytes <= SHORT_BYTES || kindOf(request) === "value") return "value";
    return bytes <= this.#core.pool.capacityBytes * PAGE_SHARE ? "page" : "list";
  }
}

function kindOf(request: AnyRead): WorkKind {
  if (!("compare" in request)) return request.rangeEnd.length === 0 ? "value" : "list";
  return [...request.success, ...request.failure].every((op) => op.requestRange?.rangeEnd.length === 0) ? "value" : "list";
}

/**
 * The scope of a response's hold. The transport takes it over if `build` succeeds, and in every
 * other case it is released. Without a transport, the response is the caller's memory.
 */
async function holding<Response>(hold: Hold, context: CallContext, build: () => Promise<Response>): Promise<Response> {
  let isCarried = false;
  try {
    const response = await build();
    isCarried = hold.bytes > 0 && context.carry !== undefined;
    if (isCarried) context.carry?.(hold);
    return response;
  } finally {
    if (!isCarried) hold.release();
  }
}

function memoryOf(response: api.RangeResponse | api.TxnResponse): number {
  if (response instanceof api.EncodedRange) return response.pairBytes;
  let bytes = 0;
  if ("responses" in response) {
    for (const { responseRange } of response.responses) if (responseRange !== undefined) bytes += memoryOf(responseRange);
    return bytes;
  }
  // Reading the key or the value of an encoded key-value would decode it.
  for (const kv of response.kvs) bytes += kv.wire?.length ?? kv.key.length + kv.value.length;
  return bytes * OBJECT_COPIES;
}
