/** Positions of changes in their order, side by side. */
export interface Positions {
  readonly mains: Float64Array;
  readonly subs: Uint32Array;
}

/** Where the first one stands that is not before (main, sub); their number if all are. */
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
