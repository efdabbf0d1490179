import { assert } from "../../base/assert.ts";
import type { LogIndex } from "../../base/ids.ts";

/**
 * Flow control for one follower: the last index and payload bytes of each unacknowledged append,
 * oldest first.
 *
 * The window is full at `max` messages or `bytesMax` bytes. The last message may exceed the byte
 * limit, so that one can always be sent. `narrow` shrinks the window to one message. Each
 * acknowledgement widens it by one, up to `max`.
 *
 * The ring's arrays grow on demand, because most followers never come near `max`.
 */
export class Inflights {
  readonly #max: number;
  readonly #bytesMax: number;
  /** The current limit on messages. */
  #width: number;
  #start = 0;
  #count = 0;
  #bytes = 0;
  #lastIndexes: LogIndex[] = [];
  #sizes: number[] = [];

  constructor(max: number, bytesMax: number) {
    assert(max >= 1 && bytesMax >= 1, "an in-flight limit is not positive", { max, bytesMax });
    this.#max = max;
    this.#width = max;
    this.#bytesMax = bytesMax;
  }

  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  full(): boolean {
    return this.#count >= this.#width || this.#bytes >= this.#bytesMax;
  }

  /**
   * A message whose last entry is `lastIndex` was sent. Indices increase from call to call; not to
   * be called when full.
   */
  add(lastIndex: LogIndex, bytes: number): void {
    assert(!this.full(), "a message was added to a full in-flight window");
    if (this.#count === this.#lastIndexes.length) this.#grow();
    let at = this.#start + this.#count;
    if (at >= this.#lastIndexes.length) at -= this.#lastIndexes.length;
    this.#lastIndexes[at] = lastIndex;
    this.#sizes[at] = bytes;
    this.#count += 1;
    this.#bytes += bytes;
  }

  /** Frees each message whose last entry is at or below `index`. */
  freeTo(index: LogIndex): void {
    while (this.#count > 0 && (this.#lastIndexes[this.#start] as LogIndex) <= index) {
      this.#bytes -= this.#sizes[this.#start] as number;
      this.#count -= 1;
      if (this.#width < this.#max) this.#width += 1;
      this.#start += 1;
      if (this.#start === this.#lastIndexes.length) this.#start = 0;
    }
    if (this.#count === 0) this.#start = 0;
  }

  /**
   * After one lost or reordered append, the follower rejects all later ones. The leader therefore
   * resends slowly at first.
   */
  narrow(): void {
    this.#width = 1;
  }

  /** Nothing is in flight any more. */
  reset(): void {
    this.#start = 0;
    this.#count = 0;
    this.#bytes = 0;
  }

  /**
   * Recomputes the counters (test/failure-catalogue.md: I13, BR21) and checks the order.
   * Costly.
   */
  check(): void {
    let bytes = 0;
    let before = -1;
    let bytesBeforeLast = 0;
    for (let i = 0; i < this.#count; i++) {
      const at = (this.#start + i) % this.#lastIndexes.length;
      const index = this.#lastIndexes[at] as LogIndex;
      assert(index > before, "in-flight messages are out of order", { before, index });
      before = index;
      bytesBeforeLast = bytes;
      bytes += this.#sizes[at] as number;
    }
    assert(bytes === this.#bytes, "in-flight bytes differ from the recomputed sum", { counted: this.#bytes, recomputed: bytes });
    assert(this.#count <= this.#max && (this.#count === 0 || bytesBeforeLast < this.#bytesMax), "the in-flight window exceeds its limits");
  }

  #grow(): void {
    const capacity = Math.min(this.#max, Math.max(8, this.#lastIndexes.length * 2));
    const lastIndexes = new Array<LogIndex>(capacity).fill(0);
    const sizes = new Array<number>(capacity).fill(0);
    for (let i = 0; i < this.#count; i++) {
      const at = (this.#start + i) % this.#lastIndexes.length;
      lastIndexes[i] = this.#lastIndexes[at] as LogIndex;
      sizes[i] = this.#sizes[at] as number;
    }
    this.#start = 0;
    this.#lastIndexes = lastIndexes;
    this.#sizes = sizes;
  }
}
