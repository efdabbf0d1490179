/**
 * Saves the key index to a file, so that startup reads it and the newest rows instead of all rows
 * (src/storage/formats.md, "Saved index").
 *
 * The file is only a cache. If it is missing, old, torn or from another store, startup just takes
 * longer. It names a batch by its link and is valid only for a store with that exact link. Rows
 * written after that batch are read as usual.
 */

import { concatBytes, crc32, crc32In, hexText, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Disk, DiskFile } from "../../base/disk.ts";
import type { Revision } from "../../base/ids.ts";
import { type SavedIndex, SavedIndexError } from "../../mvcc/index.ts";
import { type Backend, type BackendRow, linkKey } from "../../storage/backend/index.ts";

/**
 * Stored in the store's directory so that it moves with the store.
 */
const FILE = "saved-index";
const VERSION = 2;
/**
 * The frame header: kind, length, 0, and a checksum of these and the body, chained from the
 * previous frame.
 */
const HEAD_BYTES = 16;
const SUM = 3;
const KIND_HEAD = 0x31584948;
const KIND_BLOCK = 2;
const KIND_END = 3;
const READ_BYTES = 4 << 20;
const FRAME_BYTES_MAX = 1 << 30;
/** One fsync of the whole file would make the WAL's fsyncs wait for the disk that long. */
const SYNC_BYTES = 1 << 20;

export interface IndexPlace {
  readonly disk: Disk;
  /** The store's directory. */
  readonly directory: string;
}

/** The store's position when the index was saved. */
export interface IndexHead {
  readonly revision: Revision;
  readonly bytesInUse: number;
  /** Number of the batch up to which it goes. */
  readonly sequence: number;
  /** The link of that batch, in hexadecimal. */
  readonly link: string;
}

/** What is found of a saved index that belongs to the store. */
export interface FoundIndex {
  readonly saved: SavedIndex;
  /** The number of its link. */
  readonly sequence: number;
  /** The links from which on the chain of batches is to be checked. */
  readonly links: readonly BackendRow[];
  close(): Promise<void>;
}

// -- writing --

/** Durable when it resolves; until then the file that was there stays. */
export async function writeIndex({ disk, directory }: IndexPlace, head: IndexHead, blocks: AsyncIterable<Uint8Array>): Promise<void> {
  const temporary = `${directory}/${FILE}.new`;
  await disk.remove(temporary);
  const file = await disk.open(temporary, { create: true });
  const writer = new FrameWriter(file);
  try {
    await writer.add(KIND_HEAD, padded(utf8Bytes(JSON.stringify({ version: VERSION, ...head }))));
    for await (const block of blocks) await writer.add(KIND_BLOCK, block);
    await writer.add(KIND_END, new Uint8Array(0));
    await writer.syncing;
    await file.sync();
  } catch (error) {
    await Promise.allSettled([writer.syncing]);
    await file.close();
    await disk.remove(temporary);
    throw error;
  }
  await file.close();
  await disk.rename(temporary, `${directory}/${FILE}`);
  await disk.syncDirectory(directory);
}

export async function removeIndex({ disk, directory }: IndexPlace): Promise<void> {
  await disk.remove(`${directory}/${FILE}`);
}

/** Durably removes the file, and what a crash has left of a save. No save may be running. */
export async function eraseIndex({ disk, directory }: IndexPlace): Promise<void> {
  for (const name of [FILE, `${FILE}.new`]) await disk.remove(`${directory}/${name}`);
  await disk.syncDirectory(directory);
}

class FrameWriter {
  /** The fsync in the background. One that has failed stays here, because a second may succeed. */
  syncing: Promise<void> | undefined;
  readonly #file: DiskFile;
  #position = 0;
  #syncedPosition = 0;
  #sum = 0;

  constructor(file: DiskFile) {
    this.#file = file;
  }

  async add(kind: number, body: Uint8Array): Promise<void> {
    const head = new Uint32Array([kind, body.length, 0, 0]);
    const bytes = new Uint8Array(head.buffer);
    this.#sum = crc32(body, crc32In(bytes, 0, SUM * 4, this.#sum));
    head[SUM] = this.#sum;
    await this.#file.write(this.#position, concatBytes([bytes, body]));
    this.#position += HEAD_BYTES + body.length;
    if (this.syncing !== undefined || this.#position - this.#syncedPosition < SYNC_BYTES) return;
    this.#syncedPosition = this.#position;
    this.syncing = this.#file.sync().then(() => {
      this.syncing = undefined;
    });
    // `writeIndex` reports a failure.
    this.syncing.catch(() => undefined);
  }
}

