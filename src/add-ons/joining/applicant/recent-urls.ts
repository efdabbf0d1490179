import type { Clock } from "../../../base/clock.ts";

const URLS_MAX = 256;

/** A bounded set of URLs, each of which expires `keepMs` after it was last added. */
export class RecentUrls {
  readonly #clock: Clock;
  readonly #keepMs: number;
  readonly #lastSeenMs = new Map<string, number>();

  constructor(clock: Clock, keepMs: number) {
    this.#clock = clock;
    this.#keepMs = keepMs;
  }

  add(urls: readonly string[]): void {
    for (const url of urls) {
      if (this.#lastSeenMs.has(url) || this.urls().length < URLS_MAX) this.#lastSeenMs.set(url, this.#clock.monotonicMs());
    }
  }

  urls(): string[] {
    const now = this.#clock.monotonicMs();
    for (const [url, atMs] of this.#lastSeenMs) if (now - atMs > this.#keepMs) this.#lastSeenMs.delete(url);
    return [...this.#lastSeenMs.keys()];
  }
}
