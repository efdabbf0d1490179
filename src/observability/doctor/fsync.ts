/** Reads WAL fsync latency from histograms. */

/** The first bucket bound above the default heartbeat interval. A slower leader risks its role. */
export const SLOW_FSYNC_SECONDS = 0.128;

/**
 * The upper bound of the bucket with the 99th percentile, or the last bound if it is above all.
 * `buckets` are cumulative and in ascending order. Undefined without observations.
 */
export function p99Of(buckets: readonly (readonly [bound: number, count: number])[], total: number): number | undefined {
  return total === 0 ? undefined : (buckets.find(([, count]) => count >= 0.99 * total) ?? buckets.at(-1))?.[0];
}
