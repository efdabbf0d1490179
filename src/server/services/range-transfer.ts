/**
 * Reads a large range response piece by piece, as fast as its client takes it.
 *
 * The response's revision is pinned meanwhile. If a compaction waits for it, the transfer reads the
 * rest into the memory pool and unpins. A rest that is too large for that stays in the store for as
 * long as the client keeps reading, within a limit.
 *
 * Invariants:
 * 1. A slow client holds one piece of memory, until a compaction passes its revision.
 * 2. A compaction waits for a transfer for about `HOLD_UP_SECONDS_MAX` at most.
 * 3. `next` returns undefined only after all pieces. A transfer that ends earlier rejects.
 */
import { abortError, type RangeRest, rpcError } from "../../api/index.ts";
import { type Carried, type Hold, WAIT_MS_MAX } from "../../base/async/byte-pool.ts";
import { LightAbort } from "../../base/async/light-abort.ts";
import { Serializer } from "../../base/async/serializer.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import type { Timer } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { ScheduledCall } from "../../base/scheduler/scheduler.ts";
import { costOf, type MvccStore, type RangeCursor } from "../../mvcc/index.ts";
import type { ServiceCore } from "./core.ts";

/** As long as a call waits for the memory pool. */
const HOLD_UP_SECONDS_MAX = WAIT_MS_MAX / 1000;
/** A rest that is too large for the pool is given up earlier if its client stops reading. */
const STALL_SECONDS_MAX = 5;

/** Shared, because nearly every transfer ends with it unseen, and a stack trace is costly. */
const RELEASED = rpcError("canceled");

export type TransferCore = Pick<ServiceCore, "pool" | "scheduler" | "clock" | "state" | "reading" | "config" | "isStopped">;

export class RangeTransfer implements RangeRest, Carried {
  readonly bytes: number;
  readonly #core: TransferCore;
  readonly #store: MvccStore;
  readonly #cursor: RangeCursor;
  readonly #call: ScheduledCall;
  /** Ends the transfer's waits and reads. Its reason is the error of the next piece. */
  readonly #end = new LightAbort();
  /** Reads of the cursor must not overlap. */
  readonly #reads = new Serializer();
  #hold: Hold;
  #evict: (() => void) | undefined;
  #isReading = false;
  /** The rest, once it has been read into memory. Its last piece comes first. */
  #saved: Uint8Array[] | undefined;
  #isSaving = false;
  #timer: Timer;
  #heldUpSeconds = 0;
  #stalledSeconds = 0;

  /** Takes over `cursor`, which reads `store`, and `hold`, which covers a piece. */
  constructor(core: TransferCore, store: MvccStore, cursor: RangeCursor, hold: Hold, call: ScheduledCall) {
    this.bytes = cursor.bytes;
    this.#core = core;
    this.#store = store;
    this.#cursor = cursor;
    this.#hold = hold;
    this.#call = call;
    this.#timer = core.clock.timer(1000, this.#onSecond);
  }

  async next(): Promise<Uint8Array | undefined> {
    const cursor = this.#cursor;
    this.#setReading(true);
    try {
      const piece = await this.#reads.run(async () => {
        if (this.#end.aborted || this.#saved !== undefined) return this.#saved?.pop();
        const read = (): Promise<Uint8Array | undefined> => cursor.read(this.#slicer());
        return cursor.unreadBytes === 0 ? read() : this.#scheduled(read);
      });
      if (this.#end.aborted) throw this.#end.reason;
      return piece;
    } finally {
      this.#setReading(false);
    }
  }

  awaitClient(evict: (() => void) | undefined): void {
    this.#evict = evict;
    this.#setReading(this.#isReading);
  }

  progressed(): void {
    this.#stalledSeconds = 0;
    this.#hold.progressed();
  }

  release(): void {
    this.#fail(RELEASED);
    this.#hold.release();
  }

  /** The client is not stalled while it waits for the member. */
  #setReading(isReading: boolean): void {
    this.#isReading = isReading;
    this.#stalledSeconds = 0;
    this.#hold.awaitClient(isReading ? undefined : this.#evict);
  }

  #slicer(): Slicer {
    return this.#core.scheduler.slicer(this.#call, this.#end);
  }

  #scheduled<Result>(read: () => Promise<Result>): Promise<Result> {
    const core = this.#core;
    return core.scheduler.resume(this.#call, costOf(this.#cursor.length, this.bytes), () =>
      core.reading(this.#end, ({ store }) => (store === this.#store ? read() : Promise.reject(storeReplaced()))),
    );
  }

  /** Idempotent. The cursor is closed after a running read, which may still need its rows. */
  #fail(error: unknown): void {
    if (this.#end.aborted) return;
    this.#timer.cancel();
    this.#saved = undefined;
    this.#end.abort(error);
    void this.#reads.idle().then(() => this.#cursor.close());
  }

  readonly #onSecond = (): void => {
    const { clock, config, state, isStopped } = this.#core;
    const cursor = this.#cursor;
    if (cursor.unreadBytes === 0) return;
    if (isStopped || state.store !== this.#store) {
      // A stalled call would keep the former store's index in memory.
      this.#fail(storeReplaced());
      this.#evict?.();
      return;
    }
    this.#timer = clock.timer(1000, this.#onSecond);
    if (!this.#isReading) this.#stalledSeconds += 1;
    if (!cursor.holdsUp) return;
    this.#heldUpSeconds += 1;
    const fits = cursor.unreadBytes <= (config.limits?.responseBytesMax ?? Number.POSITIVE_INFINITY);
    if (this.#heldUpSeconds > HOLD_UP_SECONDS_MAX || (!fits && this.#stalledSeconds >= STALL_SECONDS_MAX))
      this.#fail(rpcError("compacted"));
    else if (fits && !this.#isSaving) this.#save().catch((error: unknown) => this.#fail(error));
  };

  /** The client continues to get pieces while this waits for the pool. */
  async #save(): Promise<void> {
    this.#isSaving = true;
    const cursor = this.#cursor;
    const pieceBytes = this.#hold.bytes;
    const { pool } = this.#core;
    const hold = await pool.take(
      pool.listKind(cursor.unreadBytes),
      pieceBytes + cursor.unreadBytes,
      this.#end,
      abortError,
      this.#call.flow,
    );
    if (this.#end.aborted) return hold.release();
    this.#hold.release();
    this.#hold = hold;
    this.#setReading(this.#isReading);
    await this.#reads.run(async () => {
      hold.resize(pieceBytes + cursor.unreadBytes);
      const pieces = await this.#scheduled(() => cursor.readRest(this.#slicer()));
      if (!this.#end.aborted) this.#saved = pieces.reverse();
    });
  }
}

function storeReplaced(): EtcdError {
  return new EtcdError("store-replaced", GrpcCode.Unavailable, "the member closed its store during the response; send the request again");
}
