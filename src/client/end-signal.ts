/** A one-shot notification like an AbortSignal. Adding or removing a listener takes constant time. */
import type { EtcdError } from "../base/errors.ts";

export class EndSignal {
  #error: EtcdError | undefined;
  readonly #listeners = new Set<(error: EtcdError) => void>();

  /** Undefined until it has ended. */
  get error(): EtcdError | undefined {
    return this.#error;
  }

  get over(): boolean {
    return this.#error !== undefined;
  }

  /**
   * Calls `listener` once, on the end. It is not called if that has already happened, so check
   * first. Returns a function that removes the listener.
   */
  onEnd(listener: (error: EtcdError) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Only the first call has an effect. */
  end(error: EtcdError): void {
    if (this.#error !== undefined) return;
    this.#error = error;
    const listeners = [...this.#listeners];
    this.#listeners.clear();
    for (const listener of listeners) listener(error);
  }
}
