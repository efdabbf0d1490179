/**
 * Keeps a compaction, a merge or a save of the index from delaying writes. While writes arrive,
 * each step is followed by a pause of a multiple of its duration.
 *
 * Members apply the same log, so they reach each threshold together. To keep a quorum from working
 * at the same time, each member first takes the longest pauses for a time of its own.
 *
 * Invariant: throttling never lets garbage pile up. A step is followed by a pause only once the
 * steps have handled GAIN times as much as was written meanwhile.
 */
import type { MemberId } from "../../base/ids.ts";

const GAIN = 4;
const PAUSE_FACTOR = 3;
const PAUSE_MS_MAX = 50;
/** Under a light load most steps see no write, so a write counts for this much further work. */
const MEMORY_MS = 100;

/** Under a light load, a merge or a save of the index usually takes less than this. */
const STAGGER_MS = 2000;

/** How long this member lets the others work first. */
export function staggerMsOf(self: MemberId, voters: readonly MemberId[]): number {
  return STAGGER_MS * voters.filter((id) => id < self).length;
}

export class UpkeepThrottle {
  #staggerMs: number;
  #written: number | undefined;
  #owed = 0;
  #busyMsSinceWrite = Number.POSITIVE_INFINITY;

  constructor(staggerMs = 0) {
    this.#staggerMs = staggerMs;
  }

  /**
   * The pause after a step that took `busyMs`. `handled` and `written`, the store's running total,
   * have the same unit.
   */
  pauseMs(busyMs: number, handled: number, written: number): number {
    const since = written - (this.#written ?? written);
    this.#written = written;
    this.#busyMsSinceWrite = since > 0 ? 0 : this.#busyMsSinceWrite + busyMs;
    this.#owed = Math.max(0, this.#owed + since * GAIN - handled);
    if (this.#busyMsSinceWrite >= MEMORY_MS || this.#owed > 0) return 0;
    if (this.#staggerMs <= 0) return Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * busyMs);
    this.#staggerMs -= PAUSE_MS_MAX;
    // Otherwise short steps would keep waiting for seconds after the last write.
    this.#busyMsSinceWrite += PAUSE_MS_MAX;
    return PAUSE_MS_MAX;
  }
}
