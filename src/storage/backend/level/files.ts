/**
 * Reads what is left of a damaged store from LevelDB's tables and logs, without LevelDB. Only what
 * our stores hold is read: tables without compression.
 */

import { open, readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { latin1Text } from "../../../base/bytes/bytes.ts";
import { crc32c } from "../../../base/bytes/crc32c.ts";
import {
  Cursor,
  entriesOf,
  FOOTER_BYTES,
  type Handle,
  isIntactBlock,
  KEY_END_BYTES,
  LOG,
  masked,
  TABLE,
  TRAILER_BYTES,
  uint32,
  VALUE,
} from "./format.ts";
import { logRecords } from "./log.ts";

/** One write to a key. */
export interface LevelWrite {
  readonly key: Uint8Array;
  /** Of several writes to a key, the one with the highest sequence number wins. */
  readonly sequence: number;
  /** Undefined for a deletion. */
  readonly value: Uint8Array | undefined;
}

async function filesIn(directory: string): Promise<string[]> {
  try {
    return (await readdir(directory)).sort();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw error;
  }
}

/**
 * Reports all readable writes, unordered, a block at a time. Writes from a damaged block are
 * included if they parse, and the caller must verify them. @throws the system's error
 */
export async function readWrites(directory: string, onWrites: (writes: readonly LevelWrite[]) => Promise<void>): Promise<void> {
  for (const name of await filesIn(directory)) {
    if (TABLE.test(name)) await readTable(join(directory, name), onWrites);
    else if (LOG.test(name)) await readLog(join(directory, name), onWrites);
  }
}

async function readTable(path: string, onWrites: (writes: readonly LevelWrite[]) => Promise<void>): Promise<void> {
  const file = await open(path, "r");
  try {
    const { size } = await file.stat();
    const read = async (position: number, length: number): Promise<Uint8Array> => {
      const bytes = new Uint8Array(Math.max(0, Math.min(length, size - position)));
      let filled = 0;
      while (filled < bytes.length) {
        const { bytesRead } = await file.read(bytes, filled, bytes.length - filled, position + filled);
        if (bytesRead === 0) break;
        filled += bytesRead;
      }
      return bytes.subarray(0, filled);
    };
    const blockAt = async ({ offset, length }: Handle): Promise<{ bytes: Uint8Array; isIntact: boolean }> => {
      const bytes = await read(offset, length + TRAILER_BYTES);
      return { bytes: bytes.subarray(0, Math.max(0, bytes.length - TRAILER_BYTES)), isIntact: isIntactBlock(bytes, 0, length) };
    };
    const footer = new Cursor(await read(Math.max(0, size - FOOTER_BYTES), FOOTER_BYTES));
    footer.handle();
    const index = await blockAt(footer.handle());
    if (!index.isIntact) {
      for (const block of blocksIn(await read(0, size))) {
        const writes = writesIn(block);
        // The data blocks are followed by metadata: filter names, then the index, whose keys look
        // like rows.
        if (writes[0] === undefined || latin1Text(writes[0].key).startsWith("filter.")) break;
        await onWrites(writes);
      }
      return;
    }
    for (const [, value] of entriesOf(index.bytes)) {
      await onWrites(writesIn((await blockAt(new Cursor(value).handle())).bytes));
    }
  } finally {
    await file.close();
  }
}

/** Skips damaged records and the batches that contain them. */
async function readLog(path: string, onWrites: (writes: readonly LevelWrite[]) => Promise<void>): Promise<void> {
  for (const batch of logRecords(await readFile(path))) if (batch !== undefined) await onWrites(writesOf(batch));
}

/**
 * The blocks of a table without an index, up to the first damaged one. A block ends where a
 * matching checksum is found.
 */
function* blocksIn(table: Uint8Array): Generator<Uint8Array> {
  let from = 0;
  let sum = 0;
  for (let at = 0; at + TRAILER_BYTES <= table.length; at += 1) {
    if (at > from && table[at] === 0 && masked(crc32c(table, sum, at, at + 1)) === uint32(table, at + 1)) {
      yield table.subarray(from, at);
      from = at + TRAILER_BYTES;
      at = from - 1;
      sum = 0;
    } else {
      sum = crc32c(table, sum, at, at + 1);
    }
  }
}

function writesIn(block: Uint8Array): LevelWrite[] {
  const writes: LevelWrite[] = [];
  for (const [key, value] of entriesOf(block)) {
    const end = key.length - KEY_END_BYTES;
    if (end > 0)
      writes.push({ key: key.subarray(0, end), sequence: sequenceIn(key, end + 1), value: key[end] === VALUE ? value : undefined });
  }
  return writes;
}

/** A batch of the log: the number of its first write, how many there are, and the writes. */
function writesOf(batch: Uint8Array): LevelWrite[] {
  const first = sequenceIn(batch, 0);
  const cursor = new Cursor(batch, 12);
  return Array.from({ length: uint32(batch, 8) }, (_, i) => {
    const isValue = cursor.take(1)[0] === VALUE;
    const key = cursor.take(cursor.number());
    return { key, sequence: first + i, value: isValue ? cursor.take(cursor.number()) : undefined };
  });
}

/** Seven bytes, the lowest first. */
function sequenceIn(bytes: Uint8Array, at: number): number {
  return uint32(bytes, at) + 2 ** 32 * ((bytes[at + 4] as number) | ((bytes[at + 5] as number) << 8) | ((bytes[at + 6] as number) << 16));
}
