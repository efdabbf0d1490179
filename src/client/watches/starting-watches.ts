/**
 * Over a network, a write can overtake the creation of a watch that starts now, which then misses it.
 * So the writes that may change the watch's keys wait until it has started.
 */
import * as api from "../../api/index.ts";
import { settlesWithin } from "../../base/async/waiting.ts";
import { compareBytes } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { KeyRange } from "../values/coding.ts";

type Write = Partial<api.PutRequest & api.DeleteRangeRequest & api.TxnRequest>;

export class StartingWatches {
  readonly #clock: Clock;
  readonly #starting = new Map<KeyRange, Promise<unknown>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A watch that has not started after `ms` no longer delays writes. */
  add(range: KeyRange, started: Promise<unknown>, ms: number): void {
    const over = settlesWithin(this.#clock, ms, started).then(() => this.#starting.delete(range));
    this.#starting.set(range, over);
  }

  /** Undefined if the write need not wait. */
  before(method: object, request: object): Promise<unknown> | undefined {
    if (this.#starting.size === 0) return undefined;
    const affected = [...this.#starting].filter(([range]) => method === api.LeaseService.leaseRevoke || mayChange(request, range));
    return affected.length === 0 ? undefined : Promise.all(affected.map(([, over]) => over));
  }
}

function mayChange({ key, rangeEnd, success = [], failure = [] }: Write, range: KeyRange): boolean {
  if (key !== undefined) return contains(range, key) || contains({ key, rangeEnd: rangeEnd ?? new Uint8Array(0) }, range.key);
  return [...success, ...failure].some((one) => mayChange(one.requestPut ?? one.requestDeleteRange ?? one.requestTxn ?? {}, range));
}

function contains({ key: start, rangeEnd }: KeyRange, key: Uint8Array): boolean {
  const order = compareBytes(key, start);
  if (rangeEnd.length === 0) return order === 0;
  return order >= 0 && ((rangeEnd.length === 1 && rangeEnd[0] === 0) || compareBytes(key, rangeEnd) < 0);
}
