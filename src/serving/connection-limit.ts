import type { Socket } from "node:net";

/** A listener that can pause accepting connections. */
export interface Door {
  pause(): void;
  resume(): void;
}

/**
 * Limits the open connections across all listeners that share it. Further clients wait until a
 * connection closes.
 */
export class ConnectionLimit {
  readonly #doors = new Set<Door>();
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
    this.#tellDoors();
  }

  add(door: Door): void {
    this.#doors.add(door);
    if (this.full) door.pause();
  }

  remove(door: Door): void {
    this.#doors.delete(door);
  }

  /** A connection was accepted; it counts until it is closed. */
  enter(socket: Socket): void {
    this.#open += 1;
    socket.once("close", () => {
      this.#open -= 1;
      this.#tellDoors();
    });
    if (this.full) this.#tellDoors();
    this.#onChange();
  }

  #tellDoors(): void {
    const { full } = this;
    for (const door of this.#doors) {
      if (full) door.pause();
      else door.resume();
    }
  }
}
