/**
 * Writes the WAL's records as whole file system blocks.
 *
 * Records are written on the event loop. Before the kernel changes a part of a block that has left
 * the page cache, it reads that block from the disk, and the writer waits. So each write repeats the
 * earlier bytes of its first block, and pads its last block with zeros.
 *
 * Invariant: a write changes only the bytes of its record. The kernel writes whole blocks to the
 * disk anyway, so a crash can tear nothing that a partial write would have left intact.
 */
import { assert } from "../../base/assert.ts";
import type { DiskFile } from "../../base/disk.ts";
import { BLOCK_BYTES } from "./record.ts";

/** A larger record is written in several calls. */
const BUFFER_BYTES = 64 * BLOCK_BYTES;

export interface WritePlace {
  readonly file: DiskFile;
  /** 0, or the end of the previous record. The rest of the file is zeros. */
  readonly offset: number;
  /** Padding must not grow the file beyond this. */
  readonly sizeBytes: number;
}

/** The bytes before `offset` in its block. */
export function readLastBlock(file: DiskFile, offset: number): Promise<Uint8Array> {
  return file.read(offset - (offset % BLOCK_BYTES), offset % BLOCK_BYTES);
}

export class BlockWriter {
  /** Begins with the `#keptBytes` that the last block has so far. */
  readonly #buffer = new Uint8Array(BUFFER_BYTES);
  #keptBytes: number;

  /** `written` is the end of the file's records, from the start of a block. */
  constructor(written: Uint8Array) {
    this.#keptBytes = written.length % BLOCK_BYTES;
    this.#buffer.set(written.subarray(written.length - this.#keptBytes));
  }

  /** After an error, nothing more may be written. */
  write({ file, offset, sizeBytes }: WritePlace, record: Uint8Array): void {
    const buffer = this.#buffer;
    if (offset === 0) this.#keptBytes = 0;
    assert(offset % BLOCK_BYTES === this.#keptBytes, "a WAL record does not follow the previous one", { offset });
    for (let done = 0; done < record.length;) {
      const position = offset + done - this.#keptBytes;
      const length = Math.min(record.length - done, BUFFER_BYTES - this.#keptBytes);
      const end = this.#keptBytes + length;
      const padded = Math.max(end, Math.min(Math.ceil(end / BLOCK_BYTES) * BLOCK_BYTES, sizeBytes - position));
      buffer.set(length === record.length ? record : record.subarray(done, done + length), this.#keptBytes);
      file.writeNow(position, buffer.fill(0, end, padded).subarray(0, padded));
      this.#keptBytes = end % BLOCK_BYTES;
      if (end >= BLOCK_BYTES) buffer.copyWithin(0, end - this.#keptBytes, end);
      done += length;
    }
  }
}
