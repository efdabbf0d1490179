/** Distributed counters and sequences. */

import type { EtcdClient } from "../client.ts";
import type { CallOptions } from "../deadline.ts";
import { BadAnswerError, InvalidUseError } from "../errors.ts";
import { describeNumber } from "../ids.ts";
import { OptionNames } from "../option-names.ts";
import { compare, op } from "../txn.ts";
import { CONFLICT, untilNoConflict } from "./contention.ts";
import { KeyedMutex } from "./keyed-mutex.ts";

type TextClient = EtcdClient<string, string>;

function read(value: string | undefined, key: string): number {
  const number = value === undefined ? 0 : Number(value);
  if (!Number.isSafeInteger(number)) throw new BadAnswerError(`the value of ${key} is not a whole number`);
  return number;
}

interface Stored {
  readonly value: number;
  readonly revision: number;
}

const ABSENT: Stored = { value: 0, revision: 0 };

/** @param guess saves a request if it is the key's current state */
function addTo(client: TextClient, key: string, change: number, options: CallOptions | undefined, guess: Stored = ABSENT): Promise<Stored> {
  return untilNoConflict<Stored, Stored>(client, key, options, async (call) => {
    const known = call.shared.seen ?? guess;
    const value = known.value + change;
    if (!Number.isSafeInteger(value)) throw new InvalidUseError(`${key} would exceed the safe integer range`);
    const result = await client
      .txn()
      .if(compare.modRevision(key, "=", known.revision))
      .do(op.put(key, String(value)))
      .else(op.get(key))
      .commit(call.options());
    if (result.succeeded) {
      call.shared.seen = { value, revision: result.revision };
      return call.shared.seen;
    }
    const kv = result.results[0];
    call.shared.seen = { value: read(kv?.value, key), revision: kv?.modRevision ?? 0 };
    return CONFLICT;
  });
}

/** An integer stored in decimal under one key. It is 0 while the key does not exist. */
export class Counter {
  readonly key: string;
  readonly #client: TextClient;

  constructor(client: Pick<EtcdClient, "text">, key: string) {
    this.#client = client.text();
    this.key = key;
  }

  async value(options?: CallOptions): Promise<number> {
    return read((await this.#client.get(this.key, options))?.value, this.key);
  }

  /**
   * Adds `change` and returns the new value. A rejected call may still have been applied: see
   * `mayHaveHappened`.
   */
  async add(change: number, options?: CallOptions): Promise<number> {
    if (!Number.isSafeInteger(change)) throw new InvalidUseError(`a counter's change must be an integer, not ${describeNumber(change)}`);
    return (await addTo(this.#client, this.key, change, options)).value;
  }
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
  readonly #client: TextClient;
  readonly #block: number;
  readonly #localLocks = new KeyedMutex();
  /** Callers waiting for a number. Those that arrive during a write share the next one. */
  #waiters: { readonly resolve: (number: number) => void; readonly reject: (error: unknown) => void }[] = [];
  #free: { next: number; readonly last: number } = { next: 1, last: 0 };
  #known: Stored | undefined;

  constructor(client: Pick<EtcdClient, "text">, key: string, options: SequenceOptions = {}) {
    new OptionNames<SequenceOptions>({ block: true }).warn("Sequence", options);
    const { block = 1 } = options;
    if (!Number.isSafeInteger(block) || block < 1)
      throw new InvalidUseError(`block must be a positive integer, not ${describeNumber(block)}`);
    this.#client = client.text();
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
    const { value, revision } = await addTo(this.#client, this.key, count, { retry: "always" }, this.#known);
    this.#known = { value, revision };
    this.#free = { next: value - count + 1, last: value };
  }
}
