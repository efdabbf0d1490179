/**
 * Counts the memory of one stream's unread responses. Every byte that a stream queues is added and
 * removed here, and every decision about space is taken from here.
 *
 * A stream never waits for the member's pool. It stops queueing, and later reads from the store.
 */
import { type Hold, type PoolAccount, SMALL_BYTES } from "../base/async/byte-pool.contract.ts";

/** Queues grow until this much of the pool is used, and leave the rest to other work. */
const POOL_SHARE = 0.5;
/** They get this much even while slow clients hold the pool with their lists. */
const POOL_SHARE_MIN = 0.125;

export class QueueBudget {
  readonly #bytesMax: number;
  readonly #pool: PoolAccount | undefined;
  #bytes = 0;
  #hold: Hold | undefined;

  constructor(bytesMax: number, pool: PoolAccount | undefined) {
    this.#bytesMax = bytesMax;
    this.#pool = pool;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Negative after a response that had to be queued regardless of its size. */
  get freeBytes(): number {
    return this.#limitBytes - this.#bytes;
  }

  /**
   * True when stalled watchers may resume. Resuming at the first free byte would cost a store read
   * per response.
   */
  get isDrained(): boolean {
    return this.#bytes * 2 <= this.#limitBytes;
  }

  /** True if the queue counts in the pool. */
  get isPooled(): boolean {
    return this.#hold !== undefined && this.#hold.bytes > 0;
  }

  /** True if only the pool prevents queueing so many more bytes. */
  lacksPool(bytes: number): boolean {
    return bytes > this.freeBytes && this.#bytes + bytes <= this.#bytesMax;
  }

  add(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes > SMALL_BYTES) this.#hold ??= this.#pool?.open("watch");
    this.#hold?.resize(this.#bytes > SMALL_BYTES ? this.#bytes : 0);
  }

  get #limitBytes(): number {
    const pool = this.#pool;
    if (pool === undefined) return this.#bytesMax;
    const free = Math.max(pool.capacityBytes * POOL_SHARE - pool.usedBytes, pool.capacityBytes * POOL_SHARE_MIN - pool.heldBytes("watch"));
    const pooled = free + (this.#hold?.bytes ?? 0);
    return Math.min(this.#bytesMax, Math.max(SMALL_BYTES, pooled));
  }
}
