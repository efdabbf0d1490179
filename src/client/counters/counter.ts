/** Distributed counters and sequences. */

import { utf8Bytes } from "../../base/bytes/bytes.ts";
import type { EtcdClient } from "../client.ts";
import type { Stored } from "../concurrency/fair-swap.ts";
import { KeyedMutex } from "../concurrency/keyed-mutex.ts";
import type { RecordClient } from "../concurrency/records.ts";
import type { CallOptions } from "../deadline.ts";
import { InvalidUseError } from "../errors.ts";
import { describeNumber } from "../ids.ts";
import { CALL_OPTIONS, OptionNames } from "../option-names.ts";
import { type AnyTransaction, StmScope } from "../stm/stm-scope.ts";
import { bytes } from "../values/codec.ts";
import { addTo, integerIn } from "./additions.ts";

/** An integer stored in decimal under one key. It is 0 while the key does not exist. */
export class Counter {
  readonly key: string;
  readonly #client: RecordClient;

  constructor(client: Pick<EtcdClient, "text">, key: string) {
    this.#client = client.text().withValues(bytes);
    this.key = key;
  }

  async value(options?: CallOptions): Promise<number> {
    return integerIn(await this.#client.get(this.key, options), this.key);
  }

  /**
   * Adds `change` and returns the new value. A rejected call may still have been applied: see
   * `mayHaveHappened`.
   */
  async add(change: number, options?: CallOptions): Promise<number> {
    CALL_OPTIONS.check("add", options);
    return (await addTo(this.#client, this.key, checkedChange(change), options)).sum;
  }

  /** Adds `change` inside an `stm` function, and returns the value that its commit stores. */
  addIn(transaction: AnyTransaction, change: number): Promise<number> {
    const scope = new StmScope(transaction, this.#client);
    return scope.inOrder(async () => {
      const { stored } = await scope.read(this.key);
      const sum = integerIn(stored && { value: stored }, this.key) + checkedChange(change);
      if (!Number.isSafeInteger(sum)) throw new InvalidUseError(`${this.key} would exceed the safe integer range`);
      // Other clients would take a write of the same value for a request to pause.
      if (change !== 0) scope.put(this.key, utf8Bytes(String(sum)));
      return sum;
    });
  }
}

function checkedChange(change: number): number {
  if (!Number.isSafeInteger(change)) throw new InvalidUseError(`a counter's change must be an integer, not ${describeNumber(change)}`);
  return change;
}

export interface SequenceOptions {
  /**
   * How many numbers to reserve per write and hand out locally. Unused numbers are lost when the
   * process exits. Default 1.
   */
  readonly block?: number | undefined;
}

/**
 * Generates numbers that are unique across all clients: 1, 2, 3 and so on. They are not ordered
 * between clients, and failures leave gaps. Concurrent callers of one object share a write.
 */
export class Sequence {
  readonly key: string;
  readonly #client: RecordClient;
  readonly #block: number;
  readonly #localLocks = new KeyedMutex();
  /** Callers waiting for a number. Those that arrive during a write share the next one. */
  #waiters: { readonly resolve: (number: number) => void; readonly reject: (error: unknown) => void }[] = [];
  #free: { next: number; readonly last: number } = { next: 1, last: 0 };
  #known: Stored | undefined;

  constructor(client: Pick<EtcdClient, "text">, key: string, options: SequenceOptions = {}) {
    new OptionNames<SequenceOptions>({ block: true }).check("Sequence", options);
    const { block = 1 } = options;
    if (!Number.isSafeInteger(block) || block < 1)
      throw new InvalidUseError(`block must be a positive integer, not ${describeNumber(block)}`);
    this.#client = client.text().withValues(bytes);
    this.key = key;
    this.#block = block;
  }

  /** Returns a number that no other caller gets. */
  next(): Promise<number> {
    if (this.#waiters.length === 0 && this.#free.next <= this.#free.last) return Promise.resolve(this.#take());
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject });
      if (this.#waiters.length === 1) void this.#serve();
    });
  }

  #take(): number {
    const number = this.#free.next;
    this.#free.next += 1;
    return number;
  }

  /** Runs one batch at a time. Each batch serves all callers that have queued up. */
  async #serve(): Promise<void> {
    const leave = await this.#localLocks.take("", undefined);
    const waiters = this.#waiters;
    this.#waiters = [];
    let served = 0;
    try {
      for (const one of waiters) {
        if (this.#free.next > this.#free.last) await this.#fetch(Math.max(waiters.length - served, this.#block));
        one.resolve(this.#take());
        served += 1;
      }
    } catch (error) {
      this.#known = undefined;
      for (const one of waiters.slice(served)) one.reject(error);
    } finally {
      leave();
    }
  }

  /**
   * Reserves `count` numbers. Retrying is safe: if a response is lost, its numbers are never used
   * and only leave a gap.
   */
  async #fetch(count: number): Promise<void> {
    const { sum, stored } = await addTo(this.#client, this.key, count, { retry: "always" }, this.#known);
    this.#known = stored;
    this.#free = { next: sum - count + 1, last: sum };
  }
}
