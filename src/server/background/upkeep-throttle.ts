/**
 * Keeps a compaction, and the merge that follows it, from delaying writes. While writes arrive,
 * each step is followed by a pause of a multiple of its duration.
 *
 * Invariant: throttling never lets garbage pile up. A step is followed by a pause only if it
 * handled GAIN times as much as was written since the previous step.
 */
const GAIN = 4;
const PAUSE_FACTOR = 3;
const PAUSE_MS_MAX = 50;

export class UpkeepThrottle {
  #written: number | undefined;

  /**
   * The pause after a step that took `busyMs`. `handled` and `written`, the store's running total,
   * have the same unit.
   */
  pauseMs(busyMs: number, handled: number, written: number): number {
    const since = written - (this.#written ?? written);
    this.#written = written;
    return since > 0 && since * GAIN <= handled ? Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * busyMs) : 0;
  }
}
