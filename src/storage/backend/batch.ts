import { assert } from "../../base/assert.ts";
import type { BackendBatch, BackendOperation } from "./backend.ts";

class RowBatch implements BackendBatch {
  readonly operations: BackendOperation[] = [];
  bytes = 0;

  put(key: Uint8Array, value: Uint8Array): void {
    assert(key.length > 0, "row key is empty");
    this.operations.push({ type: "put", key, value });
    this.bytes += key.length + value.length;
  }

  delete(key: Uint8Array): void {
    assert(key.length > 0, "row key is empty");
    this.operations.push({ type: "del", key });
    this.bytes += key.length;
  }
}

/** Keys and values are not copied: leave them unchanged until the write has resolved. */
export function createBatch(): BackendBatch {
  return new RowBatch();
}
