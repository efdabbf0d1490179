/**
 * Recovers the checksum seed of a log whose owner is unknown. A CRC can be computed backwards, so
 * every intact header reveals its seed.
 */
import { crcTable } from "../../base/bytes/crc.ts";
import type { Disk } from "../../base/disk.ts";
import { HEADER_BYTES, MAGIC } from "./record.ts";
import { type SegmentName, SegmentReader } from "./segment.ts";

interface Tables {
  /** CRC-32 (IEEE), reflected. */
  readonly sums: Int32Array;
  /** Maps a highest byte to its index in `sums`. Each highest byte occurs exactly once. */
  readonly byHighestByte: Uint8Array;
}

/** Built lazily, because logs are rarely read without a known owner. */
let tables: Tables | undefined;

function makeTables(): Tables {
  const sums = crcTable(0xedb88320).subarray(0, 256);
  const byHighestByte = new Uint8Array(256);
  for (const [i, sum] of sums.entries()) byHighestByte[sum >>> 24] = i;
  return { sums, byHighestByte };
}

const READ_BYTES = 256 << 10;
const HEADERS_MAX = 100;

/** Returns the seed that most headers use, or 0 if there are no headers. @throws a disk error */
export async function findSeed(disk: Disk, directory: string, segments: readonly SegmentName[]): Promise<number> {
  const votes = new Map<number, number>();
  for (const { name } of segments) {
    const reader = await SegmentReader.open(disk, directory, name);
    try {
      const bytes = await reader.read(0, READ_BYTES);
      const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
      for (let at = 0, found = 0; at + HEADER_BYTES <= bytes.byteLength && found < HEADERS_MAX; at += 8) {
        if (view.getUint32(at, true) !== MAGIC) continue;
        const seed = seedOf(bytes.subarray(at + 8, at + HEADER_BYTES), view.getUint32(at + 4, true));
        votes.set(seed, (votes.get(seed) ?? 0) + 1);
        found += 1;
      }
    } finally {
      await reader.close();
    }
  }
  return [...votes].reduce((best, vote) => (vote[1] > best[1] ? vote : best), [0, 0])[0] as number;
}

/** The `seed` with which `crc32(bytes, seed)` gives `crc`. */
export function seedOf(bytes: Uint8Array, crc: number): number {
  tables ??= makeTables();
  const { sums, byHighestByte } = tables;
  let sum = ~crc;
  for (let at = bytes.length - 1; at >= 0; at -= 1) {
    const entry = byHighestByte[sum >>> 24] as number;
    sum = ((sum ^ (sums[entry] as number)) << 8) | (entry ^ (bytes[at] as number));
  }
  return ~sum >>> 0;
}
