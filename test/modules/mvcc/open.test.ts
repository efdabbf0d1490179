import { expect, it } from "vitest";
import * as api from "../../../src/api/index.ts";
import { utf8Bytes } from "../../../src/base/bytes/bytes.ts";
import { NO_LEASE } from "../../../src/base/ids.ts";
import { MvccStore } from "../../../src/mvcc/store.ts";
import { type BackendRange, createBatch, MemoryBackend } from "../../../src/storage/backend/index.ts";

const yieldNow = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

it("a read that fails while the open pauses rejects the open, and is no unhandled rejection", async () => {
  let timeMs = 0;
  const backend = new MemoryBackend();
  const options = { backend, cacheBytesMax: 0, yieldNow, nowMs: (): number => (timeMs += 10) };
  const store = await MvccStore.open(options);
  const batch = createBatch();
  const leases = { exists: () => false, leaseOf: () => NO_LEASE };
  for (let i = 0; i < 300; i++) store.put(api.PutRequest.create({ key: utf8Bytes(`k${i}`) }), leases, batch);
  await backend.write(batch);

  const iterate = backend.iterate.bind(backend);
  backend.iterate = (range: BackendRange) => {
    const rows = iterate(range);
    let hasRows = false;
    return {
      async next(limit, bytesMax) {
        if (hasRows) throw new Error("a damaged block");
        const slice = await rows.next(limit, bytesMax);
        hasRows = slice.length > 0;
        return slice;
      },
      close: () => rows.close(),
    };
  };
  const unhandled: unknown[] = [];
  const record = (error: unknown): number => unhandled.push(error);
  process.on("unhandledRejection", record);
  await expect(MvccStore.open(options)).rejects.toThrow("a damaged block");
  process.off("unhandledRejection", record);
  expect(unhandled).toEqual([]);
});
