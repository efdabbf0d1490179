/**
 * Maps revisions to wall-clock times. etcd stores no time with a revision, so the member samples
 * its current revision once a second and downsamples old samples. Times are by this member's clock.
 * Revisions written while it was down have no time.
 */

/** Samples up to `ageMs` old are at least `everyMs` apart. */
const STEPS = [
  { ageMs: 3_600_000, everyMs: 1000 },
  { ageMs: 7 * 24 * 3_600_000, everyMs: 60_000 },
  { ageMs: Number.POSITIVE_INFINITY, everyMs: 3_600_000 },
] as const;
const NOTES_MAX = 25_000;
/** Samples up to this many intervals apart do not count as a gap, since the machine may be busy. */
const TOLERANCE = 2.5;
/** The number of samples added between two downsampling passes. */
const DOWNSAMPLE_AFTER = 600;

export interface TimesImage {
  readonly revisions: readonly number[];
  readonly times: readonly number[];
}

export class RevisionTimes {
  #revisions: number[] = [];
  #times: number[] = [];
  /** The last time that the newest revision was confirmed as current. */
  #checkedMs = 0;
  #added = 0;

  /** Loads a saved image. An invalid image is treated as empty. */
  static from(image: unknown): RevisionTimes {
    const loaded = new RevisionTimes();
    const { revisions, times } = Object(image) as Partial<Record<keyof TimesImage, unknown>>;
    if (isAscending(revisions) && isAscending(times) && revisions.length === times.length) {
      loaded.#revisions = [...revisions];
      loaded.#times = [...times];
      loaded.#checkedMs = times.at(-1) ?? 0;
    }
    return loaded;
  }

  get image(): TimesImage {
    return { revisions: this.#revisions, times: this.#times };
  }

  get size(): number {
    return this.#revisions.length;
  }

  get oldest(): { readonly revision: number; readonly time: number } | undefined {
    return this.#at(0);
  }

  get newest(): { readonly revision: number; readonly time: number } | undefined {
    return this.#at(this.#revisions.length - 1);
  }

  /** Records the current revision. Call this at least once a second. */
  note(revision: number, nowMs: number): void {
    const last = this.newest;
    // The store was replaced or the clock went backward, so start over.
    if (last !== undefined && (revision < last.revision || nowMs < last.time)) {
      this.#revisions = [];
      this.#times = [];
    } else if (last !== undefined && revision === last.revision) {
      this.#checkedMs = nowMs;
      return;
    } else if (last !== undefined && this.#checkedMs > last.time) this.#push(last.revision, this.#checkedMs);
    this.#push(revision, nowMs);
    this.#checkedMs = nowMs;
    this.#added += 1;
    if (this.#added >= DOWNSAMPLE_AFTER) this.#downsample(nowMs);
  }

  /**
   * When `revision` was written. The result is late by at most the sampling interval for its age.
   */
  timeOf(revision: number, nowMs: number): number | undefined {
    const at = lowerBound(this.#revisions, revision);
    const time = this.#times[at];
    const before = this.#times[at - 1];
    if (time === undefined || before === undefined) return undefined;
    return time - before <= TOLERANCE * everyMs(nowMs - before) ? time : undefined;
  }

  /** The revision that was current at `time`. */
  revisionAt(time: number): number | undefined {
    const at = lowerBound(this.#times, time + 1) - 1;
    return at < 0 || time > this.#checkedMs ? undefined : this.#revisions[at];
  }

  #at(i: number): { readonly revision: number; readonly time: number } | undefined {
    const revision = this.#revisions[i];
    return revision === undefined ? undefined : { revision, time: this.#times[i] as number };
  }

  #push(revision: number, time: number): void {
    this.#revisions.push(revision);
    this.#times.push(time);
  }

  /**
   * Drops each sample whose neighbors are close enough together. This keeps the boundaries of gaps
   * and idle periods.
   */
  #downsample(nowMs: number): void {
    this.#added = 0;
    const revisions: number[] = [];
    const times: number[] = [];
    const { length } = this.#times;
    for (let i = 0; i < length; i += 1) {
      const time = this.#times[i] as number;
      const kept = times.at(-1);
      const next = this.#times[i + 1];
      if (kept !== undefined && next !== undefined && next - kept <= everyMs(nowMs - kept)) continue;
      revisions.push(this.#revisions[i] as number);
      times.push(time);
    }
    this.#revisions = revisions.slice(-NOTES_MAX);
    this.#times = times.slice(-NOTES_MAX);
  }
}

function everyMs(ageMs: number): number {
  return STEPS.find((step) => ageMs <= step.ageMs)?.everyMs ?? STEPS[2].everyMs;
}

function isAscending(list: unknown): list is readonly number[] {
  return Array.isArray(list) && list.every((one, i) => Number.isSafeInteger(one) && (i === 0 || one >= list[i - 1]));
}

/** The index of the first number that is at least `wanted`. */
function lowerBound(list: readonly number[], wanted: number): number {
  let low = 0;
  let high = list.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((list[middle] as number) < wanted) low = middle + 1;
    else high = middle;
  }
  return low;
}
