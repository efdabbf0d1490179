/** Keeps the revisions of a restore in a temporary file, because they are read several times. */
import { randomUUID } from "node:crypto";
import { type FileHandle, open, rm } from "node:fs/promises";
import { join } from "node:path";
import type { BackendRow } from "../../backend/index.ts";
import { assert } from "../../base/assert.ts";
import { plainBytes } from "../../base/bytes/bytes.ts";
import { RecordReader } from "../format/records.ts";
import { isRevision, type RevisionSink } from "./replay.ts";

/** The file has no name, so it disappears even if the process is killed. */
export async function openTemporaryFile(directory: string): Promise<FileHandle> {
  const path = join(directory, `restore-${randomUUID()}.tmp`);
  const file = await open(path, "wx+", 0o600);
  await rm(path);
  return file;
}

const PIECE_BYTES = 2 * 1024 * 1024;

/** Writes in large pieces, while its caller produces the next one. */
export class FileAppender {
  /** The lengths of the written pieces. Each consists of whole chunks. */
  readonly pieces: number[] = [];
  readonly #file: FileHandle;
  #chunks: Uint8Array[] = [];
  #bytes = 0;
  #position = 0;
  #writing: Promise<unknown> = Promise.resolve();

  constructor(file: FileHandle) {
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
    this.#writing = this.#write(Buffer.concat(this.#chunks), this.#position);
    // The next wait reports a failure.
    this.#writing.catch(() => undefined);
    this.pieces.push(this.#bytes);
    this.#position += this.#bytes;
    this.#chunks = [];
    this.#bytes = 0;
  }

  async #write(bytes: Uint8Array, position: number): Promise<void> {
    for (let at = 0; at < bytes.length; ) at += (await this.#file.write(bytes, at, bytes.length - at, position + at)).bytesWritten;
  }
}

export class Spool implements RevisionSink {
  rows = 0;
  /** The size of the rows' values. */
  bytes = 0;
  readonly #file: FileHandle;
  #appender: FileAppender;

  constructor(file: FileHandle) {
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
      const { buffer, bytesRead } = await this.#file.read(Buffer.allocUnsafeSlow(length), 0, length, position);
      assert(bytesRead === length, "a temporary file is shorter than what was written", { position });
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
