import type { RangeRequest, RangeResponse } from "../../src/api/index.ts";
import { Slicer } from "../../src/base/async/slicer.ts";
import { isEncodable, type MvccStore } from "../../src/mvcc/index.ts";

/** Yields to the event loop at every chance, so that other work interleaves. */
export function eagerSlicer(): Slicer {
  let nowMs = 0;
  return new Slicer({ nowMs: () => (nowMs += 3), yieldNow: () => new Promise((resolve) => setImmediate(resolve)) });
}

/** Reads a whole range. With `encoded`, it takes the encoded path where the KV service would. */
export async function wholeRange(store: MvccStore, request: RangeRequest, encoded: boolean): Promise<RangeResponse> {
  if (!encoded || !isEncodable(request)) return store.reads.range(request);
  const cursor = await store.reads.openRange(request);
  return cursor.readAll(eagerSlicer()).finally(() => cursor.close());
}
