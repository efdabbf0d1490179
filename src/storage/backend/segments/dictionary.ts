/**
 * Stores a segment's dictionary, to which its rows refer, in blocks without rows. A merge plans the
 * dictionary in advance (`merge-plan.ts`). The active segment samples its first rows.
 *
 * Invariants:
 * 1. A dictionary holds only bytes of its own segment's rows. A `defrag` rewrites every segment
 *    that has a deleted row, so no deleted byte outlives it.
 * 2. A row refers to the dictionary only after two copies, whose frames are {@link COPY_GAP_BYTES}
 *    apart. A sealed segment ends with one more. Damage that reaches all of its copies has
 *    therefore reached all such rows too.
 * 3. Another copy follows whenever the segment has grown by {@link COPY_GROWTH}. So damage that
 *    reaches all copies in the active segment has also reached about a quarter of its rows.
 */
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { DICTIONARY_BYTES_MAX } from "./lz4.ts";
import type { Segment } from "./segment.ts";

const COPY_GAP_BYTES = 64 << 10;
const COPY_GROWTH = 4;
/** One large value must not fill the dictionary. */
const SAMPLE_BYTES_MAX = 12 << 10;
/** Consecutive rows are often of one kind, so a sample is followed by this many times its size. */
const SKIP_FACTOR = 3;

/** The size of a segment's values and dictionary, given the values' size without and with it. */
export function bytesWithDictionary(dictionary: Uint8Array, withoutBytes: number, withBytes: number): number {
  const firstBytes = Math.min(withoutBytes, COPY_GAP_BYTES);
  const bytes = firstBytes + (1 - firstBytes / withoutBytes) * withBytes;
  const laterCopies = Math.floor(Math.log(Math.max(1, bytes / (COPY_GAP_BYTES + dictionary.length))) / Math.log(COPY_GROWTH));
  return bytes + (3 + laterCopies) * dictionary.length;
}

export class DictionaryWriter {
  readonly #segment: Segment;
  readonly #isPlanned: boolean;
  #samples: Uint8Array | undefined;
  #sampledBytes = 0;
  #bytesToSkip = 0;
  #copies: number;
  /** The offset from which the next copy is due. The gap counts from the frame after the first copy. */
  #dueAt: number | undefined;
  #isEnding = false;

  /** Without a planned dictionary, it continues with the one that the segment has loaded, if any. */
  constructor(segment: Segment, planned: Uint8Array | undefined) {
    this.#segment = segment;
    this.#isPlanned = planned !== undefined;
    if (planned !== undefined) segment.dictionary = planned;
    const copies = segment.table.dictionaryBlocks();
    this.#copies = copies.length;
    if (copies.length >= 2) this.#dueAt = COPY_GROWTH * segment.table.offset(copies.at(-1) as number);
  }

  /** The dictionary for the next rows. It is empty until enough copies are stored. */
  get usable(): Uint8Array {
    return this.#copies >= 2 ? this.#segment.dictionary : EMPTY_BYTES;
  }

  get awaitsCopy(): boolean {
    return this.#isPlanned && this.#segment.dictionary.length > 0 && this.#copies < 2;
  }

  sample(value: Uint8Array): void {
    if (this.#isPlanned || this.#segment.dictionary.length > 0) return;
    if (this.#bytesToSkip > 0) {
      this.#bytesToSkip -= value.length;
      return;
    }
    this.#samples ??= new Uint8Array(DICTIONARY_BYTES_MAX);
    const length = Math.min(value.length, SAMPLE_BYTES_MAX, DICTIONARY_BYTES_MAX - this.#sampledBytes);
    this.#samples.set(value.subarray(0, length), this.#sampledBytes);
    this.#sampledBytes += length;
    this.#bytesToSkip = SKIP_FACTOR * length;
    if (this.#sampledBytes === DICTIONARY_BYTES_MAX) this.#segment.dictionary = this.#samples;
  }

  /** The copy with which the frame at that offset must start, if one is due. */
  copyFor(frameOffset: number): Uint8Array | undefined {
    const { dictionary } = this.#segment;
    if (dictionary.length === 0) return undefined;
    if (this.#copies === 1) this.#dueAt ??= frameOffset + COPY_GAP_BYTES;
    if (frameOffset < (this.#dueAt ?? 0) && !this.#isEnding) return undefined;
    this.#copies += 1;
    this.#dueAt = this.#copies === 1 ? undefined : COPY_GROWTH * frameOffset;
    return dictionary;
  }

  /** Call it before sealing. True if one more frame is needed, for the last copy. */
  end(): boolean {
    this.#isEnding = this.#copies >= 2;
    return this.#isEnding;
  }
}
