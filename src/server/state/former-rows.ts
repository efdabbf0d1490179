/**
 * Migrates earlier key layouts when a store is opened. They made LevelDB rewrite the tables of
 * revisions (see `RowSpace`): members and users sorted after the revisions, and positions had their
 * own rows, first before the revisions and later after them.
 */
import { type Backend, type BackendBatch, createBatch } from "../../backend/index.ts";
import { RowSpace } from "../../backend/row-spaces.ts";
import { readUint32, readUint64, writeUint32, writeUint64 } from "../../base/bytes/big-endian.ts";
import { crc32, utf8Bytes } from "../../base/bytes/bytes.ts";
import { putFirstLink } from "./backend-writer.ts";
import { BackendBrokenError, openRow, sealRow } from "./checked-row.ts";
import { SIZE_KEY } from "./meta-rows.ts";

interface Layout {
  /** Position reached by the newest batch. */
  readonly applied: Uint8Array;
  /** Position up to which the store was known to be on disk. */
  readonly checkpoint: Uint8Array;
  readonly size: Uint8Array;
  /**
   * First byte of the keys of the positions of all batches since the checkpoint; then the number of
   * the batch (8 bytes).
   */
  readonly chain: number;
}

const FORMER_LAYOUTS: readonly Layout[] = [
  { applied: utf8Bytes("Ms/applied"), checkpoint: utf8Bytes("Ms/checkpoint"), size: SIZE_KEY, chain: 0x63 },
  { applied: utf8Bytes("zapplied"), checkpoint: utf8Bytes("zcheckpoint"), size: utf8Bytes("zsize"), chain: 0x78 },
];
const FORMER_MEMBER_SPACE = 0x6d;
const FORMER_AUTH_SPACE = 0x75;

const SLICE_ROWS = 1000;
const POSITION_BYTES = 28;

interface FormerPosition {
  readonly index: number;
  readonly term: number;
  readonly sequence: number;
  readonly link: number;
}

/**
 * In one batch: after a crash the store is as it was, or as it should be. @throws
 * BackendBrokenError when batches are missing or a row is not what was written
 */
export async function moveFormerRows(backend: Backend): Promise<void> {
  for (const layout of FORMER_LAYOUTS) {
    const applied = await backend.get(layout.applied);
    if (applied !== undefined) await move(backend, layout, decodePosition(applied));
  }
}

async function move(backend: Backend, layout: Layout, applied: FormerPosition): Promise<void> {
  const batch = createBatch();
  const checkpoint = await backend.get(layout.checkpoint);
  await checkChain(backend, layout, checkpoint, applied, batch);
  // The link says that everything up to here is on disk.
  await backend.checkpoint();
  putFirstLink(batch, applied.index, applied.term);
  batch.delete(layout.applied);
  batch.delete(layout.checkpoint);
  if (layout.size !== SIZE_KEY) {
    const size = await backend.get(layout.size);
    if (size !== undefined) batch.put(SIZE_KEY, sealRow(SIZE_KEY, openRow(layout.size, size, "the size")));
    batch.delete(layout.size);
  }
  await moveSpace(backend, FORMER_MEMBER_SPACE, RowSpace.member, batch);
  await moveSpace(backend, FORMER_AUTH_SPACE, RowSpace.auth, batch);
  await backend.write(batch);
}

/**
 * LevelDB may have lost batches: the positions since the checkpoint must lead to the newest one.
 * They are deleted in `batch`.
 */
async function checkChain(
  backend: Backend,
  { chain }: Layout,
  checkpoint: Uint8Array | undefined,
  applied: FormerPosition,
  batch: BackendBatch,
): Promise<void> {
  let at = checkpoint === undefined ? { index: 0, term: 0, sequence: 0, link: 0 } : decodePosition(checkpoint);
  await eachRow(backend, chain, (key, value) => {
    batch.delete(key);
    const sequence = readUint64(key, 1);
    if (sequence <= at.sequence) return;
    const position = decodePosition(value);
    if (sequence !== at.sequence + 1 || position.sequence !== sequence || position.link !== linkAfter(at, position)) {
      throw new BackendBrokenError(`batch ${at.sequence + 1} is missing`);
    }
    at = position;
  });
  if (at.sequence !== applied.sequence || at.link !== applied.link || at.index !== applied.index) {
    throw new BackendBrokenError(`the chain ends at batch ${at.sequence}, the applied row says ${applied.sequence}`);
  }
}

/** The checksums cover the key, so they are recomputed. */
async function moveSpace(backend: Backend, from: number, to: number, batch: BackendBatch): Promise<void> {
  await eachRow(backend, from, (key, value) => {
    const moved = Uint8Array.from(key);
    moved[0] = to;
    batch.put(moved, sealRow(moved, openRow(key, value, "a row of members or users")));
    batch.delete(key);
  });
}

async function eachRow(backend: Backend, space: number, visit: (key: Uint8Array, value: Uint8Array) => void): Promise<void> {
  const rows = backend.iterate({ gte: Uint8Array.of(space), lt: Uint8Array.of(space + 1) });
  try {
    for (let slice = await rows.next(SLICE_ROWS); slice.length > 0; slice = await rows.next(SLICE_ROWS)) {
      for (const [key, value] of slice) visit(key, value);
    }
  } finally {
    await rows.close();
  }
}

function decodePosition(bytes: Uint8Array): FormerPosition {
  if (bytes.length !== POSITION_BYTES) throw new BackendBrokenError("a position is malformed");
  return { index: readUint64(bytes, 0), term: readUint64(bytes, 8), sequence: readUint64(bytes, 16), link: readUint32(bytes, 24) };
}

function linkAfter(previous: FormerPosition, { index, term }: FormerPosition): number {
  const bytes = new Uint8Array(POSITION_BYTES);
  writeUint64(bytes, 0, index);
  writeUint64(bytes, 8, term);
  writeUint64(bytes, 16, previous.sequence + 1);
  writeUint32(bytes, 24, previous.link);
  return crc32(bytes);
}
