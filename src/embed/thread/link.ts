/**
 * The way of frames between two threads: a ring for each direction, and a bell for a side that sleeps.
 *
 * A message from thread to thread wakes a sleeping event loop, but costs more than the call that it is for. So a side that has just been busy looks into its ring for some turns before it goes to sleep.
 * That pays where both threads have a processor; on a crowded machine it only takes the other's, and is soon given up. A side that is left alone costs nothing.
 */
import { availableParallelism } from "node:os";
import { RingReader, RingWriter, ringMemory } from "../../base/byte-ring.ts";
import { FrameQueue, FrameReader, type OnFrame } from "./frames.ts";

/** As much as a busy side takes in one turn. */
const RING_BYTES = 256 * 1024;
/** How long a side looks for more before it sleeps. Two that share a processor would only keep each other from it. */
const LOOK_MS = availableParallelism() > 1 ? 0.1 : 0;
/** What comes this soon, and that is with the time that the bells take, might have been seen by looking. */
const SOON_MS = 3 * LOOK_MS;
/** For so many waits nobody looks at most. */
const SKIPS_MAX = 4096;
const FEW_BYTES = 2048;
/** What may wait to cross, beside the last frame: behind more, a caller begins no call, and a member reads none. */
const WAITING_BYTES_MAX = { caller: 256 * 1024 * 1024, member: 8 * 1024 * 1024 } as const;

/** What both sides are given. */
export interface LinkMemory {
  readonly toMember: SharedArrayBuffer;
  readonly toCaller: SharedArrayBuffer;
}

export function linkMemory(): LinkMemory {
  return { toMember: ringMemory(RING_BYTES), toCaller: ringMemory(RING_BYTES) };
}

export class Link {
  readonly #side: "caller" | "member";
  readonly #queue = new FrameQueue();
  readonly #frames: FrameReader;
  readonly #writer: RingWriter;
  readonly #reader: RingReader;
  /** A turn will come by itself. */
  #awake = false;
  #flushing = false;
  /** When something last came or went. */
  #activeMs = 0;
  /** The next time that there is nothing, it looks for more. */
  #looks = false;
  /** Waits until it looks again, and how many there are after the next time that it was in vain. */
  #skips = 0;
  #skipsNext = 1;
  #whenEmpty: (() => void)[] = [];

  readonly #later: (flush: () => void) => void;

  /**
   * @param ring makes the other side call {@link woken}, in a turn of its event loop
   * @param later when what was sent crosses. Default: after the promises of the present event, which often bring more
   */
  constructor(
    side: "caller" | "member",
    { toMember, toCaller }: LinkMemory,
    ring: () => void,
    onFrame: OnFrame,
    later: (flush: () => void) => void = process.nextTick,
  ) {
    this.#later = later;
    this.#side = side;
    this.#writer = new RingWriter(side === "caller" ? toMember : toCaller, ring);
    this.#reader = new RingReader(side === "caller" ? toCaller : toMember, ring);
    this.#frames = new FrameReader(onFrame);
    // Until the other side rings.
    if (!this.#reader.sleep()) this.#stayAwake();
  }

  /** The other side stands still, or cannot keep up. */
  get congested(): boolean {
    return this.#queue.length > WAITING_BYTES_MAX[this.#side];
  }

  /** Crosses at the end of this turn, with all else. */
  send(kind: number, call: number, target: number, body?: Uint8Array, extra?: string, ms?: number): void {
    if (!this.#flushing) {
      this.#flushing = true;
      this.#later(this.#flush);
    }
    this.#queue.add(kind, call, target, body, extra, ms);
  }

  /** Resolves when nothing waits to cross. */
  sent(): Promise<void> {
    if (this.#queue.length === 0) return Promise.resolve();
    return new Promise((resolve) => void this.#whenEmpty.push(resolve));
  }

  /** The other side has rung. */
  woken(): void {
    if (!this.#awake) this.#turn();
  }

  /** What is there, and be it only because the other side has ended. */
  readLast(): void {
    for (let bytes = this.#reader.read(); bytes !== undefined; bytes = this.#reader.read()) this.#frames.read(bytes);
  }

  readonly #flush = (): void => {
    this.#flushing = false;
    this.#drain();
    this.#activeMs = performance.now();
    // The answer may be quicker than sleep.
    if (this.#looks && !this.#awake) {
      this.#reader.awake();
      this.#stayAwake();
    }
  };

  readonly #turn = (): void => {
    this.#awake = false;
    if (this.#queue.length > 0) this.#drain();
    // A caller always reads, so that a member goes on: it is woken when there is room.
    if (this.#side === "member" && this.congested) return;
    const bytes = this.#reader.read();
    const nowMs = performance.now();
    const quietMs = nowMs - this.#activeMs;
    if (bytes !== undefined) {
      this.#came(quietMs);
      this.#activeMs = nowMs;
      this.#frames.read(bytes);
      // Behind much, more is likely to come.
      if (this.#looks || bytes.length > FEW_BYTES || !this.#reader.sleep()) this.#stayAwake();
      return;
    }
    if (this.#looks && quietMs >= LOOK_MS) this.#lookedInVain();
    if (this.#looks || !this.#reader.sleep()) this.#stayAwake();
  };

  #came(quietMs: number): void {
    if (this.#looks) this.#skipsNext = Math.max(1, this.#skipsNext / 2);
    else if (this.#skips > 0) this.#skips -= 1;
    else this.#looks = quietMs < SOON_MS;
  }

  /** One time in vain costs as much as several that are not give. */
  #lookedInVain(): void {
    this.#looks = false;
    this.#skips = this.#skipsNext;
    this.#skipsNext = Math.min(8 * this.#skipsNext, SKIPS_MAX);
  }

  #stayAwake(): void {
    this.#awake = true;
    setImmediate(this.#turn);
  }

  #drain(): void {
    this.#queue.drain(this.#writer);
    if (this.#queue.length > 0 || this.#whenEmpty.length === 0) return;
    const waiting = this.#whenEmpty;
    this.#whenEmpty = [];
    for (const resolve of waiting) resolve();
  }
}
