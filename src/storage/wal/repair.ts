/**
 * Distinguishes a torn tail, which is dropped, from corruption, which must be reported. The
 * durability of the log depends on this distinction (test/failure-catalogue.md: BW3, BW4,
 * BW20).
 *
 * What a crash can do. The log is written in groups, one record each. A group is not written until
 * the fsync of the previous group has returned. (Records that carry only a commit index are not
 * fsynced, so a few of them may precede a group.) On power loss, any subset of the blocks written
 * since the last fsync may reach the disk. A segment consists of durable zeros before its first
 * record is written, so a lost block reads as zeros. A block that was already partly used reads as
 * its earlier records followed by zeros. Such a torn write is always located after all acknowledged
 * data.
 *
 * Evidence from claims. Every record carries a claim: "everything before (segment, offset) was
 * durable when this record was written". A claim is always true, because it is made after an fsync
 * has returned. So if an intact header after a bad record claims a position past that record, the
 * bad record had been fsynced and may have been acknowledged. Three kinds of record carry the claim
 * for a group:
 * - the next group;
 * - a mark: 64 bytes written without an fsync as soon as a group is durable and the queue is empty;
 * - the head of the next segment.
 *
 * The claim is therefore in the file before an acknowledgement can have any effect outside the
 * current event-loop iteration. It is at least in the page cache, which survives a process crash,
 * and the next fsync or the kernel's write-back makes it durable. `close` fsyncs a final mark. A
 * seal after the last record of a finished segment claims that a next segment exists.
 *
 * Evidence from the shape of the damage. The last byte of a header and of a record is never zero,
 * whereas a sector that was lost or only partly written ends in zero. So if no sector of a bad
 * record ends in zero, the whole record reached the disk and changed later. That is corruption even
 * without a claim. Bytes that match fewer than three of the five known header fields are treated as
 * the stale contents of a newly allocated block, which some mount options expose after a crash.
 *
 * Two cases are not detected:
 * - Power is lost after a group was acknowledged but before its claim is durable (no later fsync,
 *   and within the kernel's write-back interval, commonly 30 s). In addition, that same group is
 *   lost entirely or damaged so that a sector ends in zero.
 * - The disk drops or reverts fsynced blocks at the very end of the log together with the claims
 *   that follow them. Nothing inside the log could detect this.
 */
import { equalBytes } from "../../base/bytes/bytes.ts";
import {
  decodeHeader,
  HEADER_BYTES,
  isBefore,
  MAGIC,
  type RecordHeader,
  recordBytes,
  resemblesHeader,
  type WalPosition,
} from "./record.ts";
import type { SegmentReader } from "./segment.ts";

const SECTOR_BYTES = 512;
const CHUNK_BYTES = 256 << 10;
const ZEROS = new Uint8Array(CHUNK_BYTES);

type TailVerdict =
  /**
   * The log ends here, and any later bytes were never acknowledged. `dirtyEnd` is the end of the
   * non-zero bytes, or the offset if there are none.
   */
  | { readonly kind: "end"; readonly dirtyEnd: number }
  | {
      readonly kind: "damage";
      readonly damage: "damaged-record" | "misplaced-record" | "truncated-segment" | "missing-segment";
      readonly what: string;
    };

/**
 * Classifies the bytes at `offset` of the last segment, where reading stopped. `sizeMin` is the
 * segment's preallocated size. `previousCrc` is the checksum of the last good record.
 */
export async function judgeTail(
  reader: SegmentReader,
  at: { sequence: number; offset: number; sizeMin: number; previousCrc: number; seed: number },
): Promise<TailVerdict> {
  const position: WalPosition = { segment: at.sequence, offset: at.offset };
  const bytes = await reader.read(at.offset, HEADER_BYTES);
  const header = decodeHeader(bytes, at.seed);

  const claim = await findClaim(reader, at);
  if (claim.header !== undefined) {
    return {
      kind: "damage",
      damage: "damaged-record",
      what: `a later record proves that it had been synced; entries up to index ${claim.header.lastIndex} were in the log`,
    };
  }
  if (reader.sizeBytes < at.sizeMin && !(bytes.byteLength >= 8 && isZero(bytes))) {
    return {
      kind: "damage",
      damage: "truncated-segment",
      what: `${reader.sizeBytes} of ${at.sizeMin} bytes are left, cut inside the records`,
    };
  }
  if (isZero(bytes)) return { kind: "end", dirtyEnd: Math.max(at.offset, claim.dirtyEnd) };

  if (header === undefined) {
    if (!sectorMissing(bytes, at.offset) && resemblesHeader(bytes, { previousCrc: at.previousCrc, position })) {
      return { kind: "damage", damage: "damaged-record", what: "a record's header was changed after it had been written completely" };
    }
    return { kind: "end", dirtyEnd: claim.dirtyEnd };
  }
  if (header.position.segment !== at.sequence || header.position.offset !== at.offset || header.previousCrc !== at.previousCrc) {
    return {
      kind: "damage",
      damage: "misplaced-record",
      what: `there is a record made for segment ${header.position.segment} offset ${header.position.offset}, or with a different predecessor`,
    };
  }
  const whole = await reader.read(at.offset, recordBytes(header.payloadBytes));
  if (whole.byteLength === recordBytes(header.payloadBytes) && !sectorMissing(whole, at.offset)) {
    return { kind: "damage", damage: "damaged-record", what: "a record was changed after it had been written completely" };
  }
  return { kind: "end", dirtyEnd: claim.dirtyEnd };
}

/**
 * True when some sector that `bytes` (at `offset` of the file) touches may not have reached the
 * disk to its end.
 */
function sectorMissing(bytes: Uint8Array, offset: number): boolean {
  for (let end = SECTOR_BYTES - (offset % SECTOR_BYTES); ; end += SECTOR_BYTES) {
    if (bytes[Math.min(end, bytes.byteLength) - 1] === 0) return true;
    if (end >= bytes.byteLength) return false;
  }
}

function isZero(bytes: Uint8Array): boolean {
  return bytes.every((byte) => byte === 0);
}

/**
 * Searches after `at.offset` for an intact header that claims a later position. Also finds the last
 * non-zero byte.
 */
async function findClaim(
  reader: SegmentReader,
  at: { sequence: number; offset: number; seed: number },
): Promise<{ header: RecordHeader | undefined; dirtyEnd: number }> {
  const position: WalPosition = { segment: at.sequence, offset: at.offset };
  let dirtyEnd = at.offset;
  for (let start = at.offset; start < reader.sizeBytes; start += CHUNK_BYTES) {
    // A header may begin in one chunk and end in the next.
    const bytes = await reader.read(start, CHUNK_BYTES + HEADER_BYTES);
    const chunk = bytes.subarray(0, CHUNK_BYTES);
    if (equalBytes(chunk, ZEROS.subarray(0, chunk.byteLength))) continue;
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    for (let i = 0; i < chunk.byteLength; i += 8) {
      if (i + HEADER_BYTES > bytes.byteLength || view.getUint32(i, true) !== MAGIC) continue;
      // Compare the position before the checksum: an entry's data may contain a copy of another
      // record or another log.
      if (view.getUint32(i + 24, true) !== at.sequence || view.getUint32(i + 28, true) !== start + i) continue;
      const header = decodeHeader(bytes, at.seed, i);
      if (header !== undefined && isBefore(position, header.synced)) return { header, dirtyEnd };
    }
    let last = chunk.byteLength - 1;
    while (chunk[last] === 0) last -= 1;
    dirtyEnd = start + last + 1;
  }
  return { header: undefined, dirtyEnd };
}
