/** Writes rows to a store in batches of bounded size. */
import { type Backend, type BackendRange, createBatch } from "../../../storage/backend/index.ts";

export const ALL_ROWS: BackendRange = { gte: Uint8Array.of(0) };

const SLICE_ROWS = 4096;
const SLICE_BYTES = 1024 * 1024;

/** Collects rows and writes them when there are enough. */
export class RowWriter {
  readonly target: Backend;
  #batch = createBatch();

  constructor(target: Backend) {
    this.target = target;
  }

  /** The bytes must stay as they are until the next `flush`. */
  async put(key: Uint8Array, value: Uint8Array): Promise<void> {
    this.#batch.put(key, value);
    if (this.#batch.bytes >= SLICE_BYTES || this.#batch.operations.length >= SLICE_ROWS) await this.flush();
  }

  async flush(): Promise<void> {
    await this.target.write(this.#batch);
    this.#batch = createBatch();
  }
}
