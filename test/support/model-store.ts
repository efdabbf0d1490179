/** The real segment store on a model disk. Only its catalog, LevelDB in production, is a fake. */

import type { Disk } from "../../src/base/disk.ts";
import type { Backend } from "../../src/storage/backend/backend.ts";
import { MemoryBackend, type MemoryStorage } from "../../src/storage/backend/memory.ts";
import { inThreadCodec } from "../../src/storage/backend/segments/codec.ts";
import { SegmentBackend } from "../../src/storage/backend/segments/segment-backend.ts";
import { rewriteAsFormat2 } from "./format-2.ts";

const atOnce = (): Promise<void> => Promise.resolve();

/** Deterministic: it uses no clock, thread or timer. */
export function openModelStore(disk: Disk, directory: string, catalog: MemoryStorage, segmentBytes: number): Promise<Backend> {
  return SegmentBackend.open({
    disk,
    directory,
    catalog: new MemoryBackend(catalog, atOnce),
    codec: inThreadCodec,
    nowMs: () => 0,
    yieldNow: atOnce,
    segmentBytes,
  });
}

/** The store must be closed. */
export function rewriteModelStoreAsFormat2(disk: Disk, directory: string, catalog: MemoryStorage, segmentBytes: number): Promise<void> {
  return rewriteAsFormat2({
    disk,
    directory,
    segmentBytes,
    open: () => openModelStore(disk, directory, catalog, segmentBytes),
    openCatalog: async () => new MemoryBackend(catalog, atOnce),
  });
}
