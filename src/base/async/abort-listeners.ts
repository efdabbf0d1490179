/**
 * Allows any number of listeners on an AbortSignal. A program may pass one signal to all its calls,
 * and Node takes quadratic time to add and remove listeners. So each signal gets one real listener,
 * which calls the others.
 */

/** An AbortSignal, or a lightweight equivalent that is nearly free to create. */
export type AnySignal = AbortSignal | LightSignal;

export interface LightSignal {
  readonly aborted: boolean;
  readonly reason: unknown;
  /** `fn` is called once, when it is aborted. */
  listen(fn: () => void): void;
  unlisten(fn: () => void): void;
}

/** The call's abort signal, preferring the lightweight one. */
export function signalOf(call: {
  readonly lightSignal?: LightSignal | undefined;
  readonly signal?: AbortSignal | undefined;
}): AnySignal | undefined {
  return call.lightSignal ?? call.signal;
}

const listeners = new WeakMap<AbortSignal, Fanout>();

class Fanout {
  readonly #signal: AbortSignal;
  readonly functions = new Set<() => void>();

  constructor(signal: AbortSignal) {
    this.#signal = signal;
    signal.addEventListener("abort", this.#call, { once: true });
  }

  /** Detaches from the signal, so that it can be garbage collected. */
  close(): void {
    listeners.delete(this.#signal);
    this.#signal.removeEventListener("abort", this.#call);
  }

  readonly #call = (): void => {
    // A listener that is removed during this loop is not called.
    for (const fn of this.functions) fn();
    listeners.delete(this.#signal);
  };
}

/**
 * Calls `fn` when the signal is aborted; not if it is already. A function that is added twice is
 * called once.
 */
export function addAbortListener(signal: AnySignal | undefined, fn: () => void): void {
  if (signal === undefined || signal.aborted) return;
  if ("listen" in signal) {
    signal.listen(fn);
    return;
  }
  let fanout = listeners.get(signal);
  if (fanout === undefined) {
    fanout = new Fanout(signal);
    listeners.set(signal, fanout);
  }
  fanout.functions.add(fn);
}

/** Does nothing if `fn` was never added or has already been called. */
export function removeAbortListener(signal: AnySignal | undefined, fn: () => void): void {
  if (signal === undefined) return;
  if ("listen" in signal) {
    signal.unlisten(fn);
    return;
  }
  const fanout = listeners.get(signal);
  if (fanout?.functions.delete(fn) === true && fanout.functions.size === 0) fanout.close();
}
