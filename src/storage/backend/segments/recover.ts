/** Reads what is left of a damaged segment store, for `holdfastutl salvage`. */
import { copyBytes, crc32, EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import type { Disk } from "../../../base/disk.ts";
import type { Backend, BackendBatch } from "../backend.ts";
import { createBatch } from "../batch.ts";
import { isSegmentKey } from "../row-spaces.ts";
import { decodeBlock } from "./blocks.ts";
import { loadCatalog, type SealedRecord } from "./catalog.ts";
import { type Frame, framesFrom, isIntactBlock, storedBlock } from "./frame.ts";
import { RowTable } from "./row-table.ts";
import { segmentId } from "./segment.ts";

const BATCH_BYTES = 1 << 20;

/** A frame, or a whole segment. */
type Part = Pick<Frame, "table" | "blocksOffset">;

export interface DamagedStore {
  readonly disk: Disk;
  readonly directory: string;
  readonly catalog: Backend;
  /** False if the catalog's records were themselves recovered, and may be missing or outdated. */
  readonly isCatalogWhole: boolean;
}

/**
 * Writes every readable row to `target`. A row whose value is lost gets a wrong one, which its own
 * checksum reveals. Rows may be missing, and deleted rows may reappear.
 */
export async function recoverSegments({ disk, directory, catalog, isCatalogWhole }: DamagedStore, target: Backend): Promise<void> {
  let isWhole = isCatalogWhole;
  const saved: BackendBatch[] = [];
  const { head, sealed } = await loadCatalog(
    catalog,
    (rows) => void saved.push(rows),
    () => {
      isWhole = false;
    },
  );
  const records = new Map(sealed.map((record) => [record.id, record]));
  const trusted = isWhole ? head : undefined;
  // The journals of older segments stand in for what the catalog has lost, and later ones follow
  // it.
  const older = createBatch();
  const newer = createBatch();
  for (const name of (await disk.list(directory)) ?? []) {
    const id = segmentId(name);
    // The others were replaced by a merge, or are the unfinished result of one.
    if (id === undefined || (trusted !== undefined && id !== trusted.activeId && !records.has(id))) continue;
    const file = await disk.open(`${directory}/${name}`, { readOnly: true });
    const bytes = await file.read(0, await file.sizeBytes()).finally(() => file.close());
    const table = footerOf(bytes, records.get(id));
    const frames = (): Iterable<Frame> => framesFrom(bytes, { segment: id, offset: 0 });
    const parts = (): Iterable<Part> => (table === undefined ? frames() : [{ table, blocksOffset: 0 }]);
    const dictionary = dictionaryOf(parts(), bytes);
    for (const part of parts()) await putRows(part, bytes, dictionary, target);
    for (const frame of frames()) {
      const batch = id >= (head?.activeId ?? 0) ? newer : older;
      for (const change of frame.changes) {
        if (batch === older && trusted !== undefined && !isSegmentKey(change.key)) continue;
        if (change.type === "put") batch.put(copyBytes(change.key), copyBytes(change.value));
        else batch.delete(copyBytes(change.key));
      }
    }
  }
  for (const batch of [older, ...saved, newer]) await target.write(batch);
}

function footerOf(bytes: Uint8Array, record: SealedRecord | undefined): RowTable | undefined {
  if (record === undefined) return undefined;
  const { offset, length, checksum } = record.footer;
  const footer = bytes.subarray(offset, offset + length);
  if (footer.length < length || crc32(footer) !== checksum) return undefined;
  const table = RowTable.decode(footer);
  table.deleteAll(record.deletions);
  return table;
}

/** Any intact copy. Without one, the rows that do not refer to it are still readable. */
function dictionaryOf(parts: Iterable<Part>, bytes: Uint8Array): Uint8Array {
  for (const { table, blocksOffset } of parts) {
    for (const block of table.dictionaryBlocks()) {
      const copy = storedBlock(table, block, bytes, blocksOffset);
      if (isIntactBlock(table, block, copy)) return copyBytes(copy);
    }
  }
  return EMPTY_BYTES;
}

async function putRows({ table, blocksOffset }: Part, bytes: Uint8Array, dictionary: Uint8Array, target: Backend): Promise<void> {
  let batch: BackendBatch = createBatch();
  for (let block = 0; block < table.blocks; block += 1) {
    const stored = storedBlock(table, block, bytes, blocksOffset);
    const size = table.plainBytes(block);
    if (table.firstRow(block) === table.firstRow(block + 1)) continue;
    const isReadable = stored.length === size || isIntactBlock(table, block, stored);
    const plain = isReadable ? decodeBlock(stored, size, dictionary) : undefined;
    for (let row = table.firstRow(block); row < table.firstRow(block + 1); row += 1) {
      if (!table.isDeleted(row)) batch.put(table.keys.at(row), plain === undefined ? EMPTY_BYTES : table.valueIn(plain, block, row));
    }
    if (batch.bytes < BATCH_BYTES) continue;
    await target.write(batch);
    batch = createBatch();
  }
  await target.write(batch);
}
