/**
 * CRC-32C (Castagnoli), the checksum of etcd's HashKV. Node's `zlib.crc32c` is faster, but Bun
 * and Deno lack it, and a member runs there too.
 */
import { crc, crcTable } from "./crc.ts";

/** From this length, reading words through a DataView repays the cost of creating it. */
const WIDE_BYTES_MIN = 256;

type WideSum = (words: DataView, seed: number) => number;

/** Built on first use, because most programs never need them. */
let table: Int32Array | undefined;
let wide: WideSum | undefined;

/**
 * The sum of `bytes[from, to)` as an unsigned 32-bit number. `seed` is the sum of what came before,
 * 0 at the start.
 */
export function crc32c(bytes: Uint8Array, seed = 0, from = 0, to = bytes.length): number {
  table ??= crcTable(0x82f63b78, 16);
  if (to - from < WIDE_BYTES_MIN) return crc(table, bytes, seed, from, to);
  wide ??= wideSum(table);
  const end = to - ((to - from) % 16);
  return crc(table, bytes, wide(new DataView(bytes.buffer, bytes.byteOffset + from, end - from), seed), end, to);
}

/** Sixteen bytes per step. V8 treats a captured table as a constant, and omits its bounds checks. */
function wideSum(sums: Int32Array): WideSum {
  const ofWord = (base: number, word: number): number =>
    (sums[base + 768 + (word & 0xff)] as number) ^
    (sums[base + 512 + ((word >>> 8) & 0xff)] as number) ^
    (sums[base + 256 + ((word >>> 16) & 0xff)] as number) ^
    (sums[base + (word >>> 24)] as number);
  return (words, seed) => {
    let sum = ~seed;
    for (let at = 0, end = words.byteLength; at < end; at += 16) {
      sum =
        ofWord(0, words.getInt32(at + 12, true)) ^
        ofWord(1024, words.getInt32(at + 8, true)) ^
        ofWord(2048, words.getInt32(at + 4, true)) ^
        ofWord(3072, words.getInt32(at, true) ^ sum);
    }
    return ~sum;
  };
}
