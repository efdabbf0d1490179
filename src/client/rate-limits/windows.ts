/**
 * Fixed-window counters, one key each.
 *
 * Invariant: every change is computed from the value that its compare-and-swap replaces, so no hit
 * is lost. Concurrent changes of one key in this process share a write. If the response to a write
 * is lost, its hits are counted again, which errs toward rejecting requests.
 */
import type { EtcdClient } from "../client.ts";
import { Batcher } from "../concurrency/batcher.ts";
import { CONFLICT, untilNoConflict } from "../concurrency/contention.ts";
import { FairSwap } from "../concurrency/fair-swap.ts";
import { despiteOutages, untilAnswered } from "../concurrency/outages.ts";
import { milliseconds } from "../concurrency/recipe-input.ts";
import { decodeRecord, encodeRecord, type RecordClient } from "../concurrency/records.ts";
import { type CallOptions, Deadline } from "../deadline.ts";
import { type Op, op } from "../kv/txn.ts";
import { ExpiringLeases, type Lifetime } from "../leases/expiring-leases.ts";

export interface RateLimitStoreOptions {
  /** How long a request to the cluster is retried before the call rejects. Default 5000. */
  readonly timeoutMs?: number | undefined;
}

export interface Window {
  readonly count: number;
  /** When the window ends, in Unix milliseconds. */
  readonly resetAt: number;
}

/** A key's window before and after a change. Undefined if it has none. */
export interface Changed {
  readonly before: Window | undefined;
  readonly after: Window | undefined;
  readonly nowMs: number;
}

interface Change {
  /** Returns its argument to change nothing. It may be called several times. */
  readonly apply: (window: Window | undefined, nowMs: number) => Window | undefined;
  /** A refund is never repeated, because that would admit too many requests. */
  readonly isRefund: boolean;
}

const TIMEOUT_MS = 5000;
const TTL_SECONDS_MAX = 2 ** 32;

export class Windows {
  readonly #client: RecordClient;
  readonly #prefix: string;
  readonly #timeoutMs: number;
  readonly #leases: ExpiringLeases;
  /** Only for keys with a change in progress. */
  readonly #batchers = new Map<string, Batcher<Change, Changed>>();

  constructor(client: Pick<EtcdClient, "raw">, prefix: string, { timeoutMs = TIMEOUT_MS }: RateLimitStoreOptions) {
    this.#client = client.raw().withTextKeys();
    this.#prefix = prefix;
    this.#timeoutMs = milliseconds("timeoutMs", timeoutMs);
    this.#leases = new ExpiringLeases(this.#client.leases, this.#client.clock, { countsDowntime: true });
  }

  change(key: string, apply: Change["apply"]): Promise<Changed> {
    return this.#submit(key, { apply, isRefund: false });
  }

  read(key: string): Promise<Changed> {
    return this.change(key, (window) => window);
  }

  /** @param resetAt limits the refund to the window that ends then */
  refund(key: string, count: number, resetAt?: number): Promise<Changed> {
    const apply: Change["apply"] = (window) =>
      window === undefined || window.resetAt !== (resetAt ?? window.resetAt)
        ? window
        : { ...window, count: Math.max(0, window.count - count) };
    return this.#submit(key, { apply, isRefund: true });
  }

  async reset(key: string): Promise<void> {
    await this.#submit(key, { apply: () => undefined, isRefund: true });
  }

  async resetAll(): Promise<void> {
    await this.#client.delete(this.#prefix, { prefix: true, timeoutMs: this.#timeoutMs });
  }

  #submit(key: string, change: Change): Promise<Changed> {
    let batcher = this.#batchers.get(key);
    if (batcher === undefined) {
      batcher = new Batcher({
        share: () => 0,
        send: (changes) => this.#send(this.#prefix + key, changes),
        onIdle: () => this.#batchers.delete(key),
      });
      this.#batchers.set(key, batcher);
    }
    return batcher.submit(change);
  }

  async #send(key: string, changes: readonly Change[]): Promise<Changed[]> {
    const { clock } = this.#client;
    const deadline = new Deadline(clock, this.#timeoutMs, undefined);
    const { signal } = deadline;
    try {
      if (changes.some(({ isRefund }) => isRefund)) return await this.#swap(key, changes, signal);
      return await despiteOutages(clock, signal, () => this.#swap(key, changes, signal));
    } catch (error) {
      throw deadline.error ?? error;
    } finally {
      deadline.done();
    }
  }

  async #swap(key: string, changes: readonly Change[], signal: AbortSignal): Promise<Changed[]> {
    // Writes get no short timeout, because a write that is only slow would then count twice.
    const options = { signal };
    const swap = new FairSwap(this.#client, key, options);
    swap.known = await untilAnswered(this.#client.clock, signal, (call) => this.#client.get(key, call));
    const attempt = async (): Promise<Changed[] | typeof CONFLICT> => {
      const nowMs = Math.floor(this.#client.clock.wallMs());
      const { count = 0, resetAt = 0 } = swap.known === undefined ? {} : decodeRecord<Window>(swap.known.value);
      const first = resetAt > nowMs ? { count, resetAt } : undefined;
      let last = first;
      const results = changes.map(({ apply }) => {
        const before = last;
        last = apply(before, nowMs);
        return { before, after: last, nowMs };
      });
      if (last === first) return results;
      const revision = await this.#write(key, first, last, nowMs, options, (write) => swap.commit(write));
      return revision === undefined ? CONFLICT : results;
    };
    // The first attempt does not queue, because a rejected hit writes nothing.
    const changed = await attempt();
    return changed === CONFLICT ? untilNoConflict(this.#client, key, options, attempt) : changed;
  }

  /** Calls `commit` with the operation that replaces the window `old` by `window`. */
  #write<T>(
    key: string,
    old: Window | undefined,
    window: Window | undefined,
    nowMs: number,
    options: CallOptions,
    commit: (write: Op<never, never>) => Promise<T>,
  ): Promise<T> {
    if (window === undefined) return commit(op.delete(key, { prefix: false }));
    const value = encodeRecord(window);
    if (window.resetAt === old?.resetAt) return commit(op.put(key, value, { keepLease: true }));
    return this.#leases.use([lifetimeOf(window.resetAt - nowMs)], options, ([lease]) => commit(op.put(key, value, { lease })));
  }
}

/** The lease only removes the key some time after its window. `resetAt` ends the window itself. */
function lifetimeOf(leftMs: number): Lifetime {
  const ttlSeconds = Math.min(Math.ceil(leftMs / 1000) + 1, TTL_SECONDS_MAX);
  return { ttlSeconds, slackSeconds: Math.max(5, Math.floor(ttlSeconds / 10)) };
}

/** Returns the window with `count` more hits. A key without a window gets a new one. */
export function counted(window: Window | undefined, count: number, windowMs: number, nowMs: number): Window {
  return { count: (window?.count ?? 0) + count, resetAt: window?.resetAt ?? nowMs + windowMs };
}
