/**
 * Over a network, a write can overtake the creation of a watch that starts now, which then misses it.
 * So the writes that may change the watch's keys wait until it has started. If that takes too long, a
 * write reads the current revision instead, and the watch starts from there.
 */
import * as api from "../../api/index.ts";
import { settlesWithin } from "../../base/async/waiting.ts";
import { compareBytes } from "../../base/bytes/bytes.ts";
import type { CallOptions, Deadline } from "../deadline.ts";
import { headerOf } from "../kv/results.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import type { KeyRange } from "../values/coding.ts";
import type { RawWatch } from "./raw-watch.ts";

type Write = Partial<api.PutRequest & api.DeleteRangeRequest & api.TxnRequest>;

/** Resolves when a write may be sent. It takes the write's deadline and options. */
export type Hold = (deadline: Deadline, options: CallOptions | undefined) => Promise<void>;

export class StartingWatches {
  readonly #caller: Caller;
  /** The watches that have no position yet. */
  readonly #starting = new Map<RawWatch, { readonly range: KeyRange; readonly waited: Promise<unknown> }>();

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /** Writes wait for the watch during the next `ms`. */
  add(watch: RawWatch, range: KeyRange, ms: number): void {
    const remove = (): boolean => this.#starting.delete(watch);
    this.#starting.set(watch, { range, waited: settlesWithin(this.#caller.clock, ms, watch.ready.then(remove, remove)) });
  }

  /** Undefined if the write need not wait. */
  before(method: object, request: object): Hold | undefined {
    if (this.#starting.size === 0) return undefined;
    const affected = [...this.#starting].filter(([, { range }]) => method === api.LeaseService.leaseRevoke || mayChange(request, range));
    if (affected.length === 0) return undefined;
    return async (deadline, options) => {
      await deadline.race(Promise.all(affected.map(([, { waited }]) => waited)));
      const call = { ...options, timeoutMs: deadline.leftMs === undefined ? 0 : Math.max(1, deadline.leftMs) };
      await Promise.all(affected.map(([watch, { range }]) => this.#starting.has(watch) && this.#position(watch, range, call)));
    };
  }

  async #position(watch: RawWatch, { key }: KeyRange, options: CallOptions): Promise<void> {
    try {
      const response = await this.#caller.unary(api.KvService.range, api.RangeRequest.create({ key, countOnly: true }), options, "read");
      watch.startAfter(headerOf(response).revision);
    } catch (error) {
      // The member will reject the watch too.
      if (!api.isRpcError(error, "permission-denied") && !api.isRpcError(error, "key-not-provided")) throw error;
    }
    this.#starting.delete(watch);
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
