/** The state of a member without the member: what a raw store holds, as it is sent to others. */

import { createHash } from "node:crypto";
import type { Clock } from "../../src/base/clock.ts";
import type { ClusterId } from "../../src/base/ids.ts";
import { silentLogger } from "../../src/base/logger.ts";
import { systemClock } from "../../src/base/system/clock.ts";
import type { SnapshotSource } from "../../src/net/peer/index.ts";
import { type CopiedRows, IncomingStore, type SnapshotHeader, StateReceiver, StateSource } from "../../src/server/snapshots/index.ts";
import { type Backend, isLinkKey, MemoryBackend } from "../../src/storage/backend/index.ts";
import { ModelDisk } from "./model-disk.ts";

/** The rows of a store that nobody changes meanwhile, without the links of its batches. */
export function copiedRows(backend: Backend): CopiedRows {
  return {
    holdsUp: false,
    close: () => undefined,
    async *slices({ from = new Uint8Array(0) }) {
      const rows = backend.iterate({ gte: from });
      for (let slice = await rows.next(1000, 64 * 1024); slice.length > 0; slice = await rows.next(1000, 64 * 1024)) {
        yield slice.filter(([key]) => !isLinkKey(key));
      }
      await rows.close();
    },
  };
}

/** With an estimated size, as members of this release get it. */
export function estimatedSourceOf(
  backend: Backend,
  header: SnapshotHeader,
  options: { clock?: Clock; defer?: (fn: () => void) => void } = {},
): StateSource {
  const { clock = systemClock(), defer = setImmediate } = options;
  return new StateSource(copiedRows(backend), header, { clock, defer, estimatedBytes: 1000 });
}

/** Its estimate is exact, and its id names its content. */
export async function sourceOf(...given: Parameters<typeof estimatedSourceOf>): Promise<SnapshotSource> {
  const source = estimatedSourceOf(...given);
  const hash = createHash("sha256");
  let sizeBytes = 0;
  for await (const piece of source.read(0)) {
    hash.update(piece);
    sizeBytes += piece.length;
  }
  return { info: { id: hash.digest("hex"), sizeBytes }, read: (offset) => source.read(offset), close: () => source.close() };
}

/** Keeps what it gets in memory. */
export function memoryReceiver(clusterId: ClusterId, options: { clock?: Clock; defer?: (fn: () => void) => void } = {}): StateReceiver {
  const { clock = systemClock(), defer = setImmediate } = options;
  const place = { disk: new ModelDisk(), directory: undefined, openBackend: async () => new MemoryBackend() };
  return new StateReceiver({
    clusterId,
    clock,
    logger: silentLogger,
    defer,
    openStore: (index, sizeBytes) => IncomingStore.open(place, index, sizeBytes),
  });
}
