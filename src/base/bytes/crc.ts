/** Checksums by table, eight bytes per step ("slicing by 8"), for either polynomial. */

/**
 * `count` tables of 256 entries in one: entry `k * 256 + b` is the sum of byte `b` followed by `k`
 * zero bytes. `polynomial` is the reflected one.
 */
export function crcTable(polynomial: number, count = 8): Int32Array {
  const table = new Int32Array(count * 256);
  for (let byte = 0; byte < 256; byte += 1) {
    let sum = byte;
    for (let bit = 0; bit < 8; bit += 1) sum = (sum & 1) === 1 ? (sum >>> 1) ^ polynomial : sum >>> 1;
    table[byte] = sum;
  }
  for (let at = 256; at < table.length; at += 1) {
    const before = table[at - 256] as number;
    table[at] = (before >>> 8) ^ (table[before & 0xff] as number);
  }
  return table;
}

/**
 * The sum of `bytes[from, to)` as an unsigned 32-bit number. `seed` is the sum of what came before,
 * 0 at the start.
 */
export function crc(table: Int32Array, bytes: Uint8Array, seed: number, from: number, to: number): number {
  let sum = ~seed;
  let at = from;
  for (const end = to - 7; at < end; at += 8) {
    sum ^= (bytes[at] as number) | ((bytes[at + 1] as number) << 8) | ((bytes[at + 2] as number) << 16) | ((bytes[at + 3] as number) << 24);
    sum =
      (table[1792 + (sum & 0xff)] as number) ^
      (table[1536 + ((sum >>> 8) & 0xff)] as number) ^
      (table[1280 + ((sum >>> 16) & 0xff)] as number) ^
      (table[1024 + (sum >>> 24)] as number) ^
      (table[768 + (bytes[at + 4] as number)] as number) ^
      (table[512 + (bytes[at + 5] as number)] as number) ^
      (table[256 + (bytes[at + 6] as number)] as number) ^
      (table[bytes[at + 7] as number] as number);
  }
  for (; at < to; at += 1) sum = (sum >>> 8) ^ (table[(sum ^ (bytes[at] as number)) & 0xff] as number);
  return ~sum >>> 0;
}
