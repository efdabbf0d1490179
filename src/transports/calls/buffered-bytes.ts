import type { BytePool } from "../../base/async/byte-pool.ts";

const BYTES_MAX = 512 * 1024 ** 2;
/** Twice the JSON text of the largest request. */
const REQUESTS_MIN = 8;

/**
 * The limit on partly received requests of all connections. A large request waits for the pool with
 * only its first bytes, so this rejects requests only when hundreds wait in a small container.
 */
export function bufferedBytesMax(pool: BytePool | undefined, maxRequestBytes: number): number {
  return Math.min(BYTES_MAX, (pool?.capacityBytes ?? BYTES_MAX) + REQUESTS_MIN * maxRequestBytes);
}
