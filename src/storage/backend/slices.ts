/** Helpers for reading and copying a backend's rows in slices. */
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import type { Backend, BackendIterator, BackendRange, BackendRow, RowVisitor } from "./backend.ts";
import { createBatch } from "./batch.ts";

const SLICE_ROWS = 4096;
const SLICE_BYTES = 1024 * 1024;

/** @throws the backend's error */
export async function* slicesOf(backend: Backend, range: BackendRange): AsyncGenerator<readonly BackendRow[], void, undefined> {
  const rows = backend.iterate(range);
  try {
    for (let slice = await rows.next(SLICE_ROWS, SLICE_BYTES); slice.length > 0; slice = await rows.next(SLICE_ROWS, SLICE_BYTES)) {
      yield slice;
    }
  } finally {
    await rows.close();
  }
}

/** `Backend.visitRows` for a backend that knows a row's length only by reading it. */
export async function* visitByReading(backend: Backend, range: BackendRange, visitor: RowVisitor): AsyncGenerator<void, void, undefined> {
  for await (const rows of slicesOf(backend, range)) {
    for (const [key, value] of rows) visitor(key, 0, key.length, value.length);
    yield;
  }
}

/** Copies all rows to an empty backend, and makes them durable. Reports the bytes so far. */
export async function copyAllRows(source: Backend, target: Backend, onBytes?: (bytes: number) => void): Promise<void> {
  let bytes = 0;
  for await (const rows of slicesOf(source, { gte: EMPTY_BYTES })) {
    const batch = createBatch();
    for (const [key, value] of rows) batch.put(key, value);
    await target.write(batch);
    bytes += batch.bytes;
    onBytes?.(bytes);
  }
  await target.checkpoint();
}

/** The rows of the parts, one after the other. `check` runs before each slice and may throw. */
export function concatenated(parts: readonly BackendIterator[], check: () => void): BackendIterator {
  let at = 0;
  return {
    async next(limit, bytesMax) {
      check();
      for (; at < parts.length; at += 1) {
        const rows = await (parts[at] as BackendIterator).next(limit, bytesMax);
        if (rows.length > 0) return rows;
      }
      return [];
    },
    async close() {
      for (const part of parts) await part.close();
    },
  };
}
