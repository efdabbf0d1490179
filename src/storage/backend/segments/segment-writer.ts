/** Appends batches to a segment, and seals it. After an error the writer must not be used again. */
import { concatBytes, crc32 } from "../../../base/bytes/bytes.ts";
import type { BackendOperation, StoreFormat } from "../backend.ts";
import { isSegmentKey } from "../row-spaces.ts";
import { type BlockEncoder, BrotliEncoder, Lz4Encoder } from "./blocks.ts";
import { DictionaryWriter } from "./dictionary.ts";
import { type Frame, FrameBuilder } from "./frame.ts";
import { Segment, type SegmentDirectory, segmentName } from "./segment.ts";

/** One fsync of a whole segment would make the WAL's fsyncs wait for the disk that long. */
const SYNC_BYTES = 4 << 20;
/** A larger row table takes several writes. */
const FOOTER_WRITE_BYTES = 256 << 10;

export class SegmentWriter {
  readonly segment: Segment;
  readonly #dictionary: DictionaryWriter;
  readonly #encoder: BlockEncoder;
  #syncedBytes: number;
  /** The size at which the last fsync was requested. */
  #syncingBytes: number;
  /** Fsyncs run one after the other. Once one has failed, all later ones fail without a retry. */
  #syncing: Promise<void> = Promise.resolve();

  /** The segment's file must be durable, and end after its last batch. */
  constructor(place: SegmentDirectory, segment: Segment, format: StoreFormat, dictionary?: Uint8Array) {
    this.#dictionary = new DictionaryWriter(segment, dictionary);
    this.#encoder = format === 2 ? new BrotliEncoder(place.codec) : new Lz4Encoder(this.#dictionary);
    this.segment = segment;
    segment.format = format;
    this.#syncedBytes = segment.sizeBytes;
    this.#syncingBytes = segment.sizeBytes;
  }

  /** The file must not exist. Its name is durable when this resolves. */
  static async create(place: SegmentDirectory, id: number, format: StoreFormat, dictionary?: Uint8Array): Promise<SegmentWriter> {
    const { disk, directory } = place;
    const file = await disk.open(`${directory}/${segmentName(id)}`, { create: true });
    try {
      await disk.syncDirectory(directory);
    } catch (error) {
      await file.close();
      throw error;
    }
    return new SegmentWriter(place, new Segment(place, id, file), format, dictionary);
  }

  /** Writes one batch. Readers see it only after `addFrames`, which must precede the next one. */
  async append(operations: Iterable<BackendOperation>): Promise<Frame[]> {
    const { segment } = this;
    if (segment.sizeBytes - this.#syncingBytes >= SYNC_BYTES) {
      await this.#syncing;
      // The next append or fsync reports a failure.
      this.sync().catch(() => undefined);
    }
    const frames: Frame[] = [];
    let builder = new FrameBuilder(this.#encoder);
    const flush = async (endsBatch: boolean): Promise<void> => {
      const offset = frames.at(-1)?.end ?? segment.sizeBytes;
      const facts = { endsBatch, syncedBytes: this.#syncedBytes };
      const { memory, frame } = await builder.encode({ segment: segment.id, offset }, facts);
      await segment.file.write(offset, memory.bytes);
      memory.release();
      frames.push(frame);
    };
    for (const operation of operations) {
      if (builder.isFull) {
        await flush(false);
        builder = new FrameBuilder(this.#encoder);
      }
      if (operation.type === "put" && isSegmentKey(operation.key)) builder.addRow(operation.key, operation.value);
      else builder.addChange(operation);
    }
    await flush(true);
    return frames;
  }

  /** Makes all added batches durable. */
  sync(): Promise<void> {
    const { sizeBytes, file } = this.segment;
    this.#syncingBytes = sizeBytes;
    this.#syncing = this.#syncing.then(async () => {
      if (this.#syncedBytes === sizeBytes) return;
      await file.sync();
      this.#syncedBytes = sizeBytes;
    });
    return this.#syncing;
  }

  /** Appends the row table and makes the segment durable. It never changes again. */
  async seal(): Promise<void> {
    const { segment } = this;
    if (this.#dictionary.end()) addFrames(segment, await this.append([]));
    const footer = { offset: segment.sizeBytes, length: 0, checksum: 0 };
    for (const bytes of gathered(segment.table.encodeInPieces())) {
      await segment.file.write(footer.offset + footer.length, bytes);
      footer.length += bytes.length;
      footer.checksum = crc32(bytes, footer.checksum);
    }
    segment.sizeBytes += footer.length;
    await this.sync();
    segment.table.trim();
    segment.footer = footer;
  }

  /** Resolves when no fsync is running. */
  async idle(): Promise<void> {
    await Promise.allSettled([this.#syncing]);
  }
}

/** Makes the rows of one batch readable. */
export function addFrames(segment: Segment, frames: readonly Frame[]): void {
  segment.table.addAll(frames);
  segment.sizeBytes = frames.at(-1)?.end ?? segment.sizeBytes;
}

/** Joins small pieces. */
function* gathered(pieces: Iterable<Uint8Array>): Generator<Uint8Array, void, undefined> {
  const waiting: Uint8Array[] = [];
  let bytes = 0;
  for (const piece of pieces) {
    waiting.push(piece);
    bytes += piece.length;
    if (bytes < FOOTER_WRITE_BYTES) continue;
    yield concatBytes(waiting.splice(0));
    bytes = 0;
  }
  if (waiting.length > 0) yield concatBytes(waiting);
}
