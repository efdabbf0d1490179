/** Combines concurrent calls into one request. */
import { soon } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import { nextIteration } from "../clock.ts";
import { isOutage } from "./outages.ts";

/** Errors that reject a request as a whole, before anything is applied. Smaller ones may pass. */
const REASONS_TO_SPLIT: ReadonlySet<string> = new Set([
  "too-many-ops",
  "duplicate-key",
  "request-too-large",
  "message-too-large",
  "invalid-use",
]);

export interface BatcherOptions<Item, Result> {
  /** Returns one result for each item. */
  readonly send: (items: readonly Item[]) => Promise<readonly Result[]>;
  /** The fraction of a batch that an item fills. A batch has at least one item. */
  readonly share: (item: Item) => number;
  readonly onIdle?: () => void;
  /**
   * With a clock, calls that waited for a batch also wait for that batch's callers to call again.
   * Otherwise the callers form two groups that alternate, and each waits twice as long.
   */
  readonly clock?: Clock;
  /** If it returns a promise, more calls are about to arrive, and the next batch waits for it. */
  readonly gather?: () => Promise<void> | undefined;
}

interface Call<Item, Result> {
  readonly item: Item;
  resolve(result: Result): void;
  reject(error: unknown): void;
}

/**
 * Sends one batch at a time, in call order. Calls that arrive meanwhile form the next batch. If a
 * batch fails because of an outage, the waiting calls fail too, so they cannot pile up.
 */
export class Batcher<Item, Result> {
  readonly #options: BatcherOptions<Item, Result>;
  #waiting: Call<Item, Result>[] = [];
  #busy = false;

  constructor(options: BatcherOptions<Item, Result>) {
    this.#options = options;
  }

  submit(item: Item): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ item, resolve, reject });
      if (this.#busy) return;
      this.#busy = true;
      soon(() => void this.#drain());
    });
  }

  async #drain(): Promise<void> {
    const { clock, gather } = this.#options;
    while (this.#waiting.length > 0) {
      const gathering = gather?.();
      if (gathering !== undefined) await gathering;
      const batch = this.#nextBatch();
      const isBacklog = this.#waiting.length > 0;
      await this.#send(batch);
      if (clock !== undefined && !isBacklog && this.#waiting.length > 0) await nextIteration(clock);
    }
    this.#busy = false;
    this.#options.onIdle?.();
  }

  #nextBatch(): Call<Item, Result>[] {
    let count = 0;
    let filled = 0;
    for (const { item } of this.#waiting) {
      filled += this.#options.share(item);
      if (filled > 1 && count > 0) break;
      count += 1;
    }
    return this.#waiting.splice(0, count);
  }

  async #send(calls: Call<Item, Result>[]): Promise<void> {
    try {
      const results = await this.#options.send(calls.map(({ item }) => item));
      for (const [index, call] of calls.entries()) call.resolve(results[index] as Result);
    } catch (error) {
      if (calls.length > 1 && EtcdError.is(error) && REASONS_TO_SPLIT.has(error.reason)) {
        await this.#send(calls.splice(0, calls.length >> 1));
        await this.#send(calls);
        return;
      }
      for (const call of isOutage(error) ? calls.concat(this.#waiting.splice(0)) : calls) call.reject(error);
    }
  }
}
