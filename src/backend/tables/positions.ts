/** Sorted change positions, as parallel arrays. */
export interface Positions {
  readonly mains: Float64Array;
  readonly subs: Uint32Array;
}

/** The index of the first position at or after (main, sub); the length if there is none. */
export function firstFrom({ mains, subs }: Positions, main: number, sub: number): number {
  let low = 0;
  let high = mains.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const other = mains[middle] as number;
    if (other < main || (other === main && (subs[middle] as number) < sub)) low = middle + 1;
    else high = middle;
  }
  return low;
}
