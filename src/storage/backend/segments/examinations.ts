/**
 * Chooses the sealed segments that are examined for a better dictionary.
 *
 * An examination costs as much as compressing the segment, and under a steady load each finds what
 * the last one found. So after a futile one, most segments that compress about as well are skipped.
 * A useful one shows that the load has changed, and the skipped segments become due again.
 */

/** At least one in so many segments is examined. */
export const ALIKE_SEGMENTS = 8;
/** Two segments are alike if their compressed shares differ by less than this factor. */
const ALIKE_FACTOR = 1.1;

/** `share` is the part of a segment's values that remains after compression. */
export class Examinations {
  /** Planned or examined since the store was opened. */
  readonly #done = new WeakSet<object>();
  #skipped = new WeakSet<object>();
  #futileShare = 0;
  #skipsLeft = 0;

  isDone(segment: object): boolean {
    return this.#done.has(segment);
  }

  skips(segment: object, share: number): boolean {
    if (this.#skipped.has(segment)) return true;
    if (this.#skipsLeft === 0 || share > this.#futileShare * ALIKE_FACTOR || share < this.#futileShare / ALIKE_FACTOR) return false;
    this.#skipsLeft -= 1;
    this.#skipped.add(segment);
    return true;
  }

  wasPlanned(segment: object): void {
    this.#done.add(segment);
  }

  wasFutile(segment: object, share: number): void {
    this.#done.add(segment);
    this.#futileShare = share;
    this.#skipsLeft = ALIKE_SEGMENTS - 1;
  }

  wasUseful(): void {
    this.#skipped = new WeakSet();
    this.#skipsLeft = 0;
  }
}
