import type { LightSignal } from "./abort-listeners.ts";

/**
 * An AbortController that is cheap enough for every call. It creates the real signal only on
 * demand.
 */
export class LightAbort implements LightSignal {
  aborted = false;
  reason: unknown;
  /** Nearly always there is one at most. */
  #listener: (() => void) | undefined;
  #moreListeners: Set<() => void> | undefined;
  #controller: AbortController | undefined;

  get lightSignal(): LightSignal {
    return this;
  }

  /** Created lazily, because it costs as much as a whole call. */
  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.aborted) this.#controller.abort(this.reason);
    }
    return this.#controller.signal;
  }

  listen(fn: () => void): void {
    if (this.#listener === undefined) this.#listener = fn;
    else {
      this.#moreListeners ??= new Set();
      this.#moreListeners.add(fn);
    }
  }

  unlisten(fn: () => void): void {
    if (this.#listener === fn) this.#listener = undefined;
    else this.#moreListeners?.delete(fn);
  }

  abort(reason: unknown): void {
    if (this.aborted) return;
    this.aborted = true;
    this.reason = reason;
    this.#controller?.abort(reason);
    this.#listener?.();
    if (this.#moreListeners !== undefined) for (const fn of this.#moreListeners) fn();
  }
}
