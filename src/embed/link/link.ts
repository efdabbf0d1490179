/**
 * Carries frames between two threads, with one ring buffer per direction and a wake-up message
 * ("bell") for a sleeping side.
 *
 * A postMessage wakes an event loop but costs more than the call itself. A side that was just busy
 * therefore polls its ring for a few event-loop iterations before it sleeps. Polling pays off only
 * if both threads have a CPU, so it backs off on a loaded machine. An idle side uses no CPU.
 */

import { availableParallelism } from "node:os";
import { performance } from "node:perf_hooks";
import { RingReader, RingWriter, ringMemory } from "../../base/bytes/byte-ring.ts";
import { realTimers } from "../../base/system/timers.ts";
import { FrameQueue, FrameReader, type OnFrame } from "./frames.ts";

/** About as much as a busy side reads in one event-loop iteration. */
const RING_BYTES = 256 * 1024;
/**
 * How long a side polls before it sleeps. On a single CPU, polling would only block the other side.
 */
const POLL_MS = availableParallelism() > 1 ? 0.1 : 0;
/** Data that arrives this soon, including wake-up latency, could have been caught by polling. */
const SOON_MS = 3 * POLL_MS;
/** The maximum polling backoff, in waits. */
const SKIPS_MAX = 4096;
const FEW_BYTES = 2048;
/**
 * Backpressure limits for queued bytes, excluding the last frame. Above them, a caller starts no
 * call and a member reads none.
 */
const WAITING_BYTES_MAX = { caller: 256 * 1024 * 1024, member: 8 * 1024 * 1024 } as const;

/** The message that wakes the other side of a link. */
export const BELL = 0;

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
  /** True if an iteration is already scheduled. */
  #awake = false;
  #flushing = false;
  /** When something last came or went. */
  #activeMs = 0;
  /** Whether to poll the next time the ring is empty. */
  #polls = false;
  /** Waits left until polling resumes. `#skipsNext` is the backoff after the next failed poll. */
  #skips = 0;
  #skipsNext = 1;
  #whenEmpty: (() => void)[] = [];

  readonly #later: (flush: () => void) => void;

  /**
   * @param ring makes the other side call {@link woken} from its event loop
   * @param later schedules the flush. Default: after the current event's promises, which often add
   * more frames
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

  /** Queues a frame for the next flush. */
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
    if (!this.#awake) this.#poll();
  }

  /** Reads the remaining frames, for example after the other side has exited. */
  readLast(): void {
    for (let bytes = this.#reader.read(); bytes !== undefined; bytes = this.#reader.read()) this.#frames.read(bytes);
  }

  readonly #flush = (): void => {
    this.#flushing = false;
    this.#drain();
    this.#activeMs = performance.now();
    // The response may arrive sooner than a wake-up would.
    if (this.#polls && !this.#awake) {
      this.#reader.awake();
      this.#stayAwake();
    }
  };

  readonly #poll = (): void => {
    this.#awake = false;
    if (this.#queue.length > 0) this.#drain();
    // The caller always reads, so a congested member is woken when there is space.
    if (this.#side === "member" && this.congested) return;
    const bytes = this.#reader.read();
    const nowMs = performance.now();
    const quietMs = nowMs - this.#activeMs;
    if (bytes !== undefined) {
      this.#came(quietMs);
      this.#activeMs = nowMs;
      this.#frames.read(bytes);
      // After a large read, more data is likely.
      if (this.#polls || bytes.length > FEW_BYTES || !this.#reader.sleep()) this.#stayAwake();
      return;
    }
    if (this.#polls && quietMs >= POLL_MS) this.#backOffPolling();
    if (this.#polls || !this.#reader.sleep()) this.#stayAwake();
  };

  #came(quietMs: number): void {
    if (this.#polls) this.#skipsNext = Math.max(1, this.#skipsNext / 2);
    else if (this.#skips > 0) this.#skips -= 1;
    else this.#polls = quietMs < SOON_MS;
  }

  /** Backs off steeply, because one failed poll costs as much as several successful ones save. */
  #backOffPolling(): void {
    this.#polls = false;
    this.#skips = this.#skipsNext;
    this.#skipsNext = Math.min(8 * this.#skipsNext, SKIPS_MAX);
  }

  #stayAwake(): void {
    this.#awake = true;
    realTimers.setImmediate(this.#poll);
  }

  #drain(): void {
    this.#queue.drain(this.#writer);
    if (this.#queue.length > 0 || this.#whenEmpty.length === 0) return;
    const waiting = this.#whenEmpty;
    this.#whenEmpty = [];
    for (const resolve of waiting) resolve();
  }
}
