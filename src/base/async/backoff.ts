/** Exponential backoff: `firstMs` before the first retry, and twice as long before each further one. */
export function backoffMs(retries: number, firstMs: number, maxMs: number): number {
  // The bound keeps a first pause of 0 from being multiplied by infinity.
  return Math.min(firstMs * 2 ** Math.min(retries, 64), maxMs);
}
