/**
 * LevelDB's own files, read without it: its tables and its logs, every part of which has a checksum. LevelDB does not compare those when it reads, and where damaged
 * bytes make no sense to it, it ends the process. So damage is looked for here, and what is left of a damaged store comes out here. Only what our stores
 * hold is read: tables without compression. Formats: doc/table_format.md and doc/log_format.md of LevelDB.
 */

import { open, readdir } from "node:fs/promises";
import { join } from "node:path";
import { EMPTY_BYTES, latin1Text } from "../base/bytes.ts";
import { crc32c } from "../base/crc32c.ts";
import { BackendCorruptError } from "./errors.ts";
import { Cursor, FOOTER_BYTES, type Handle, KEY_END_BYTES, TABLE, TRAILER_BYTES, uint32, VALUE } from "./level-format.ts";

/** One write to a key. */
export interface LevelWrite {
  readonly key: Uint8Array;
  /** Of several writes to a key the one with the highest number counts. */
  readonly sequence: number;
  /** Undefined for a deletion. */
  readonly value: Uint8Array | undefined;
}

const LOG = /^\d+\.log$/;
const LOG_BLOCK_BYTES = 32_768;
const LOG_HEADER_BYTES = 7;

/** Reads all tables of a store, if there is one. @throws BackendCorruptError with the first thing that is wrong; the system's error */
export async function checkTables(directory: string): Promise<void> {
  for (const name of await filesIn(directory)) {
    if (!TABLE.test(name)) continue;
    const onDamage = (what: string): void => {
      throw new BackendCorruptError(new Error(`${name}: ${what}`));
    };
    await readTable(join(directory, name), { onDamage });
  }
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
 * All writes that can still be read, in no order of keys, a block at a time. Those of a damaged block come as they are, as far as they have a form: whoever stored the
 * rows can tell which of them are intact. @throws the system's error
 */
export async function readWrites(directory: string, onWrites: (writes: readonly LevelWrite[]) => Promise<void>): Promise<void> {
  for (const name of await filesIn(directory)) {
    if (TABLE.test(name)) await readTable(join(directory, name), { onWrites });
    else if (LOG.test(name)) await readLog(join(directory, name), onWrites);
  }
}

interface TableVisitor {
  onWrites?(writes: readonly LevelWrite[]): Promise<void>;
  onDamage?(what: string): void;
}

async function readTable(path: string, { onWrites, onDamage }: TableVisitor): Promise<void> {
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
      const end = bytes.length - TRAILER_BYTES;
      const isIntact = end === length && bytes[end] === 0 && maskedSum(bytes, 0, end + 1) === uint32(bytes, end + 1);
      return { bytes: bytes.subarray(0, Math.max(0, end)), isIntact };
    };
    const footer = new Cursor(await read(Math.max(0, size - FOOTER_BYTES), FOOTER_BYTES));
    footer.handle();
    const index = await blockAt(footer.handle());
    if (!index.isIntact) {
      onDamage?.("its index cannot be read");
      for (const block of onWrites === undefined ? [] : blocksIn(await read(0, size))) {
        const writes = writesIn(block);
        // What follows the rows is about the table: names of filters, then its index, whose keys are those of rows.
        if (writes[0] === undefined || latin1Text(writes[0].key).startsWith("filter.")) break;
        await onWrites?.(writes);
      }
      return;
    }
    for (const [, value] of entriesOf(index.bytes)) {
      const handle = new Cursor(value).handle();
      const { bytes, isIntact } = await blockAt(handle);
      if (!isIntact) onDamage?.(`the block at ${handle.offset} is damaged`);
      if (onWrites !== undefined) await onWrites(writesIn(bytes));
    }
  } finally {
    await file.close();
  }
}

/** Records that are damaged, and batches of which a part is, are passed over. */
async function readLog(path: string, onWrites: (writes: readonly LevelWrite[]) => Promise<void>): Promise<void> {
  const file = await open(path, "r");
  try {
    const bytes: Uint8Array = await file.readFile();
    let parts: Uint8Array[] = [];
    for (let at = 0; at + LOG_HEADER_BYTES <= bytes.length; ) {
      const left = LOG_BLOCK_BYTES - (at % LOG_BLOCK_BYTES);
      const length = (bytes[at + 4] as number) | ((bytes[at + 5] as number) << 8);
      const kind = bytes[at + 6] as number;
      const end = at + LOG_HEADER_BYTES + length;
      if (
        left < LOG_HEADER_BYTES ||
        LOG_HEADER_BYTES + length > left ||
        kind === 0 ||
        maskedSum(bytes, at + 6, end) !== uint32(bytes, at)
      ) {
        // Nothing tells where the next record begins but the next block.
        parts = [];
        at += left;
        continue;
      }
      // 1: a whole batch; 2, 3 and 4: its first part, one in the middle, the last.
      if (kind <= 2) parts = [];
      const isFollowing = kind <= 2 || parts.length > 0;
      if (isFollowing) parts.push(bytes.subarray(at + LOG_HEADER_BYTES, end));
      if (isFollowing && (kind === 1 || kind === 4)) {
        await onWrites(writesOf(Buffer.concat(parts)));
        parts = [];
      }
      at = end;
    }
  } finally {
    await file.close();
  }
}

/** The blocks of a table without an index, up to the first damaged one: a block ends where its checksum stands. */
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

/**
 * Keys and values of a block. A key is told by what it shares with the one before it, but for a few whose places stand at the end: from each of them on damage before it
 * does not matter.
 */
function* entriesOf(block: Uint8Array): Generator<readonly [Uint8Array, Uint8Array]> {
  const count = block.length < 4 ? 0 : uint32(block, block.length - 4);
  const end = block.length - 4 - 4 * count;
  for (let i = 0; i < count && end > 0; i += 1) {
    const from = uint32(block, end + 4 * i);
    const to = i + 1 < count ? uint32(block, end + 4 * (i + 1)) : end;
    if (to > end) continue;
    const cursor = new Cursor(block, from);
    let key: Uint8Array = EMPTY_BYTES;
    while (cursor.at < to) {
      const shared = cursor.number();
      const own = cursor.number();
      const length = cursor.number();
      if (shared > key.length || cursor.at + own + length > to) break;
      key = Buffer.concat([key.subarray(0, shared), cursor.take(own)]);
      yield [key, cursor.take(length)];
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

function maskedSum(bytes: Uint8Array, from: number, to: number): number {
  return masked(crc32c(bytes, 0, from, to));
}

/** LevelDB turns its sums a little, because they are often part of what is summed up again. */
function masked(sum: number): number {
  return (((sum >>> 15) | (sum << 17)) + 0xa282ead8) >>> 0;
}
