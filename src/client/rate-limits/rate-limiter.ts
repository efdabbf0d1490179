/** A rate limit that all processes share. */
import type { EtcdClient } from "../client.ts";
import { integer, prefixOf } from "../concurrency/recipe-input.ts";
import { InvalidUseError } from "../errors.ts";
import { OptionNames } from "../option-names.ts";
import { type Changed, counted, type RateLimitStoreOptions, Windows } from "./windows.ts";

export interface RateLimiterOptions extends RateLimitStoreOptions {
  /** The number of hits that each key may make per window. */
  readonly limit: number;
  /** The length of a window. It starts with the key's first hit. */
  readonly windowMs: number;
}

export interface RateLimit {
  readonly allowed: boolean;
  /** The hits that are left in this window. */
  readonly remaining: number;
  /** When the window ends. */
  readonly resetAt: Date;
  /** Milliseconds until the window ends; 0 if the hit is allowed. */
  readonly retryAfterMs: number;
}

const OPTIONS = new OptionNames<RateLimiterOptions>({ limit: true, windowMs: true, timeoutMs: true });

/**
 * Allows at most `limit` hits per key and window, across all processes. An allowed hit is a
 * replicated write, and a rejected one is a read. Without a quorum, calls reject.
 */
export class RateLimiter {
  readonly name: string;
  readonly limit: number;
  readonly windowMs: number;
  readonly #windows: Windows;

  constructor(client: Pick<EtcdClient, "raw">, name: string, options: RateLimiterOptions) {
    OPTIONS.check("RateLimiter", options);
    this.name = name;
    this.limit = integer("limit", options?.limit, 0);
    this.windowMs = integer("windowMs", options.windowMs, 1);
    this.#windows = new Windows(client, prefixOf("limits", name), options);
  }

  /** Counts `cost` hits if they fit into the key's window. Otherwise it counts nothing. */
  async consume(key: string, cost = 1): Promise<RateLimit> {
    integer("cost", cost, 1);
    const changed = await this.#windows.change(checked(key), (window, nowMs) =>
      (window?.count ?? 0) + cost > this.limit ? window : counted(window, cost, this.windowMs, nowMs),
    );
    return this.#result(changed, changed.after !== changed.before);
  }

  /** Reports whether one more hit would be allowed, without counting it. */
  async peek(key: string): Promise<RateLimit> {
    const changed = await this.#windows.read(checked(key));
    return this.#result(changed, (changed.after?.count ?? 0) < this.limit);
  }

  /** Returns hits to the key's current window. */
  async refund(key: string, cost = 1): Promise<void> {
    await this.#windows.refund(checked(key), integer("cost", cost, 1));
  }

  /** Ends the key's window. */
  async reset(key: string): Promise<void> {
    await this.#windows.reset(checked(key));
  }

  #result({ after, nowMs }: Changed, allowed: boolean): RateLimit {
    const { count, resetAt } = counted(after, 0, this.windowMs, nowMs);
    return { allowed, remaining: Math.max(0, this.limit - count), resetAt: new Date(resetAt), retryAfterMs: allowed ? 0 : resetAt - nowMs };
  }
}

/** Otherwise all callers with a missing key would share the key "undefined". */
function checked(key: string): string {
  if (typeof key === "string") return key;
  throw new InvalidUseError(`a rate limit key must be a string, not ${key}`);
}
