/**
 * A short-lived cache for serializable reads. Such reads may be stale anyway, but the cache never
 * returns data older than a write made through this proxy.
 */

import * as api from "../api/index.ts";
import { compareBytes, latin1Text } from "../base/bytes/bytes.ts";
import type { Clock } from "../base/clock.ts";
import { TextMap } from "../base/collections/text-map.ts";
import type { Revision } from "../base/ids.ts";

export interface RangeCacheOptions {
  readonly clock: Clock;
  readonly entriesMax: number;
  readonly bytesMax: number;
  /** The lifetime of an entry in ms. It bounds staleness from writes that bypass the proxy. */
  readonly ageMaxMs: number;
}

interface Keys {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

interface Entry {
  readonly request: api.RangeRequest;
  readonly response: api.RangeResponse;
  readonly bytes: number;
  readonly untilMs: number;
}

/** A read that is in flight. */
export interface Reading {
  readonly request: api.RangeRequest;
  /** Its range was written during the read, so the response may predate that write. */
  outdated: boolean;
}

const OPEN_END_BYTES = 1;

export class RangeCache {
  readonly #options: RangeCacheOptions;
  /** Oldest first. */
  readonly #entries = new TextMap<string, Entry>();
  readonly #readings = new Set<Reading>();
  #bytes = 0;
  /** Responses older than this revision are not cached. */
  #minRevision: Revision = 0;
  hits = 0;
  misses = 0;

  constructor(options: RangeCacheOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** Returns the cached response to the same request with the same token. */
  get(request: api.RangeRequest, token: string | undefined): api.RangeResponse | undefined {
    const id = idOf(request, token);
    const entry = this.#entries.get(id);
    if (entry !== undefined && this.#options.clock.monotonicMs() < entry.untilMs) {
      this.hits += 1;
      return entry.response;
    }
    if (entry !== undefined) this.#drop(id, entry);
    this.misses += 1;
    return undefined;
  }

  /** Registers a read before it is sent. Always follow it with {@link end}. */
  begin(request: api.RangeRequest): Reading {
    const reading: Reading = { request, outdated: false };
    this.#readings.add(reading);
    return reading;
  }

  /** Caches the response, if there is one and it is not outdated. */
  end(reading: Reading, token: string | undefined, response: api.RangeResponse | undefined): void {
    this.#readings.delete(reading);
    if (response === undefined || reading.outdated || (response.header?.revision ?? 0) < this.#minRevision) return;
    const { entriesMax, bytesMax, ageMaxMs, clock } = this.#options;
    const wire = api.RangeResponse.encode(response);
    if (wire.length > bytesMax / 16) return;
    // Copy the response, because the original retains the whole buffer that it arrived in.
    const own = api.RangeResponse.decode(wire);
    const request = api.RangeRequest.decode(api.RangeRequest.encode(reading.request));
    const id = idOf(request, token);
    const before = this.#entries.get(id);
    if (before !== undefined) this.#drop(id, before);
    const entry: Entry = { request, response: own, bytes: wire.length + id.length, untilMs: clock.monotonicMs() + ageMaxMs };
    this.#entries.set(id, entry);
    this.#bytes += entry.bytes;
    for (const [oldest, one] of this.#entries) {
      if (this.#entries.size <= entriesMax && this.#bytes <= bytesMax) break;
      this.#drop(oldest, one);
    }
  }

  /** Invalidates keys that were or may have been written at or before `revision`. */
  invalidate(keys: Keys, revision: Revision): void {
    this.#minRevision = Math.max(this.#minRevision, revision);
    for (const reading of this.#readings) if (overlap(reading.request, keys)) reading.outdated = true;
    // Reads at a fixed revision are not affected by writes.
    for (const [id, entry] of this.#entries) if (entry.request.revision === 0 && overlap(entry.request, keys)) this.#drop(id, entry);
  }

  /** For changes that affect every entry: compactions and permission changes. */
  clear(): void {
    for (const reading of this.#readings) reading.outdated = true;
    this.#entries.clear();
    this.#bytes = 0;
  }

  #drop(id: string, entry: Entry): void {
    this.#entries.delete(id);
    this.#bytes -= entry.bytes;
  }
}

function idOf(request: api.RangeRequest, token: string | undefined): string {
  return `${token ?? ""} ${latin1Text(api.RangeRequest.encode(request))}`;
}

function overlap(a: Keys, b: Keys): boolean {
  return beginsBeforeEndOf(a.key, b) && beginsBeforeEndOf(b.key, a);
}

function beginsBeforeEndOf(key: Uint8Array, range: Keys): boolean {
  const { rangeEnd } = range;
  if (rangeEnd.length === 0) return compareBytes(key, range.key) <= 0;
  return (rangeEnd.length === OPEN_END_BYTES && rangeEnd[0] === 0) || compareBytes(key, rangeEnd) < 0;
}
