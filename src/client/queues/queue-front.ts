/**
 * Reads the first items of a queue. A sort by revision examines the whole range, so the reads of a
 * long FIFO queue are limited to a window: the keys between which its oldest items are stored.
 *
 * Invariant: an item outside the window comes after all items inside it. That stays true, because
 * every later write has a greater revision.
 */
import { compareBytes, concatBytes } from "../../base/bytes/bytes.ts";
import type { EtcdClient } from "../client.ts";
import type { CallOptions } from "../deadline.ts";
import type { RangeResult } from "../kv/results.ts";

/** The number of items read at a time, since other consumers may take the first ones. */
const LOOK_AHEAD = 8;
/** A smaller window makes each read cheaper, and the sort of the whole queue more frequent. */
const WINDOW_ITEMS = 256;

export type ItemOrder = "key" | "modRevision";

interface Window {
  readonly from: Uint8Array;
  readonly end: Uint8Array;
  readonly maxModRevision: number;
}

export class QueueFront<V> {
  readonly #client: EtcdClient<V, string>;
  readonly #prefix: string;
  readonly #order: ItemOrder;
  #isLong = false;
  #window: Window | undefined;

  constructor(client: EtcdClient<V, string>, prefix: string, order: ItemOrder) {
    this.#client = client;
    this.#prefix = prefix;
    this.#order = order;
  }

  /** It has no items only if the queue is empty at its revision. */
  async read(options: CallOptions | undefined): Promise<Pick<RangeResult<V, string>, "kvs" | "revision">> {
    const front = { ...options, sort: { by: this.#order }, limit: LOOK_AHEAD };
    for (let windows = 0; windows < 2 && this.#isLong; windows += 1) {
      const window = this.#window ?? (await this.#nextWindow(options));
      if (window === undefined) break;
      const result = await this.#client.range(window.from, { ...front, end: window.end, maxModRevision: window.maxModRevision });
      this.#window = result.kvs.length > 0 ? window : undefined;
      if (result.kvs.length > 0) return result;
    }
    const result = await this.#client.range(this.#prefix, { ...front, prefix: true });
    this.#isLong = this.#order === "modRevision" && result.count > 2 * WINDOW_ITEMS;
    return result;
  }

  /** Undefined if the queue has become short. */
  async #nextWindow(options: CallOptions | undefined): Promise<Window | undefined> {
    const oldest = { ...options, prefix: true, sort: { by: this.#order }, limit: WINDOW_ITEMS };
    const { keys, count } = await this.#client.raw().keys(this.#prefix, oldest);
    if (count <= 2 * WINDOW_ITEMS) return undefined;
    const sorted = keys.map(({ key }) => key).sort(compareBytes);
    const [from, last] = [sorted[0] as Uint8Array, sorted.at(-1) as Uint8Array];
    return { from, end: concatBytes([last, new Uint8Array(1)]), maxModRevision: keys.at(-1)?.modRevision ?? 0 };
  }
}
