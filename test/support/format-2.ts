/** Stores of format 2, which no member creates any more, from the rows of a closed store. */
import { copyBytes, EMPTY_BYTES } from "../../src/base/bytes/bytes.ts";
import type { Disk } from "../../src/base/disk.ts";
import { type Backend, type BackendOperation, createBatch, slicesOf } from "../../src/storage/backend/index.ts";
import { isSegmentKey } from "../../src/storage/backend/row-spaces.ts";
import { encodeChanges } from "../../src/storage/backend/segments/catalog.ts";
import { inThreadCodec } from "../../src/storage/backend/segments/codec.ts";
import { type Segment, segmentId } from "../../src/storage/backend/segments/segment.ts";
import { addFrames, SegmentWriter } from "../../src/storage/backend/segments/segment-writer.ts";

const BATCH_ROWS = 8;

export interface ClosedStore {
  readonly disk: Disk;
  /** That of the segments. */
  readonly directory: string;
  readonly segmentBytes: number;
  open(): Promise<Backend>;
  openCatalog(): Promise<Backend>;
}

/** The last rows stay in the active segment, and so does a batch with the rows that are no revisions. */
export async function rewriteAsFormat2({ disk, directory, segmentBytes, open, openCatalog }: ClosedStore): Promise<void> {
  const store = await open();
  const rows = await rowsOf(store).finally(() => store.close());
  for (const name of (await disk.list(directory)) ?? []) if (segmentId(name) !== undefined) await disk.remove(`${directory}/${name}`);

  const place = { disk, directory, codec: inThreadCodec };
  const sealed: Segment[] = [];
  let writer = await SegmentWriter.create(place, 1, 2);
  const revisions = rows.filter(({ key }) => isSegmentKey(key));
  for (let from = 0; from < revisions.length; from += BATCH_ROWS) {
    if (writer.segment.sizeBytes >= segmentBytes) {
      await writer.seal();
      sealed.push(writer.segment);
      writer = await SegmentWriter.create(place, sealed.length + 1, 2);
    }
    addFrames(writer.segment, await writer.append(revisions.slice(from, from + BATCH_ROWS)));
  }
  const { segment: active } = writer;
  addFrames(active, await writer.append(rows.filter(({ key }) => !isSegmentKey(key))));
  await writer.sync();

  const catalog = await openCatalog();
  const emptying = createBatch();
  for (const { key } of await rowsOf(catalog)) emptying.delete(key);
  await catalog.write(emptying);
  const head = { activeId: active.id, syncedBytes: active.sizeBytes, nextId: active.id + 1, lz4FromId: undefined };
  await catalog.write(await encodeChanges({ head, rows: [], sealed, dropped: [] }, () => Promise.resolve()));
  await catalog.checkpoint();
  for (const opened of [catalog, active, ...sealed]) await opened.close();
}

async function rowsOf(backend: Backend): Promise<BackendOperation[]> {
  const rows: BackendOperation[] = [];
  for await (const slice of slicesOf(backend, { gte: EMPTY_BYTES })) {
    for (const [key, value] of slice) rows.push({ type: "put", key: copyBytes(key), value: copyBytes(value) });
  }
  return rows;
}
