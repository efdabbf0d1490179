/** Keeps the revisions of a restore in a temporary file, because they are read several times. */

import { assert } from "../../../base/assert.ts";
import { plainBytes } from "../../../base/bytes/bytes.ts";
import type { Disk, DiskFile } from "../../../base/disk.ts";
import type { BackendRow } from "../../../storage/backend/index.ts";
import type { BackupInput } from "../../offline/index.ts";
import { isRevision, RecordReader } from "../format/records.ts";
import type { RevisionSink } from "./replay.ts";

/** The file has no name, so it disappears even if the process is killed. */
export async function openTemporaryFile(disk: Disk, path: string): Promise<DiskFile> {
  const file = await disk.open(path, { create: true });
  await disk.remove(path);
  return file;
}

export async function sourceOf(file: DiskFile): Promise<BackupInput["source"]> {
  return {
    sizeBytes: await file.sizeBytes(),
    read: (position, length) => file.read(position, length),
    readCached: file.readCached?.bind(file),
  };
}

const PIECE_BYTES = 2 * 1024 * 1024;

/** Writes in large pieces, while its caller produces the next one. */
export class FileAppender {
  /** The lengths of the written pieces. Each consists of whole chunks. */
  readonly pieces: number[] = [];
  readonly #file: DiskFile;
  #chunks: Uint8Array[] = [];
  #bytes = 0;
  #position = 0;
  #writing: Promise<unknown> = Promise.resolve();

  constructor(file: DiskFile) {
    this.#file = file;
  }

  add(chunk: Uint8Array): Promise<void> | undefined {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    return this.#bytes < PIECE_BYTES ? undefined : this.#startWrite();
  }

  async flush(): Promise<void> {
    await this.#startWrite();
    await this.#writing;
  }

  async #startWrite(): Promise<void> {
    await this.#writing;
    this.#writing = this.#file.write(this.#position, Buffer.concat(this.#chunks));
    // The next wait reports a failure.
    this.#writing.catch(() => undefined);
    this.pieces.push(this.#bytes);
    this.#position += this.#bytes;
    this.#chunks = [];
    this.#bytes = 0;
  }
}

export class Spool implements RevisionSink {
  rows = 0;
  /** The size of the rows' values. */
  bytes = 0;
  readonly #file: DiskFile;
  #appender: FileAppender;

  constructor(file: DiskFile) {
    this.#file = file;
    this.#appender = new FileAppender(file);
  }

  async reset(): Promise<void> {
    await this.#appender.flush();
    this.#appender = new FileAppender(this.#file);
    this.rows = 0;
    this.bytes = 0;
  }

  add(block: Uint8Array): Promise<void> | undefined {
    for (const [, value] of revisionsIn(block)) {
      this.rows += 1;
      this.bytes += value.length;
    }
    return this.#appender.add(block);
  }

  /** All revision rows, in order. */
  async *slices(): AsyncGenerator<BackendRow[], void, undefined> {
    await this.#appender.flush();
    let position = 0;
    for (const length of this.#appender.pieces) {
      const buffer = await this.#file.read(position, length);
      assert(buffer.length === length, "a temporary file is shorter than what was written", { position });
      position += length;
      yield revisionsIn(plainBytes(buffer));
    }
  }
}

export function revisionsIn(block: Uint8Array): BackendRow[] {
  const rows: BackendRow[] = [];
  const record = new RecordReader(block);
  while (record.next()) if (isRevision(record)) rows.push([record.key, record.value]);
  return rows;
}
