import { expect, it } from "vitest";
import { DeleteRangeRequest, PutRequest, RangeRequest } from "../../../src/api/index.ts";
import { utf8Bytes } from "../../../src/base/bytes/bytes.ts";
import type { LeaseId } from "../../../src/base/ids.ts";
import { MvccStore } from "../../../src/mvcc/index.ts";
import { createBatch, MemoryBackend } from "../../../src/storage/backend/index.ts";

const KEYS = 600;
const ALL = { key: new Uint8Array(1), rangeEnd: new Uint8Array(1) };
const NO_LEASES = { exists: () => false, leaseOf: () => 0n as LeaseId };

it("row keys for a batched read share one buffer, to avoid a native allocation for each", async () => {
  const asked: Uint8Array[] = [];
  const backend = new MemoryBackend();
  const getMany = backend.getMany.bind(backend);
  backend.getMany = (keys) => {
    asked.push(...keys);
    return getMany(keys);
  };
  let now = 0;
  const yieldNow = (): Promise<void> => Promise.resolve();
  const store = await MvccStore.open({ backend, cacheBytesMax: 0, rangeCacheBytesMax: 0, yieldNow, nowMs: () => now++ });
  const batch = createBatch();
  for (let i = 0; i < KEYS; i += 1) store.put(PutRequest.create({ key: utf8Bytes(`k${i}`), value: utf8Bytes("v") }), NO_LEASES, batch);
  await backend.write(batch);
  store.written(batch);
  await store.reads.range(RangeRequest.create(ALL));
  const { batch: deletions } = await store.prepareDeleteRange(DeleteRangeRequest.create(ALL), { isAnswered: true });
  const written = [...deletions.operations].map(({ key }) => key);
  for (const keys of [asked, written]) {
    expect(keys.length).toBeGreaterThanOrEqual(KEYS);
    expect(new Set(keys.map(({ buffer }) => buffer)).size).toBeLessThan(10);
  }
});
