/**
 * Reads the pages of a bbolt file in whatever order its tree has them.
 *
 * A backup that we wrote is sequential, but the leaves of a used etcd database are scattered over
 * the whole file. So the first page that is needed from a region reads the whole region, which also
 * brings it into the system's page cache. Later pages of that region are read one by one. A scan
 * then reads at most twice the size of the file, and the disk sees only large reads.
 */
import { ByteArena } from "../../../base/bytes/byte-arena.ts";
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import type { DiskFile } from "../../../base/disk.ts";
import { BoltCorruptError } from "./format.ts";

/** Where a database is read from. */
export interface BoltSource extends Pick<DiskFile, "readCached"> {
  readonly sizeBytes: number;
  /** Shorter than requested only at the end. Gives memory that it does not use again. */
  read(position: number, length: number): Promise<Uint8Array>;
}

export function sourceOf(file: DiskFile, sizeBytes: number): BoltSource {
  return { sizeBytes, read: (position, length) => file.read(position, length), readCached: file.readCached?.bind(file) };
}

const REGION_BYTES = 512 * 1024;

export class PageSource {
  readonly #source: BoltSource;
  readonly #visited = new Set<number>();
  readonly #arena = new ByteArena(REGION_BYTES);
  #window: Uint8Array = EMPTY_BYTES;
  #windowAt = 0;

  constructor(source: BoltSource) {
    this.#source = source;
  }

  /** The file may have changed since the last read. */
  forget(): void {
    this.#window = EMPTY_BYTES;
  }

  /** Returns a promise only when it has to wait. @throws BoltCorruptError, the source's error */
  read(position: number, length: number): Uint8Array | Promise<Uint8Array> {
    const from = position - this.#windowAt;
    if (from >= 0 && from + length <= this.#window.length) return this.#window.subarray(from, from + length);
    const region = Math.floor(position / REGION_BYTES);
    if (!this.#visited.has(region)) return this.#readRegion(region, position, length);
    const bytes = length > REGION_BYTES ? undefined : this.#arena.take(length);
    if (bytes !== undefined && this.#source.readCached?.(position, bytes) === true) return bytes;
    return this.#source.read(position, length).then((read) => whole(read, length));
  }

  async #readRegion(region: number, position: number, length: number): Promise<Uint8Array> {
    const start = region * REGION_BYTES;
    const from = position - start;
    const bytes = await this.#source.read(start, Math.max(REGION_BYTES, from + length));
    this.#visited.add(region);
    // Views of a Buffer cost more to make.
    this.#window = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#windowAt = start;
    return whole(this.#window.subarray(from, from + length), length);
  }
}

function whole(bytes: Uint8Array, length: number): Uint8Array {
  if (bytes.length < length) throw new BoltCorruptError("the file became shorter");
  return bytes;
}
