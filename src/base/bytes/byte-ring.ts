/**
 * A lock-free, single-producer, single-consumer byte ring in shared memory.
 *
 * Neither side blocks here. An idle side sets a flag, and the other side then wakes it through a
 * callback. A side that is awake costs the other nothing. No wake-up is lost: the idle side sets
 * its flag and then checks the ring again, while the other side updates the ring and then checks
 * the flag. `Atomics` are sequentially consistent, so at least one side sees the other's write.
 */

/** The header words, each in its own CPU cache line because two threads write to them. */
const WRITTEN = 0;
const READ = 16;
const READER_SLEEPS = 32;
const WRITER_WAITS = 48;
const HEAD_BYTES = 256;

/** Memory for a ring that holds `capacity` bytes, a power of two. */
export function ringMemory(capacity: number): SharedArrayBuffer {
  if (capacity < 4 || capacity > 2 ** 30 || (capacity & (capacity - 1)) !== 0) {
    throw new RangeError("the capacity of a ring must be a power of two, from 4 to 2^30");
  }
  return new SharedArrayBuffer(HEAD_BYTES + capacity);
}

/** The state that both sides share. Positions count all bytes ever written or read, modulo 2^32. */
class Ring {
  protected readonly head: Int32Array;
  protected readonly bytes: Uint8Array;
  protected readonly wake: () => void;

  /** @param wake wakes the other side, which may be awake by then */
  constructor(memory: SharedArrayBuffer, wake: () => void) {
    this.head = new Int32Array(memory, 0, HEAD_BYTES / 4);
    this.bytes = new Uint8Array(memory, HEAD_BYTES);
    this.wake = wake;
  }

  /** Wakes the other side if its flag is set. Only the first of several calls does so. */
  protected wakeIf(announced: number): void {
    if (Atomics.load(this.head, announced) === 1 && Atomics.exchange(this.head, announced, 0) === 1) this.wake();
  }
}

export class RingWriter extends Ring {
  #written = Atomics.load(this.head, WRITTEN);

  /**
   * Writes as much of `bytes` as fits and returns the count. After a partial write, the writer is
   * woken when there is space.
   */
  write(bytes: Uint8Array): number {
    let room = this.#room();
    if (room < bytes.length) {
      Atomics.store(this.head, WRITER_WAITS, 1);
      room = this.#room();
      if (room >= bytes.length) Atomics.store(this.head, WRITER_WAITS, 0);
    }
    const length = Math.min(room, bytes.length);
    if (length === 0) return 0;
    const at = this.#written & (this.bytes.length - 1);
    const first = Math.min(length, this.bytes.length - at);
    this.bytes.set(first === bytes.length ? bytes : bytes.subarray(0, first), at);
    if (first < length) this.bytes.set(bytes.subarray(first, length), 0);
    this.#written = (this.#written + length) | 0;
    Atomics.store(this.head, WRITTEN, this.#written);
    this.wakeIf(READER_SLEEPS);
    return length;
  }

  #room(): number {
    return this.bytes.length - ((this.#written - Atomics.load(this.head, READ)) >>> 0);
  }
}

export class RingReader extends Ring {
  #read = Atomics.load(this.head, READ);
  #sleeps = false;

  /** Returns a copy of all available bytes, or undefined if there are none. */
  read(): Uint8Array<ArrayBuffer> | undefined {
    const length = (Atomics.load(this.head, WRITTEN) - this.#read) >>> 0;
    if (length === 0) return undefined;
    this.awake();
    const taken = new Uint8Array(length);
    const at = this.#read & (this.bytes.length - 1);
    const first = Math.min(length, this.bytes.length - at);
    taken.set(this.bytes.subarray(at, at + first));
    if (first < length) taken.set(this.bytes.subarray(0, length - first), first);
    this.#read = (this.#read + length) | 0;
    Atomics.store(this.head, READ, this.#read);
    this.wakeIf(WRITER_WAITS);
    return taken;
  }

  /**
   * Sets the reader's sleep flag. Returns false, with the flag cleared, if there is data to read.
   */
  sleep(): boolean {
    Atomics.store(this.head, READER_SLEEPS, 1);
    this.#sleeps = true;
    if (Atomics.load(this.head, WRITTEN) === this.#read) return true;
    this.awake();
    return false;
  }

  /**
   * Clears the sleep flag, because the reader woke for another reason. A wake-up may already be on
   * its way.
   */
  awake(): void {
    if (!this.#sleeps) return;
    this.#sleeps = false;
    Atomics.store(this.head, READER_SLEEPS, 0);
  }
}
