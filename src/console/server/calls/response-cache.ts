/**
 * A short-lived response cache. Identical requests within about a second share one computation. A
 * client never gets a response older than the revision it reports having seen. Requests that report
 * none bypass the cache.
 */
import { abortError } from "../../../api/rpc-errors.ts";
import { type AnySignal, addAbortListener, removeAbortListener, signalOf } from "../../../base/async/abort-listeners.ts";
import type { Clock } from "../../../base/clock.ts";
import type { ConsoleContext } from "../console.contract.ts";
import { RunningCall } from "../console.contract.ts";

const RESPONSES_MAX = 64;

interface Shared {
  /**
   * Cleared on eviction. A Map's old backing tables linger, and the responses they reference would
   * survive young-generation collections.
   */
  response: Promise<object> | undefined;
  readonly untilMs: number;
  /** A lower bound on the response's revision. */
  revision: number;
  /** Aborted when the last waiter cancels. */
  readonly call: RunningCall;
  waiting: number;
}

export interface CacheableRequest {
  /** Identifies the request and everything else that the response depends on, except time. */
  readonly key: string;
  /** The oldest revision that the caller accepts. */
  readonly seen: number;
  /** How long the response may be served to other callers. */
  readonly freshMs: number;
  /** The caller's context. A response is computed with the identity of its first caller. */
  readonly context: ConsoleContext;
}

type Make = (context: ConsoleContext) => Promise<object>;

export class ResponseCache {
  readonly #clock: Clock;
  readonly #responses = new Map<string, Shared>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @param revision the store's current revision when `make` starts */
  async get(cacheable: CacheableRequest, revision: number, make: Make): Promise<object> {
    const { key, seen, context } = cacheable;
    this.#forgetOld();
    let shared = this.#responses.get(key);
    if (shared === undefined || shared.revision < seen) {
      if (shared !== undefined) this.#drop(key, shared);
      shared = this.#begin(cacheable, revision, make);
    }
    return this.#wait(key, shared, signalOf(context));
  }

  #begin({ key, freshMs, context }: CacheableRequest, revision: number, make: Make): Shared {
    const call = new RunningCall(context);
    const response = make(call);
    const shared: Shared = { response, untilMs: this.#clock.monotonicMs() + freshMs, revision, call, waiting: 0 };
    this.#responses.set(key, shared);
    response.then(
      (made) => {
        shared.revision = Math.max(revision, revisionOf(made));
      },
      // Failures are not cached.
      () => this.#drop(key, shared),
    );
    return shared;
  }

  async #wait(key: string, shared: Shared, signal: AnySignal | undefined): Promise<object> {
    shared.waiting += 1;
    let leave: (() => void) | undefined;
    try {
      const left = new Promise<never>((_, reject) => {
        leave = () => reject(abortError(signal as AnySignal));
        addAbortListener(signal, leave);
      });
      return await Promise.race([shared.response as Promise<object>, left]);
    } finally {
      if (leave !== undefined) removeAbortListener(signal, leave);
      shared.waiting -= 1;
      if (shared.waiting === 0 && signal?.aborted) {
        this.#drop(key, shared);
        shared.call.abort(abortError(signal));
      }
    }
  }

  #drop(key: string, shared: Shared): void {
    if (this.#responses.get(key) === shared) this.#responses.delete(key);
    shared.response = undefined;
  }

  #forgetOld(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [key, shared] of this.#responses)
      if (shared.untilMs <= nowMs || this.#responses.size >= RESPONSES_MAX) this.#drop(key, shared);
  }
}

/** Every response has a revision. For a historical read, it is the past revision. */
function revisionOf(response: object): number {
  return "revision" in response ? Number(response.revision) : 0;
}
