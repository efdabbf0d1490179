/**
 * Hooks that fetch data and keep it fresh. If a refresh fails, the last value is kept along with
 * its timestamp.
 */
import { useCallback, useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { ConsoleCall, ConsoleCalls } from "../contract.ts";
import { type CallError, call, caller } from "./calls.ts";

const RETRY_MS = 2000;
/**
 * The minimum interval between refreshes caused by changes. It grows if the member responds slowly,
 * to limit the console's load on it.
 */
const COOLDOWN_MIN_MS = 1000;
const COOLDOWN_MAX_MS = 5000;
const SHARE = 5;

/** How long to wait before refreshing after a response that took `tookMs`. */
export function cooldownMs(tookMs: number): number {
  return Math.min(Math.max(COOLDOWN_MIN_MS, SHARE * tookMs), COOLDOWN_MAX_MS);
}

export interface Fresh<Value> {
  readonly value: Value | undefined;
  /** The error of the last attempt; undefined if it succeeded. */
  readonly error: CallError | undefined;
  /** When `value` arrived; 0 if it has not. */
  readonly at: number;
  readonly reload: () => void;
}

export interface Options {
  /** The polling interval in ms. Default: no polling. */
  readonly every?: number;
  /** A change to this value triggers a refresh. The old response is kept until then. */
  readonly changed?: unknown;
  /** False disables fetching. */
  readonly wanted?: boolean;
}

/** Makes a console call and optionally polls it. Changing the request discards the old response. */
export function useResponse<Name extends ConsoleCall>(
  name: Name,
  request: ConsoleCalls[Name][0],
  options: Options = {},
): Fresh<ConsoleCalls[Name][1]> {
  const key = JSON.stringify([name, request]);
  return useFresh(key, (signal) => call(name, request, signal), options);
}

/** Like `useResponse`, for any fetcher. `key` identifies the data. */
export function useFresh<Value>(key: string, fetcher: (signal: AbortSignal) => Promise<Value>, options: Options = {}): Fresh<Value> {
  const { every, changed, wanted = true } = options;
  const [state, setState] = useState<State<Value>>({ key, at: 0 });
  const latest = useRef(fetcher);
  latest.current = fetcher;
  const poller = useRef<Poller | undefined>(undefined);
  const seen = useRef(changed);
  const who = caller.value;
  // Fetch before the next paint. Otherwise each dependent request would wait for another frame.
  useLayoutEffect(() => {
    if (!wanted) return undefined;
    const begun = new Poller(async (signal) => {
      try {
        const value = await latest.current(signal);
        if (!signal.aborted) setState({ key, value, at: Date.now() });
        return every;
      } catch (error) {
        if (!signal.aborted) setState((last) => ({ ...(last.key === key ? last : { key, at: 0 }), error: error as CallError }));
        return Math.max(every ?? 0, RETRY_MS);
      }
    });
    poller.current = begun;
    begun.refresh();
    return () => begun.end();
  }, [key, who, every, wanted]);
  useEffect(() => {
    if (seen.current !== changed) poller.current?.invalidate();
    seen.current = changed;
  }, [changed]);
  const reload = useCallback(() => poller.current?.refresh(), []);
  const own = state.key === key ? state : { key, at: 0 };
  return { value: own.value, error: own.error, at: own.at, reload };
}

interface State<Value> {
  readonly key: string;
  readonly value?: Value;
  readonly error?: CallError;
  readonly at: number;
}

/**
 * Runs one request at a time. A refresh during a request runs afterward instead of cancelling it,
 * so frequent changes cannot keep every response from arriving.
 */
class Poller {
  /** Resolves to the delay in ms before the next poll, or undefined to wait for a refresh. */
  readonly #request: (signal: AbortSignal) => Promise<number | undefined>;
  readonly #ended = new AbortController();
  #isRunning = false;
  #isWanted = false;
  #isStale = false;
  #cooldownUntil = 0;
  #timer = 0;

  constructor(request: (signal: AbortSignal) => Promise<number | undefined>) {
    this.#request = request;
  }

  refresh(): void {
    this.#isWanted = true;
    if (!this.#isRunning) void this.#run();
  }

  /** Schedules a throttled refresh because the data has changed. */
  invalidate(): void {
    const waitMs = this.#cooldownUntil - performance.now();
    if (this.#isRunning) this.#isStale = true;
    else if (waitMs <= 0) this.refresh();
    else {
      clearTimeout(this.#timer);
      this.#later(waitMs);
    }
  }

  end(): void {
    this.#ended.abort();
    clearTimeout(this.#timer);
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    clearTimeout(this.#timer);
    let pause: number | undefined;
    while (this.#isWanted && !this.#ended.signal.aborted) {
      this.#isWanted = false;
      this.#isStale = false;
      const start = performance.now();
      pause = await this.#request(this.#ended.signal);
      const now = performance.now();
      this.#cooldownUntil = now + cooldownMs(now - start);
    }
    this.#isRunning = false;
    if (this.#ended.signal.aborted) return;
    if (pause !== undefined) this.#later(pause);
    if (this.#isStale) this.invalidate();
  }

  /** Polling is suspended while the tab is hidden. */
  #later(ms: number): void {
    this.#timer = window.setTimeout(() => (document.hidden ? this.#later(ms) : this.refresh()), ms);
  }
}
