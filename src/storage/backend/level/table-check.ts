/**
 * Compares every block of a table with its checksum. LevelDB writes these checksums, but `level`
 * has no option that makes it read them.
 */
import { existsSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { BackendCorruptError } from "../errors.ts";
import { Cursor, entriesOf, FOOTER_BYTES, FOOTER_END, FOOTER_MAGIC, type Handle, isIntactBlock, TRAILER_BYTES, uint32 } from "./format.ts";

/** Checking this much takes about half a millisecond. */
const READ_BYTES = 512 << 10;

/** A table as the manifest lists it. */
export interface Table {
  readonly path: string;
  readonly name: string;
  readonly sizeBytes: number;
}

export function tableIn(directory: string, number: number, sizeBytes: number): Table {
  const stem = String(number).padStart(6, "0");
  // LevelDB also reads tables with the ending of its earlier versions; copy.ts uses that.
  const name = existsSync(join(directory, `${stem}.sst`)) ? `${stem}.sst` : `${stem}.ldb`;
  return { path: join(directory, name), name: `${stem}.ldb`, sizeBytes };
}

export class TableChecker {
  #memory = new Uint8Array(0);

  /**
   * Yields the number of bytes after each read. One table at a time.
   * @throws BackendCorruptError; the system's error when it says nothing about the table
   */
  async *check(table: Table): AsyncGenerator<number, void, undefined> {
    const file = await open(table.path, "r").catch((error: unknown) => rethrow(table, error));
    try {
      const reads = readsOf(table, (await file.stat()).size);
      for (let step = reads.next(); !step.done;) {
        const { offset, length } = step.value;
        const { buffer, bytesRead } = await file.read(this.#room(length), 0, length, offset);
        step = reads.next(buffer.subarray(0, bytesRead));
        yield bytesRead;
      }
    } catch (error) {
      rethrow(table, error);
    } finally {
      await file.close();
    }
  }

  #room(length: number): Uint8Array {
    if (this.#memory.length < length) this.#memory = new Uint8Array(length);
    return this.#memory;
  }
}

/** Yields the parts of the file that it needs, and is given their bytes. */
function* readsOf(table: Table, sizeBytes: number): Generator<Handle, void, Uint8Array> {
  if (sizeBytes !== table.sizeBytes) throw damage(table, `has ${sizeBytes} bytes instead of ${table.sizeBytes}`);
  const footer = new Cursor(yield { offset: sizeBytes - FOOTER_BYTES, length: FOOTER_BYTES });
  const lists = [footer.handle(), footer.handle()];
  const hasMagic = uint32(footer.bytes, FOOTER_BYTES - 8) === FOOTER_MAGIC && uint32(footer.bytes, FOOTER_BYTES - 4) === FOOTER_END;
  if (!hasMagic || !lists.every((list) => endOf(list) <= sizeBytes)) throw damage(table, "has a damaged footer");
  // The first list names the filter, the second one the blocks of rows.
  for (const list of lists) {
    const bytes = yield { offset: list.offset, length: list.length + TRAILER_BYTES };
    if (!isIntactBlock(bytes, 0, list.length)) throw damage(table, "has a damaged index");
    const blocks = Array.from(entriesOf(bytes.subarray(0, list.length)), ([, value]) => new Cursor(value).handle());
    for (let from = 0, to = 1; from < blocks.length; from = to, to += 1) {
      const { offset } = blocks[from] as Handle;
      while (to < blocks.length && endOf(blocks[to] as Handle) - offset <= READ_BYTES) to += 1;
      const run = yield { offset, length: endOf(blocks[to - 1] as Handle) - offset };
      const bad = blocks.slice(from, to).find((block) => !isIntactBlock(run, block.offset - offset, block.length));
      if (bad !== undefined) throw damage(table, `has a damaged block at offset ${bad.offset}`);
    }
  }
}

function endOf({ offset, length }: Handle): number {
  return offset + length + TRAILER_BYTES;
}

function damage({ name }: Table, what: string): BackendCorruptError {
  return new BackendCorruptError(new Error(`the table ${name} ${what}`));
}

function rethrow(table: Table, error: unknown): never {
  const { code } = error as NodeJS.ErrnoException;
  if (code === "ENOENT") throw damage(table, "is missing");
  throw error;
}
