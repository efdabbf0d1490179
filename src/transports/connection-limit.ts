import type { Socket } from "node:net";

/** A listener that can pause accepting connections. */
export interface PausableListener {
  pause(): void;
  resume(): void;
}

/**
 * Limits the open connections across all listeners that share it. Further clients wait until a
 * connection closes.
 */
export class ConnectionLimit {
  readonly #listeners = new Set<PausableListener>();
  readonly #onChange: () => void;
  #max: number;
  #open = 0;

  /** `onChange` is called when a connection was accepted. */
  constructor(max: number, onChange: () => void = () => undefined) {
    this.#max = max;
    this.#onChange = onChange;
  }

  get open(): number {
    return this.#open;
  }

  get full(): boolean {
    return this.#open >= this.#max;
  }

  get max(): number {
    return this.#max;
  }

  set max(max: number) {
    this.#max = max;
    this.#updateListeners();
  }

  add(listener: PausableListener): void {
    this.#listeners.add(listener);
    if (this.full) listener.pause();
  }

  remove(listener: PausableListener): void {
    this.#listeners.delete(listener);
  }

  /** A connection was accepted; it counts until it is closed. */
  enter(socket: Socket): void {
    this.#open += 1;
    socket.once("close", () => {
      this.#open -= 1;
      this.#updateListeners();
    });
    if (this.full) this.#updateListeners();
    this.#onChange();
  }

  #updateListeners(): void {
    const { full } = this;
    for (const listener of this.#listeners) {
      if (full) listener.pause();
      else listener.resume();
    }
  }
}
