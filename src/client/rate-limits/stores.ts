/**
 * Stores for express-rate-limit and @fastify/rate-limit. Like the libraries' own stores, they also
 * count rejected requests. The types are structural, so neither library is a dependency.
 */
import type { EtcdClient } from "../client.ts";
import { DURATION_MS_MAX, prefixOf } from "../concurrency/recipe-input.ts";
import { OptionNames } from "../option-names.ts";
import { type Changed, counted, type RateLimitStoreOptions, type Window, Windows } from "./windows.ts";

const OPTIONS = new OptionNames<RateLimitStoreOptions>({ timeoutMs: true });

interface ExpressHits {
  totalHits: number;
  resetTime: Date;
}

export interface ExpressRateLimitStore {
  readonly prefix: string;
  readonly localKeys: false;
  init(options: { readonly windowMs: number }): void;
  get(key: string): Promise<ExpressHits | undefined>;
  increment(key: string): Promise<ExpressHits>;
  decrement(key: string): Promise<void>;
  resetKey(key: string): Promise<void>;
  resetAll(): Promise<void>;
}

/** Returns a `store` for express-rate-limit. Give each limiter its own name. */
export function expressRateLimitStore(
  client: Pick<EtcdClient, "raw">,
  name: string,
  options: RateLimitStoreOptions = {},
): ExpressRateLimitStore {
  OPTIONS.check("expressRateLimitStore", options);
  const windows = new Windows(client, prefixOf("limits", name), options);
  const hitsOf = ({ count, resetAt }: Window): ExpressHits => ({ totalHits: count, resetTime: new Date(resetAt) });
  let windowMs = 60_000;
  return {
    prefix: `${name}/`,
    localKeys: false,
    init(settings) {
      windowMs = settings.windowMs;
    },
    async get(key) {
      const { after } = await windows.read(key);
      return after === undefined ? undefined : hitsOf(after);
    },
    async increment(key) {
      return hitsOf((await windows.change(key, (window, nowMs) => counted(window, 1, windowMs, nowMs))).after as Window);
    },
    async decrement(key) {
      await windows.refund(key, 1);
    },
    resetKey: (key) => windows.reset(key),
    resetAll: () => windows.resetAll(),
  };
}

type FastifyCallback = (error: Error | null, result?: { current: number; ttl: number }) => void;

export interface FastifyRateLimitStore {
  incr(key: string, callback: FastifyCallback, timeWindow: number, max: number): void;
  read(key: string, callback: FastifyCallback): void;
  decr(key: string, callback: FastifyCallback): void;
  child(options: object): FastifyRateLimitStore;
}

/** The fields of the plugin's options that the store reads. */
interface FastifySettings {
  readonly continueExceeding?: boolean;
  readonly exponentialBackoff?: boolean;
  readonly routeInfo?: { readonly method?: string | readonly string[]; readonly url?: string };
  readonly max?: unknown;
  readonly timeWindow?: unknown;
}

/** Returns a `store` for @fastify/rate-limit. A route with its own limit has its own counters. */
export function fastifyRateLimitStore(
  client: Pick<EtcdClient, "raw">,
  name: string,
  options: RateLimitStoreOptions = {},
): new (
  settings: object,
) => FastifyRateLimitStore {
  OPTIONS.check("fastifyRateLimitStore", options);
  const windows = new Windows(client, prefixOf("limits", name), options);
  return class Store implements FastifyRateLimitStore {
    readonly #settings: FastifySettings;
    readonly #scope: string;

    constructor(settings: FastifySettings) {
      this.#settings = settings;
      this.#scope = scopeOf(settings);
    }

    incr(key: string, callback: FastifyCallback, timeWindow: number, max: number): void {
      const { continueExceeding = false, exponentialBackoff = false } = this.#settings;
      const changed = windows.change(this.#scope + key, (window, nowMs) => {
        const next = counted(window, 1, timeWindow, nowMs);
        if (window === undefined || next.count <= max || !(continueExceeding || exponentialBackoff)) return next;
        const factor = continueExceeding ? 1 : Math.min(2 ** (next.count - max - 1), DURATION_MS_MAX);
        return { count: next.count, resetAt: nowMs + Math.min(timeWindow * factor, DURATION_MS_MAX) };
      });
      respond(changed, callback);
    }

    read(key: string, callback: FastifyCallback): void {
      respond(windows.read(this.#scope + key), callback);
    }

    decr(key: string, callback: FastifyCallback): void {
      respond(windows.refund(this.#scope + key, 1), callback);
    }

    child(settings: FastifySettings): FastifyRateLimitStore {
      return new Store(settings);
    }
  };
}

/** The scope is the same in every process, and no key can continue it into another scope. */
function scopeOf({ routeInfo, max, timeWindow }: FastifySettings): string {
  if (routeInfo === undefined) return "global ";
  if (routeInfo.url !== undefined) return `${routeInfo.method}:${encodeURI(routeInfo.url)} `;
  // Limiters from `createRateLimit` and `rateLimit` have no route. Only their settings differ.
  return `${[max, timeWindow].map((setting) => (typeof setting === "function" ? "dynamic" : setting)).join("-per-")} `;
}

function respond(changed: Promise<Changed>, callback: FastifyCallback): void {
  changed.then(
    ({ after, nowMs }) => callback(null, { current: after?.count ?? 0, ttl: (after?.resetAt ?? nowMs) - nowMs }),
    (error: Error) => callback(error),
  );
}