/** Views of numbers begin at multiples of eight. */
function padded(bytes: Uint8Array): Uint8Array {
  const result = new Uint8Array(Math.ceil(bytes.length / 8) * 8).fill(0x20);
  result.set(bytes);
  return result;
}

// -- reading --

/** Undefined when there is none. @throws SavedIndexError when it is of no use */
export async function findIndex({ disk, directory }: IndexPlace, backend: Backend): Promise<FoundIndex | undefined> {
  const path = `${directory}/${FILE}`;
  if (!(await disk.exists(path))) return undefined;
  const file = await disk.open(path);
  const frames = framesOf(file);
  const close = async (): Promise<void> => {
    await frames.return();
    await file.close();
  };
  try {
    const first = (await frames.next()).value;
    if (first === undefined || first.kind !== KIND_HEAD) throw new SavedIndexError("does not begin with its head");
    const head = JSON.parse(utf8Text(first.body)) as IndexHead & { readonly version: number };
    if (head.version !== VERSION) throw new SavedIndexError(`has version ${head.version}`);
    const key = linkKey(head.revision, head.sequence);
    const value = await backend.get(key);
    if (value === undefined || hexText(value) !== head.link) throw new SavedIndexError("is not of this store");
    const digestsKey = linkKey(head.revision, head.sequence - 1);
    const digests = await backend.get(digestsKey);
    if (digests === undefined) throw new SavedIndexError("is not of this store");
    const { revision, bytesInUse } = head;
    const saved = { revision, bytesInUse, rowsFrom: concatBytes([key, new Uint8Array(1)]), blocks: blocksOf(frames) };
    return {
      saved,
      sequence: head.sequence,
      links: [
        [digestsKey, digests],
        [key, value],
      ],
      close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}

interface Frame {
  readonly kind: number;
  readonly body: Uint8Array;
}

async function* blocksOf(frames: AsyncGenerator<Frame, void, undefined>): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const { kind, body } of frames) {
    if (kind === KIND_END) return;
    if (kind !== KIND_BLOCK) throw new SavedIndexError("has a part of an unknown kind");
    yield body;
  }
  throw new SavedIndexError("ends too early");
}

/** The next piece of the file is read while the frames of the last one are worked on. */
async function* framesOf(file: DiskFile): AsyncGenerator<Frame, void, undefined> {
  let sum = 0;
  let position = 0;
  let length = READ_BYTES;
  const readOn = (): Promise<Uint8Array> => {
    const next = file.read(position, length);
    // Avoid an unhandled rejection if it fails before it is awaited.
    next.catch(() => undefined);
    return next;
  };
  let reading = readOn();
  try {
    for (let piece = aligned(await reading); piece.length > 0; piece = aligned(await reading)) {
      const { frames, end, wanted } = framesIn(piece);
      if (end < piece.length && piece.length < length) throw new SavedIndexError("is cut short");
      if (wanted > FRAME_BYTES_MAX) throw new SavedIndexError("has a part of an impossible length");
      position += end;
      length = Math.max(READ_BYTES, wanted);
      reading = readOn();
      for (const { kind, body, from, expected } of frames) {
        sum = crc32(body, crc32In(piece, from, from + SUM * 4, sum));
        if (sum !== expected) throw new SavedIndexError("has a wrong checksum");
        yield { kind, body };
      }
    }
  } finally {
    await Promise.allSettled([reading]);
  }
}

function aligned(bytes: Uint8Array): Uint8Array {
  return bytes.byteOffset % 8 === 0 ? bytes : new Uint8Array(bytes);
}

/** Returns the complete frames, the end of the last one, and the length of the next one. */
function framesIn(piece: Uint8Array) {
  const frames: (Frame & { readonly from: number; readonly expected: number })[] = [];
  let from = 0;
  while (from + HEAD_BYTES <= piece.length) {
    const [kind = 0, length = 0, , expected = 0] = new Uint32Array(piece.buffer, piece.byteOffset + from, HEAD_BYTES / 4);
    const to = from + HEAD_BYTES + length;
    if (to > piece.length) return { frames, end: from, wanted: to - from };
    if (length % 8 !== 0) throw new SavedIndexError("has a part of an odd length");
    frames.push({ kind, body: piece.subarray(from + HEAD_BYTES, to), from, expected });
    from = to;
  }
  return { frames, end: from, wanted: HEAD_BYTES };
}
