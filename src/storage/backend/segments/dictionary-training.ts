/**
 * Builds a dictionary from samples of the rows that will refer to it.
 *
 * The samples are cut into chunks. A chunk is worth as much as other samples repeat its bytes. The
 * best chunks are taken first, and bytes that the dictionary already has are worth nothing. So each
 * kind of object enters once, and random fields do not enter. Zstandard's COVER works the same way.
 */
import { concatBytes } from "../../../base/bytes/bytes.ts";
import { NO_NUMBERS, withLength } from "./growing-arrays.ts";
import { DICTIONARY_BYTES_MAX } from "./lz4.ts";
import type { Work } from "./merge-pacer.ts";

const CHUNK_BYTES = 256;
/** A gram is a sequence of so many bytes. Its hash chooses one in GRAM_SPACING, a power of 2. */
const GRAM_BYTES = 8;
const GRAM_SPACING = 4;
/** As if one other sample had half of the chunk. Hash collisions alone score less. */
const SCORE_MIN = CHUNK_BYTES / GRAM_SPACING / 2;
/** Each pass takes the chunks that score at least this share of the best one. */
const PASS_SHARE = 0.7;
/** A pass yields after so many chunks. It reads one gram for each GRAM_SPACING of their bytes. */
const STEP_CHUNKS = 128;

/** Empty if the samples have too little in common. There must be fewer than 65,536 samples. */
export function* trainDictionary(samples: readonly Uint8Array[]): Work<Uint8Array> {
  const chunks = new Chunks(samples.reduce((sum, { length }) => sum + length, 0));
  for (const sample of samples) {
    chunks.addSample(sample);
    yield sample.length;
  }
  for (let least = Number.POSITIVE_INFINITY, best = least; best >= SCORE_MIN && chunks.freeBytes >= CHUNK_BYTES;) {
    best = 0;
    for (let first = 0; first < chunks.count; first += STEP_CHUNKS) {
      best = Math.max(best, chunks.takeFrom(least, first));
      yield (STEP_CHUNKS * CHUNK_BYTES) / GRAM_SPACING;
    }
    least = Math.max(SCORE_MIN, best * PASS_SHARE);
  }
  return chunks.joinTaken();
}

interface Chunk {
  readonly bytes: Uint8Array;
  /** Its part of `Chunks.#grams`: the grams that first occur here within the sample. */
  readonly from: number;
  readonly to: number;
  /** An upper bound, because scores only fall. */
  score: number;
  isTaken: boolean;
}

/** The loops are methods, because V8 optimizes a generator that runs rarely too late. */
class Chunks {
  freeBytes = DICTIONARY_BYTES_MAX;
  readonly #all: Chunk[] = [];
  readonly #shift: number;
  /** By a gram's hash: the number of samples that have it, and the last of those. */
  readonly #counts: Uint16Array;
  readonly #lastSamples: Uint16Array;
  #grams: Uint32Array = NO_NUMBERS;
  #samples = 0;

  constructor(totalBytes: number) {
    this.#shift = Math.clz32(Math.max(CHUNK_BYTES, totalBytes));
    this.#counts = new Uint16Array(1 << (32 - this.#shift));
    this.#lastSamples = new Uint16Array(this.#counts.length);
  }

  get count(): number {
    return this.#all.length;
  }

  addSample(sample: Uint8Array): void {
    this.#samples += 1;
    let to = this.#all.at(-1)?.to ?? 0;
    this.#grams = withLength(this.#grams, to + sample.length, Uint32Array);
    const view = new DataView(sample.buffer, sample.byteOffset, sample.length);
    for (let at = 0; at < sample.length; at += CHUNK_BYTES) {
      const from = to;
      to = this.#count(from, this.#list(view, at, Math.min(at + CHUNK_BYTES, sample.length - GRAM_BYTES + 1), from));
      this.#all.push({ bytes: sample.subarray(at, at + CHUNK_BYTES), from, to, score: Number.POSITIVE_INFINITY, isTaken: false });
    }
  }

  /** Lists the chosen grams that start in [start, end), from `from` on. Returns where they end. */
  #list(view: DataView, start: number, end: number, from: number): number {
    const grams = this.#grams;
    const shift = this.#shift;
    let to = from;
    for (let at = start; at < end; at += 1) {
      const mixed = Math.imul(view.getInt32(at, true), 0x2545f491) ^ view.getInt32(at + 4, true);
      const hash = Math.imul(mixed ^ (mixed >>> 15), 0x9e3779b1);
      grams[to] = hash >>> shift;
      // Adds 1 if those bits are zero. A branch would be mispredicted for one gram in four.
      to += (((hash >>> 8) & (GRAM_SPACING - 1)) - 1) >>> 31;
    }
    return to;
  }

  /** Counts and keeps those of the listed grams that are new in this sample. Returns where they end. */
  #count(from: number, listedEnd: number): number {
    const grams = this.#grams;
    let to = from;
    for (let at = from; at < listedEnd; at += 1) {
      const gram = grams[at] as number;
      if (this.#lastSamples[gram] === this.#samples) continue;
      this.#lastSamples[gram] = this.#samples;
      this.#counts[gram] = (this.#counts[gram] as number) + 1;
      grams[to++] = gram;
    }
    return to;
  }

  /** Takes those of a step's chunks that score at least `least`. Returns the best score of the others. */
  takeFrom(least: number, first: number): number {
    let best = 0;
    for (const chunk of this.#all.slice(first, first + STEP_CHUNKS)) {
      if (chunk.isTaken || chunk.bytes.length > this.freeBytes) continue;
      if (chunk.score >= least) chunk.score = this.#scoreOf(chunk);
      if (chunk.score < least) best = Math.max(best, chunk.score);
      else {
        chunk.isTaken = true;
        this.freeBytes -= chunk.bytes.length;
        for (let at = chunk.from; at < chunk.to; at += 1) this.#counts[this.#grams[at] as number] = 1;
      }
    }
    return best;
  }

  #scoreOf({ from, to }: Chunk): number {
    let score = 0;
    for (let at = from; at < to; at += 1) score += (this.#counts[this.#grams[at] as number] as number) - 1;
    return score;
  }

  /** In their original order, so that a match can span neighbours. */
  joinTaken(): Uint8Array {
    return concatBytes(this.#all.filter(({ isTaken }) => isTaken).map(({ bytes }) => bytes));
  }
}
