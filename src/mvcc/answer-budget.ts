/**
 * Limits the size of one response, and reports its memory before that is allocated. A transaction
 * with 128 ranges over all keys would exhaust memory. etcd also fails a response that exceeds the
 * gRPC message limit.
 */
import { answerTooLarge } from "../api/index.ts";
import { MESSAGE_BYTES_MAX } from "../base/net/message-limits.ts";

/** Memory overhead per key-value. */
export const PAIR_OVERHEAD_BYTES = 160;
/** Key-values that are objects are in memory again while they are sent, as protobuf or as JSON. */
export const OBJECT_COPIES = 2.5;

/** Receives the memory that a read is about to use. It may throw to end the read. */
export type MemoryMeter = (bytes: number) => void;

export class AnswerBudget {
  #bytes = 0;
  #scratchBytes = 0;
  readonly #max: number;
  readonly #meter: MemoryMeter | undefined;

  constructor(max: number = MESSAGE_BYTES_MAX, meter?: MemoryMeter) {
    this.#max = max;
    this.#meter = meter;
  }

  /** A load up to this size need not be announced with `expect`. */
  get uncheckedBytes(): number {
    return this.#meter === undefined ? this.#max - this.#bytes : 0;
  }

  /** @throws answer-too-large if these bytes exceed the budget */
  take(bytes: number): void {
    this.expect(bytes);
    this.#bytes += bytes;
  }

  /** As `take`, for bytes that are about to be loaded and then taken. */
  expect(bytes: number): void {
    const total = this.#bytes + bytes;
    if (total > this.#max) throw answerTooLarge(total, this.#max);
    this.#meter?.(total * OBJECT_COPIES + this.#scratchBytes);
  }

  /** Sets the memory that the current range uses besides its response. */
  scratch(bytes: number): void {
    this.#scratchBytes = bytes;
    this.expect(0);
  }
}
