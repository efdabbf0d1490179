/**
 * CRC-32C (Castagnoli), the checksum of etcd's HashKV. Our own, because the platform only offers
 * the IEEE polynomial.
 */
import { crc, crcTable } from "./crc.ts";

/** Built on first use, because most programs never need it. */
let table: Int32Array | undefined;

/**
 * The sum of `bytes[from, to)` as an unsigned 32-bit number. `seed` is the sum of what came before,
 * 0 at the start.
 */
export function crc32c(bytes: Uint8Array, seed = 0, from = 0, to = bytes.length): number {
  table ??= crcTable(0x82f63b78);
  return crc(table, bytes, seed, from, to);
}
