/**
 * Builds a dictionary from samples of the rows that will refer to it.
 *
 * The samples are cut into chunks. A chunk is worth as much as other samples repeat its bytes. The
 * best chunks are taken first, and bytes that the dictionary already has are worth nothing. So each
 * kind of object enters once, and random fields do not enter. Zstandard's COVER works the same way.
 */
import type { Steps } from "../../../base/async/steps.ts";
import { concatBytes } from "../../../base/bytes/bytes.ts";
import { DICTIONARY_BYTES_MAX } from "./lz4.ts";

const CHUNK_BYTES = 256;
/** A gram is a sequence of so many bytes. Only one in GRAM_SPACING counts, chosen by its hash. */
const GRAM_BYTES = 8;
const GRAM_SPACING = 4;
/** As if one other sample had half of the chunk. Hash collisions alone score less. */
const SCORE_MIN = CHUNK_BYTES / GRAM_SPACING / 2;
/** Each pass takes the chunks that score at least this share of the best one. */
const PASS_SHARE = 0.7;
/** About a millisecond of work. */
const STEP_CHUNKS = 512;

interface Chunk {
  readonly bytes: Uint8Array;
  /** The hashes of the grams that first occur here within the sample. */
  readonly grams: number[];
  /** An upper bound, because scores only fall. */
  score: number;
  isTaken: boolean;
}

/** Empty if the samples have too little in common. There must be fewer than 65,536 samples. */
export function* trainDictionary(samples: readonly Uint8Array[]): Steps<Uint8Array> {
  const { chunks, counts } = yield* countGrams(samples);
  let freeBytes = DICTIONARY_BYTES_MAX;
  for (let least = Number.MAX_SAFE_INTEGER, best = least; best >= SCORE_MIN && freeBytes >= CHUNK_BYTES;) {
    best = 0;
    for (const chunk of chunks) {
      if (chunk.isTaken || chunk.bytes.length > freeBytes) continue;
      if (chunk.score >= least) chunk.score = chunk.grams.reduce((score, gram) => score + (counts[gram] as number) - 1, 0);
      if (chunk.score < least) best = Math.max(best, chunk.score);
      else {
        chunk.isTaken = true;
        freeBytes -= chunk.bytes.length;
        for (const gram of chunk.grams) counts[gram] = 1;
      }
    }
    least = Math.max(SCORE_MIN, best * PASS_SHARE);
    yield;
  }
  // In their original order, so that a match can span neighbours.
  return concatBytes(chunks.filter(({ isTaken }) => isTaken).map(({ bytes }) => bytes));
}

/** `counts` has the number of samples with each gram. */
function* countGrams(samples: readonly Uint8Array[]): Steps<{ chunks: Chunk[]; counts: Uint16Array }> {
  const sampledBytes = samples.reduce((sum, { length }) => sum + length, 0);
  const shift = Math.clz32(Math.max(CHUNK_BYTES, sampledBytes));
  const counts = new Uint16Array(1 << (32 - shift));
  const lastSamples = new Uint16Array(counts.length);
  const chunks: Chunk[] = [];
  for (const [i, sample] of samples.entries()) {
    const view = new DataView(sample.buffer, sample.byteOffset, sample.length);
    for (let from = 0; from < sample.length; from += CHUNK_BYTES) {
      const grams: number[] = [];
      for (let at = from, end = Math.min(from + CHUNK_BYTES, sample.length - GRAM_BYTES + 1); at < end; at += 1) {
        const mixed = Math.imul(view.getInt32(at, true), 0x2545f491) ^ view.getInt32(at + 4, true);
        const hash = Math.imul(mixed ^ (mixed >>> 15), 0x9e3779b1);
        const gram = hash >>> shift;
        if ((hash >>> 8) % GRAM_SPACING !== 0 || lastSamples[gram] === i + 1) continue;
        lastSamples[gram] = i + 1;
        counts[gram] = (counts[gram] as number) + 1;
        grams.push(gram);
      }
      chunks.push({ bytes: sample.subarray(from, from + CHUNK_BYTES), grams, score: Number.MAX_SAFE_INTEGER, isTaken: false });
      if (chunks.length % STEP_CHUNKS === 0) yield;
    }
  }
  return { chunks, counts };
}
