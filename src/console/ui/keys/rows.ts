/**
 * A page cache for a folder's keys, indexed by position. It fetches only the visible pages, and
 * keeps showing stale rows until their replacements arrive.
 */
import { useEffect, useMemo, useState } from "preact/hooks";
import { type ByteText, toBase64 } from "../bytes/byte-text.ts";
import type { KeyRow } from "../contract.ts";
import { type CallError, call, caller } from "../member/calls.ts";
import { cooldownMs } from "../member/polling.ts";
import { ROWS } from "../member/prefetch.ts";

/** The number of pages cached for scrolling back. */
const PAGES_MAX = 40;
const RETRY_MS = 2000;
/** How often a refresh checks whether the pending requests have finished. */
const IN_FLIGHT_POLL_MS = 100;

interface Page {
  readonly rows: readonly KeyRow[];
  readonly generation: number;
}

export class Rows {
  readonly #prefix: ByteText;
  readonly #at: string | undefined;
  readonly #redraw: () => void;
  readonly #pages = new Map<number, Page>();
  readonly #inFlight = new Map<number, AbortController>();
  #wanted: readonly [number, number] = [0, 0];
  #generation = 0;
  #cooldownUntil = 0;
  #timer = 0;
  /** Undefined until the first response. */
  count: number | undefined;
  error: CallError | undefined;
  /** When the last response arrived. */
  receivedAt = 0;

  constructor(prefix: ByteText, at: string | undefined, redraw: () => void) {
    this.#prefix = prefix;
    this.#at = at;
    this.#redraw = redraw;
  }

  /** Undefined while the row is loading. */
  row(rank: number): KeyRow | undefined {
    return this.#pages.get(Math.floor(rank / ROWS))?.rows[rank % ROWS];
  }

  /** Sets the visible positions, fetches their pages and cancels requests for others. */
  want(first: number, last: number): void {
    this.#wanted = [Math.floor(first / ROWS), Math.floor(last / ROWS)];
    for (const [page, request] of this.#inFlight) {
      if (page < this.#wanted[0] || page > this.#wanted[1]) {
        request.abort();
        this.#inFlight.delete(page);
      }
    }
    for (let page = this.#wanted[0]; page <= this.#wanted[1]; page++) {
      if (this.#pages.get(page)?.generation !== this.#generation && !this.#inFlight.has(page)) void this.#fetchPage(page);
    }
  }

  /** Reloads the visible pages after a change, throttled to limit the load on the member. */
  refresh(): void {
    clearTimeout(this.#timer);
    // Let pending requests finish. Otherwise frequent changes could keep any from completing.
    const waitMs = this.#inFlight.size > 0 ? IN_FLIGHT_POLL_MS : this.#cooldownUntil - performance.now();
    if (waitMs > 0) {
      this.#timer = window.setTimeout(() => this.refresh(), waitMs);
      return;
    }
    this.#generation += 1;
    this.#wantAgain();
  }

  #wantAgain(): void {
    this.want(this.#wanted[0] * ROWS, this.#wanted[1] * ROWS);
  }

  /** The position of a key, or the position it would have. */
  async rankOf(key: ByteText, signal: AbortSignal): Promise<number> {
    return (await call("keys", { ...this.#range(), key: toBase64(key), limit: 1 }, signal)).rank;
  }

  close(): void {
    clearTimeout(this.#timer);
    for (const request of this.#inFlight.values()) request.abort();
  }

  #range(): { prefix: string; revision?: string } {
    return { prefix: toBase64(this.#prefix), ...(this.#at === undefined ? {} : { revision: this.#at }) };
  }

  async #fetchPage(page: number): Promise<void> {
    const request = new AbortController();
    const generation = this.#generation;
    const start = performance.now();
    this.#inFlight.set(page, request);
    try {
      const response = await call("keys", { ...this.#range(), rank: page * ROWS, limit: ROWS }, request.signal);
      if (request.signal.aborted) return;
      this.#inFlight.delete(page);
      this.#pages.delete(page);
      this.#pages.set(page, { rows: response.keys, generation });
      this.#forgetOld();
      this.count = response.count;
      this.error = undefined;
      this.receivedAt = Date.now();
      this.#cooldownUntil = performance.now() + cooldownMs(performance.now() - start);
      this.#wantAgain();
    } catch (error) {
      if (request.signal.aborted) return;
      this.#inFlight.delete(page);
      this.error = error as CallError;
      clearTimeout(this.#timer);
      this.#timer = window.setTimeout(() => this.refresh(), RETRY_MS);
    }
    this.#redraw();
  }

  #forgetOld(): void {
    for (const page of this.#pages.keys()) {
      if (this.#pages.size <= PAGES_MAX) return;
      if (page < this.#wanted[0] || page > this.#wanted[1]) this.#pages.delete(page);
    }
  }
}

export function useRows(prefix: ByteText, at: string | undefined): Rows {
  const [, redraw] = useState(0);
  const who = caller.value;
  const rows = useMemo(() => new Rows(prefix, at, () => redraw((last) => last + 1)), [prefix, at, who]);
  useEffect(() => () => rows.close(), [rows]);
  return rows;
}
