import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";

/** Contexts are normally needed for one round trip. Beyond this many, the oldest is dropped. */
const KEPT_MAX = 4096;

/**
 * An etcd leader puts context bytes in its heartbeats, which the response must echo. holdfast's
 * raft uses round numbers instead, so this maps each number to its bytes.
 */
export class HeartbeatContexts {
  readonly #contexts = new Map<number, Uint8Array>();
  #last = 0;

  /** Returns the round number to pass to raft. */
  remember(context: Uint8Array): number {
    this.#last += 1;
    if (this.#contexts.size >= KEPT_MAX) this.#contexts.delete(this.#last - KEPT_MAX);
    this.#contexts.set(this.#last, context.length === 0 ? EMPTY_BYTES : context.slice());
    return this.#last;
  }

  /** Removes and returns the context. Undefined if it has been dropped. */
  take(round: number): Uint8Array | undefined {
    const context = this.#contexts.get(round);
    this.#contexts.delete(round);
    return context;
  }
}
