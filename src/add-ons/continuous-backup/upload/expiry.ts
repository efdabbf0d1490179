/**
 * Decides when to prune and which snapshots have expired, without trusting one reading of a clock.
 *
 * Age counts only if two readings of the clock agree, and the longest pause counts only in part.
 * Just after a start, the second reading is the time of the last snapshot of an earlier process.
 */
import type { Clock } from "../../../base/clock.ts";
import type { BackupConfig } from "../../../config/backup-settings.ts";
import type { Point } from "../format/names.ts";

/** A wall clock that is ahead for less than this makes nothing expire. */
const PERIOD_MS_MAX = 600_000;

type Settings = Pick<BackupConfig, "retentionMs" | "snapshotIntervalMs">;

export class Expiry {
  readonly #clock: Clock;
  readonly #settings: Settings;
  readonly #startedMs: number;
  #last: { readonly monotonicMs: number; readonly wallMs: number };

  constructor(clock: Clock, settings: Settings) {
    this.#clock = clock;
    this.#settings = settings;
    this.#startedMs = clock.monotonicMs();
    this.#last = { monotonicMs: this.#startedMs, wallMs: clock.wallMs() };
  }

  get isDue(): boolean {
    const { retentionMs } = this.#settings;
    return retentionMs > 0 && this.#clock.monotonicMs() - this.#last.monotonicMs >= Math.min(retentionMs / 10, PERIOD_MS_MAX);
  }

  /**
   * The expired ones of `snapshots`, which are oldest first. Begins the next period. Before a period
   * has passed, the second reading is `earlierMs`, a time that another process has recorded.
   */
  expired<P extends Pick<Point, "timeMs">>(snapshots: readonly P[], earlierMs: number = Number.NEGATIVE_INFINITY): P[] {
    const { retentionMs, snapshotIntervalMs } = this.#settings;
    const [monotonicMs, wallMs] = [this.#clock.monotonicMs(), this.#clock.wallMs()];
    const nowMs = Math.min(wallMs, this.isDue ? this.#last.wallMs + monotonicMs - this.#last.monotonicMs : earlierMs);
    this.#last = { monotonicMs, wallMs };
    // A time in the future, or before its predecessor's, comes from a wrong clock.
    let latestMs = Number.NEGATIVE_INFINITY;
    const times = snapshots.map(({ timeMs }) => {
      if (timeMs > nowMs || timeMs < latestMs) return undefined;
      latestMs = timeMs;
      return timeMs;
    });
    // The longest pause may be the jump of a clock that has stayed wrong, so only part of it counts.
    const pauseMsMax = Math.min(2 * snapshotIntervalMs, retentionMs / 2);
    let [doubtfulMs, laterMs, limitMs] = [0, nowMs, Math.max(pauseMsMax, monotonicMs - this.#startedMs)];
    for (let at = times.length - 1; at >= 0; at--) {
      const timeMs = times[at];
      if (timeMs === undefined) continue;
      doubtfulMs = Math.max(doubtfulMs, laterMs - timeMs - limitMs);
      if (nowMs - timeMs - doubtfulMs >= retentionMs) return snapshots.slice(0, at + 1);
      [laterMs, limitMs] = [timeMs, pauseMsMax];
    }
    return [];
  }
}
