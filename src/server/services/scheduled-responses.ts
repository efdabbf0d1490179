/**
 * Builds the KV responses that are large or need the disk, within the member's time and memory.
 *
 * Such a read waits for the scheduler, and then takes its bytes from the pool. If the pool has no
 * space, the read drops what it has, waits for all of its bytes, and starts again. Waiting reads thus
 * hold nothing. A write cannot start again, so it measures and waits before it is proposed.
 *
 * Invariant: a read takes its revision after ReadIndex and after every wait, so it stays
 * linearizable. An anonymous read fails if authentication was enabled during a wait.
 */
import type * as api from "../../api/index.ts";
import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { signalOf } from "../../base/async/abort-listeners.ts";
import { type Hold, SMALL_BYTES, type WorkKind } from "../../base/async/byte-pool.ts";
import { inSlices, inSteps } from "../../base/async/steps.ts";
import type { KeyString } from "../../base/bytes/bytes.ts";
import { type AnyRead, isEncodable, type MvccStore, type ReadOptions } from "../../mvcc/index.ts";
import { type CallContext, takesWire } from "../calls/services.contract.ts";
import type { ServiceCore } from "./core.ts";
import { plainRange } from "./plain-key-values.ts";
import { RangeTransfer, type TransferCore } from "./range-transfer.ts";
import { costOfRead, kindOf, poolKindOf } from "./read-costs.ts";

export type ResponsesCore = Pick<ServiceCore, "access" | "oversized"> & TransferCore;

type Read = api.RangeRequest | api.TxnRequest;

export interface EncodedRead {
  readonly response: api.EncodedRange;
  /** Where the range continues after its limit. */
  readonly nextKey: KeyString | undefined;
}

/** What the previous chunk of a RangeStream says about the next. */
export interface Forecast {
  /** The number of keys from the chunk's first to the end of the range. */
  readonly count: number;
  readonly cost: number;
}

/** What a read must wait for, because the pool had no space. */
class Need {
  readonly kind: WorkKind;
  readonly bytes: number;

  constructor(kind: WorkKind, bytes: number) {
    this.kind = kind;
    this.bytes = bytes;
  }
}

/** One try of a read. `granted` has the bytes that an earlier try needed, and it must not need more. */
type Attempt<Result> = (store: MvccStore, options: ReadOptions, granted: Hold | undefined) => Promise<Result | Need>;

/** Ends the first try of a read that takes its bytes as it goes. */
class PoolIsFull extends Error {}

export class ScheduledResponses {
  readonly #core: ResponsesCore;

  constructor(core: ResponsesCore) {
    this.#core = core;
  }

  /** The response in the cheapest form that the caller takes. */
  async range(request: api.RangeRequest, context: CallContext): Promise<api.RangeResponse> {
    return takesWire(context) && isEncodable(request) ? (await this.encoded(request, context)).response : this.objects(request, context);
  }

  async objects(request: api.RangeRequest, context: CallContext): Promise<api.RangeResponse> {
    const response = await this.#asObjects(request, context, (store, options) => store.reads.range(request, options));
    return context.form !== undefined ? response : inSlices(plainRange(response), this.#core.scheduler.slicer(context));
  }

  txn(request: api.TxnRequest, context: CallContext): Promise<api.TxnResponse> {
    return this.#asObjects(request, context, (store, options) => store.reads.readOnlyTxn(request, options));
  }

  /** For a request that `isEncodable`. */
  encoded(request: api.RangeRequest, context: CallContext, forecast?: Forecast): Promise<EncodedRead> {
    const core = this.#core;
    const isStreamed = context.form === "pieces";
    const cost = forecast?.cost ?? costOfRead(this.#core.state.store, request);
    return this.#scan(request, context, cost, async (store, options, granted): Promise<EncodedRead | Need> => {
      const cursor = await store.reads.openRange(request, { ...options, isStreamed, count: forecast?.count });
      const { nextKey } = cursor;
      const hasRest = isStreamed && cursor.bytes > cursor.pieceBytes;
      const need = hasRest ? new Need("piece", cursor.pieceBytes) : this.#wholeNeed(request, cursor.bytes > SMALL_BYTES ? cursor.bytes : 0);
      const hold = granted ?? core.pool.tryTake(need.kind, need.bytes, context.flow);
      hold?.resize(need.bytes);
      if (hold !== undefined && hasRest) {
        const transfer = new RangeTransfer(core, store, cursor, hold, context);
        context.carry?.(transfer);
        return { response: cursor.streamed(transfer), nextKey };
      }
      try {
        if (hold === undefined) return need;
        return { response: await holding(hold, context, () => cursor.readAll(core.scheduler.slicer(context))), nextKey };
      } finally {
        cursor.close();
      }
    });
  }

