import type { KeyString } from "../../base/bytes/bytes.ts";

const NO_COLUMNS = new Float64Array(0);
/** Key-values copied between two clock checks: about 0.2 ms of work. */
export const PLACES_MAX = 1024;

/**
 * Part of a range, in key order. For each key-value it holds the place in the `WireCache`, or a gap
 * if it is not cached. The list is reused and holds only numbers, so a range allocates no object
 * per key-value.
 */
export class PlaceList {
  length = 0;
  readonly places = new Float64Array(PLACES_MAX);
  /** The revision that each was put at. */
  readonly mains = new Float64Array(PLACES_MAX);
  /** Where the index stores each place. Valid until the index changes. */
  readonly columns: Float64Array[] = [];
  readonly cells = new Int32Array(PLACES_MAX);
  /** What is missing: index in the list, key and position, side by side. */
  gaps: number[] = [];
  gapKeys: KeyString[] = [];
  gapMains: number[] = [];
  gapSubs: number[] = [];
  /** How many fit. */
  lengthMax = PLACES_MAX;
  #gapsMax = PLACES_MAX;

  /** Empties the list and sets its capacity. */
  begin(lengthMax: number, gapsMax: number): void {
    this.#gapsMax = gapsMax;
    this.length = 0;
    this.lengthMax = Math.min(PLACES_MAX, lengthMax);
    if (this.gaps.length === 0) return;
    this.gaps = [];
    this.gapKeys = [];
    this.gapMains = [];
    this.gapSubs = [];
  }

  get isFull(): boolean {
    return this.length >= this.lengthMax;
  }

  push(main: number, place: number, columns: Float64Array, cell: number): void {
    const at = this.length;
    this.columns[at] = columns;
    this.cells[at] = cell;
    this.mains[at] = main;
    this.places[at] = place;
    this.length = at + 1;
  }

  /** Updates the index after the entries have moved to consecutive places starting at `place`. */
  moved(place: number): void {
    for (let i = 0; i < this.length; i += 1) (this.columns[i] as Float64Array)[this.cells[i] as number] = place + i;
  }

  pushGap(key: KeyString, main: number, sub: number): void {
    this.gaps.push(this.length);
    this.gapKeys.push(key);
    this.gapMains.push(main);
    this.gapSubs.push(sub);
    this.push(main, 0, NO_COLUMNS, 0);
    if (this.gaps.length === this.#gapsMax) this.lengthMax = this.length;
  }
}
