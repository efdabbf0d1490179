/**
 * CRC-32C (Castagnoli), the checksum of etcd's HashKV. Our own, because the platform only offers
 * the IEEE polynomial.
 */
import { crc, crcTable } from "./crc.ts";

/** From this length, reading words through a DataView repays the cost of creating it. */
const WIDE_BYTES_MIN = 256;

/** Built on first use, because most programs never need it. */
let table: Int32Array | undefined;

/**
 * The sum of `bytes[from, to)` as an unsigned 32-bit number. `seed` is the sum of what came before,
 * 0 at the start.
 */
export function crc32c(bytes: Uint8Array, seed = 0, from = 0, to = bytes.length): number {
  table ??= crcTable(0x82f63b78, 16);
  if (to - from < WIDE_BYTES_MIN) return crc(table, bytes, seed, from, to);
  const end = to - ((to - from) % 16);
  return crc(table, bytes, wide(table, new DataView(bytes.buffer, bytes.byteOffset + from, end - from), seed), end, to);
}

/** Sixteen bytes per step. */
function wide(sums: Int32Array, words: DataView, seed: number): number {
  let sum = ~seed;
  for (let at = 0, end = words.byteLength; at < end; at += 16) {
    sum =
      ofWord(sums, 0, words.getInt32(at + 12, true)) ^
      ofWord(sums, 1024, words.getInt32(at + 8, true)) ^
      ofWord(sums, 2048, words.getInt32(at + 4, true)) ^
      ofWord(sums, 3072, words.getInt32(at, true) ^ sum);
  }
  return ~sum;
}

function ofWord(sums: Int32Array, base: number, word: number): number {
  return (
    (sums[base + 768 + (word & 0xff)] as number) ^
    (sums[base + 512 + ((word >>> 8) & 0xff)] as number) ^
    (sums[base + 256 + ((word >>> 16) & 0xff)] as number) ^
    (sums[base + (word >>> 24)] as number)
  );
}
