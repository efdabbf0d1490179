/**
 * Reads back the active segment, which is the store's journal.
 *
 * A crash may leave a torn tail, which is dropped, because the WAL still has its entries. Bytes
 * that are known to have been durable are never dropped: the catalog or a later frame says how far
 * that is, and a bad frame before that point is damage.
 */
import { decodeFrame, type Frame, framesFrom, isIntactBlock, storedBlock } from "./frame.ts";
import { segmentDamage } from "./segment.ts";

export interface Journal {
  /** The complete batches, in order. */
  readonly batches: readonly (readonly Frame[])[];
  /** So much of them is known to be durable. */
  readonly syncedBytes: number;
}

/** @throws BackendCorruptError */
export function readJournal(bytes: Uint8Array, segment: number, catalogSyncedBytes: number): Journal {
  const batches: Frame[][] = [];
  let syncedBytes = catalogSyncedBytes;
  let frames: Frame[] = [];
  let end = 0;
  let frame = decodeFrame(bytes, { segment, offset: 0 });
  while (frame !== undefined && hasIntactBlocks(frame, bytes)) {
    syncedBytes = Math.max(syncedBytes, frame.syncedBytes);
    frames.push(frame);
    if (frame.endsBatch) {
      batches.push(frames);
      frames = [];
      end = frame.end;
    }
    frame = decodeFrame(bytes, { segment, offset: frame.end });
  }
  for (const later of framesFrom(bytes, { segment, offset: end })) syncedBytes = Math.max(syncedBytes, later.syncedBytes);
  if (end < syncedBytes) throw segmentDamage(segment, `is damaged or truncated after offset ${end}`);
  return { batches, syncedBytes };
}

function hasIntactBlocks({ table, blocksOffset }: Frame, bytes: Uint8Array): boolean {
  for (let block = 0; block < table.blocks; block += 1) {
    if (!isIntactBlock(table, block, storedBlock(table, block, bytes, blocksOffset))) return false;
  }
  return true;
}
