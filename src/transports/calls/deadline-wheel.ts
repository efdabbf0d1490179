import type { Clock, Timer } from "../../base/clock.ts";

/** An object with a deadline. The wheel owns these fields while the object is in it. */
export interface Timed {
  /** Monotonic ms. */
  deadlineMs: number;
  /** The position in the wheel, or -1. */
  wheelSlot: number;
  wheelIndex: number;
  /** Called when the deadline has passed, after removal from the wheel. Must not throw. */
  deadlinePassed(): void;
}

const SLOTS = 512;
const SLOT_MS = 16;

/**
 * A timing wheel for call deadlines (Varghese and Lauck, "Hashed and hierarchical timing wheels").
 * Nearly every call ends before its deadline, so adding and removing must be cheaper than a timer
 * per call. A deadline may fire up to {@link SLOT_MS} late. Each slot of the ring covers one tick
 * per revolution, and entries that are due in a later revolution are skipped.
 */
export class DeadlineWheel {
  readonly #clock: Clock;
  readonly #slots: Timed[][] = Array.from({ length: SLOTS }, () => []);
  #size = 0;
  /** The last tick that was processed. */
  #tick = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get size(): number {
    return this.#size;
  }

  /** `entry.deadlineMs` must be set, and the entry must not be in a wheel. */
  add(entry: Timed): void {
    if (this.#size === 0) this.#tick = Math.floor(this.#clock.monotonicMs() / SLOT_MS);
    const tick = Math.max(Math.ceil(entry.deadlineMs / SLOT_MS), this.#tick + 1);
    const at = tick % SLOTS;
    const slot = this.#slots[at] as Timed[];
    entry.wheelSlot = at;
    entry.wheelIndex = slot.length;
    slot.push(entry);
    this.#size += 1;
    this.#timer ??= this.#clock.timer(SLOT_MS, this.#advance);
  }

  /** Does nothing if the entry is not in the wheel. */
  remove(entry: Timed): void {
    if (entry.wheelSlot < 0) return;
    const slot = this.#slots[entry.wheelSlot] as Timed[];
    const last = slot.pop() as Timed;
    if (last !== entry) {
      slot[entry.wheelIndex] = last;
      last.wheelIndex = entry.wheelIndex;
    }
    entry.wheelSlot = -1;
    this.#size -= 1;
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const slot of this.#slots) {
      for (const entry of slot) entry.wheelSlot = -1;
      slot.length = 0;
    }
    this.#size = 0;
  }

  readonly #advance = (): void => {
    this.#timer = undefined;
    const nowMs = this.#clock.monotonicMs();
    const tick = Math.floor(nowMs / SLOT_MS);
    const due: Timed[] = [];
    for (let visited = 0; this.#tick < tick && visited < SLOTS; visited++) {
      this.#tick += 1;
      const slot = this.#slots[this.#tick % SLOTS] as Timed[];
      for (let i = slot.length - 1; i >= 0; i--) {
        const entry = slot[i] as Timed;
        if (entry.deadlineMs > nowMs) continue;
        this.remove(entry);
        due.push(entry);
      }
    }
    this.#tick = Math.max(this.#tick, tick);
    for (const entry of due) entry.deadlinePassed();
    if (this.#size > 0) this.#timer ??= this.#clock.timer(SLOT_MS, this.#advance);
  };
}
