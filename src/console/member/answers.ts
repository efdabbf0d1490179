/** Answers that keep themselves fresh: the last one stays when the next fails, and whoever shows it can say how old it is. */
import { useCallback, useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { ConsoleCall, ConsoleCalls } from "../contract.ts";
import { type CallError, call, caller } from "./calls.ts";

const RETRY_MS = 2000;
/** News are read at most so often, and less often from a member that takes long to answer: it has other work. */
const CALM_MS = 1000;
const CALM_MAX_MS = 5000;
const SHARE = 5;

/** How long to leave a member alone that took so long to answer. */
export function restAfter(tookMs: number): number {
  return Math.min(Math.max(CALM_MS, SHARE * tookMs), CALM_MAX_MS);
}

export interface Fresh<Value> {
  readonly value: Value | undefined;
  /** Why the last attempt failed; undefined while all is well. */
  readonly error: CallError | undefined;
  /** When `value` came; 0: never. */
  readonly at: number;
  readonly reload: () => void;
}

export interface Options {
  /** Asked again after so many ms. Default: not. */
  readonly every?: number;
  /** Asked again when it changes; the former answer stays until then. */
  readonly changed?: unknown;
  /** False: nothing is asked. */
  readonly wanted?: boolean;
}

/** Asks, again and again if wanted; another request begins without the answer of the former one. */
export function useAnswer<Name extends ConsoleCall>(
  name: Name,
  request: ConsoleCalls[Name][0],
  options: Options = {},
): Fresh<ConsoleCalls[Name][1]> {
  const key = JSON.stringify([name, request]);
  return useFresh(key, (signal) => call(name, request, signal), options);
}

/** The same for anything that is fetched; `key` says what it is. */
export function useFresh<Value>(key: string, fetcher: (signal: AbortSignal) => Promise<Value>, options: Options = {}): Fresh<Value> {
  const { every, changed, wanted = true } = options;
  const [state, setState] = useState<State<Value>>({ key, at: 0 });
  const latest = useRef(fetcher);
  latest.current = fetcher;
  const asking = useRef<Asking | undefined>(undefined);
  const seen = useRef(changed);
  const who = caller.value;
  // Before the next frame is painted: a page whose parts ask after each other would wait for one frame after the other.
  useLayoutEffect(() => {
    if (!wanted) return undefined;
    const begun = new Asking(async (signal) => {
      try {
        const value = await latest.current(signal);
        if (!signal.aborted) setState({ key, value, at: Date.now() });
        return every;
      } catch (error) {
        if (!signal.aborted) setState((last) => ({ ...(last.key === key ? last : { key, at: 0 }), error: error as CallError }));
        return Math.max(every ?? 0, RETRY_MS);
      }
    });
    asking.current = begun;
    begun.ask();
    return () => begun.end();
  }, [key, who, every, wanted]);
  useEffect(() => {
    if (seen.current !== changed) asking.current?.hear();
    seen.current = changed;
  }, [changed]);
  const reload = useCallback(() => asking.current?.ask(), []);
  const own = state.key === key ? state : { key, at: 0 };
  return { value: own.value, error: own.error, at: own.at, reload };
}

interface State<Value> {
  readonly key: string;
  readonly value?: Value;
  readonly error?: CallError;
  readonly at: number;
}

/** One question at a time. Who asks again meanwhile gets another answer after this one: news that come faster than answers must not keep the first from arriving. */
class Asking {
  /** Gives after how many ms to ask again; undefined: only when somebody does. */
  readonly #question: (signal: AbortSignal) => Promise<number | undefined>;
  readonly #ended = new AbortController();
  #isRunning = false;
  #isWanted = false;
  #hasNews = false;
  #restsUntil = 0;
  #timer = 0;

  constructor(question: (signal: AbortSignal) => Promise<number | undefined>) {
    this.#question = question;
  }

  ask(): void {
    this.#isWanted = true;
    if (!this.#isRunning) void this.#run();
  }

  /** There is something new to read. */
  hear(): void {
    const restMs = this.#restsUntil - performance.now();
    if (this.#isRunning) this.#hasNews = true;
    else if (restMs <= 0) this.ask();
    else {
      clearTimeout(this.#timer);
      this.#later(restMs);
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
      this.#hasNews = false;
      const start = performance.now();
      pause = await this.#question(this.#ended.signal);
      const now = performance.now();
      this.#restsUntil = now + restAfter(now - start);
    }
    this.#isRunning = false;
    if (this.#ended.signal.aborted) return;
    if (pause !== undefined) this.#later(pause);
    if (this.#hasNews) this.hear();
  }

  /** Nobody looks at a page in the background. */
  #later(ms: number): void {
    this.#timer = window.setTimeout(() => (document.hidden ? this.#later(ms) : this.ask()), ms);
  }
}
