/**
 * Chooses the sealed segments that are examined for a better dictionary.
 *
 * An examination costs as much as compressing the segment, and under a steady load each finds what
 * the last one found. So after a futile one, the next segments are skipped while they compress
 * about as well. The segment in which a load changes has the worst dictionary. So once a change
 * shows, the segments that were skipped since the last futile examination are examined after all.
 */

/** At least one in so many segments is examined. */
export const ALIKE_SEGMENTS = 8;
/** Two segments are alike if their compressed shares differ by less than this factor. */
const ALIKE_FACTOR = 1.1;

type Examination = "due" | "skipped" | "done";

/** `share` is the part of a segment's values that remains after compression. */
export class Examinations {
  /** The segments that were seen since the store was opened. */
  readonly #states = new WeakMap<object, Examination>();
  #newest: object | undefined;
  /** The share of the newest segment that was examined, while the load has not changed since. */
  #futileShare: number | undefined;
  #skipped: object[] = [];

  /** Call it for every sealed segment, in their order. */
  stateOf(segment: object, share: number): Examination {
    const known = this.#states.get(segment);
    if (known !== undefined) return known;
    const futile = this.#futileShare;
    const isAlike = futile !== undefined && share < futile * ALIKE_FACTOR && share > futile / ALIKE_FACTOR;
    if (!isAlike) this.loadChanged();
    const state = isAlike && this.#skipped.length < ALIKE_SEGMENTS - 1 ? "skipped" : "due";
    if (state === "skipped") this.#skipped.push(segment);
    this.#states.set(segment, state);
    this.#newest = segment;
    return state;
  }

  /** Only a lower share shows a change, because a segment's first rows have no dictionary. */
  seeActive(share: number): void {
    if (this.#futileShare !== undefined && share < this.#futileShare / ALIKE_FACTOR) this.loadChanged();
  }

  wasPlanned(segment: object): void {
    this.#states.set(segment, "done");
  }

  wasFutile(segment: object, share: number): void {
    this.#states.set(segment, "done");
    if (segment !== this.#newest) return;
    this.#futileShare = share;
    this.#skipped = [];
  }

  /** A useful examination shows that too. */
  loadChanged(): void {
    for (const segment of this.#skipped.splice(0)) if (this.#states.get(segment) === "skipped") this.#states.set(segment, "due");
    this.#futileShare = undefined;
  }
}
