/**
 * Limits the size of one response. A transaction with 128 ranges over all keys would exhaust
 * memory. etcd also fails a response that exceeds the gRPC message limit.
 */
import { answerTooLarge } from "../api/index.ts";
import { MESSAGE_BYTES_MAX } from "../base/net/message-limits.ts";

/** Memory overhead per key-value. */
export const PAIR_OVERHEAD_BYTES = 160;

export class AnswerBudget {
  #bytes = 0;
  readonly #max: number;

  constructor(max: number = MESSAGE_BYTES_MAX) {
    this.#max = max;
  }

  get leftBytes(): number {
    return this.#max - this.#bytes;
  }

  /** @throws answer-too-large if these bytes exceed the budget */
  take(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes > this.#max) throw answerTooLarge(this.#bytes, this.#max);
  }
}