  /** Objects cannot be measured as cheaply as they are built, so the first try measures nothing. */
  #asObjects<Response>(
    request: Read,
    context: CallContext,
    read: (store: MvccStore, options: ReadOptions) => Promise<Response>,
  ): Promise<Response> {
    const { pool, scheduler } = this.#core;
    return this.#scan(
      request,
      context,
      costOfRead(this.#core.state.store, request),
      async (store, options, granted): Promise<Response | Need> => {
        const hold = granted ?? pool.open(kindOf(request), context.flow);
        let usedBytes = 0;
        const meter = (bytes: number): void => {
          if (bytes <= Math.max(usedBytes, SMALL_BYTES)) return;
          usedBytes = bytes;
          if (granted === undefined && !hold.tryGrow(bytes)) throw new PoolIsFull();
          // The data may have grown during the wait.
          if (bytes > hold.bytes) hold.resize(bytes);
        };
        try {
          return await holding(hold, context, async () => {
            const response = await read(store, { ...options, meter });
            hold.resize(usedBytes);
            return response;
          });
        } catch (error) {
          if (!(error instanceof PoolIsFull)) throw error;
          return this.#wholeNeed(request, await inSlices(store.estimates.memory(request), scheduler.slicer(context)));
        }
      },
    );
  }

  async #scan<Result>(request: Read, context: CallContext, cost: number, attempt: Attempt<Result>): Promise<Result> {
    const core = this.#core;
    const { scheduler } = core;
    const hadAuth = core.access.enabled;
    const signal = signalOf(context);
    const nextSlice = (): Promise<void> => scheduler.nextSlice(context);
    const run = (granted?: Hold): Promise<Result | Need> =>
      core.reading(signal, ({ store }) => {
        if (core.access.enabled && !hadAuth) throw rpcError("auth-old-revision");
        return attempt(store, { signal, nextSlice }, granted);
      });
    let granted: Hold | undefined;
    try {
      const first = await scheduler.scan(context, cost, run);
      if (!(first instanceof Need)) return first;
      granted = await this.#take(first, context);
      await nextSlice();
      return (await run(granted)) as Result;
    } catch (error) {
      granted?.release();
      core.oversized.note(error, request, context);
      throw error;
    }
  }

  /** Calls `propose` once the pool has space for the key-values that the write may return. */
  async write<Response>(request: AnyRead, context: CallContext, propose: () => Promise<Response>): Promise<Response> {
    const core = this.#core;
    // Without a pause, a small write keeps its place among the caller's other writes.
    const measured = inSteps(core.state.store.estimates.memory(request), () => core.scheduler.pause(context));
    const bytes = typeof measured === "number" ? measured : await measured;
    if (bytes <= SMALL_BYTES) return propose();
    const hold = core.pool.tryTake(kindOf(request), bytes, context.flow) ?? (await this.#take(this.#wholeNeed(request, bytes), context));
    return holding(hold, context, propose).catch((error: unknown) => {
      core.oversized.note(error, request, context);
      throw error;
    });
  }

  async #take({ kind, bytes }: Need, context: CallContext): Promise<Hold> {
    const { pool, clock } = this.#core;
    const startMs = clock.monotonicMs();
    const hold = await pool.take(kind, bytes, signalOf(context), abortError, context.flow);
    context.onWaited?.(clock.monotonicMs() - startMs);
    return hold;
  }

  /** For a response that is in memory as a whole. */
  #wholeNeed(request: AnyRead, bytes: number): Need {
    return new Need(poolKindOf(this.#core.pool, request, bytes), bytes);
  }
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
