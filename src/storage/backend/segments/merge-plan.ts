/**
 * Plans a merge in store format 3: the segments that it writes, their dictionaries and their sizes.
 *
 * Controllers write one kind of object after another, and one dictionary holds only so many kinds.
 * So the rows are cut into windows, and each window is sampled. A window starts a new segment if a
 * dictionary of its own pays for that. Otherwise it joins the segment of the previous window.
 *
 * Invariant: a dictionary is built only from rows that the merge copies into the same segment, even
 * if they are deleted meanwhile. A `defrag` then finds the deleted row, and rewrites the segment.
 *
 * A window has 1/48 of the store, and at least 4 MiB. It starts a new segment if that saves a
 * fifth. A sealed segment is rewritten if such a plan saves 30 %.
 */
import { copyBytes, EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { looksCompressible } from "../../../base/bytes/compressible.ts";
import { COMPRESSED_ROW_BYTES_MIN, COMPRESSED_SHARE_MAX } from "./blocks.ts";
import { bytesWithDictionary } from "./dictionary.ts";
import { trainDictionary } from "./dictionary-training.ts";
import { lz4 } from "./lz4.ts";
import type { MergePacer, Work } from "./merge-pacer.ts";
import { readInSteps, rowsOf, type Span } from "./span.ts";

/** The size of a window's samples. Large values get more, because there must be several. */
const SAMPLED_BYTES = 512 << 10;
const SAMPLES_MIN = 16;
/** LZ4 compresses a larger value in independent pieces of this size. */
const SAMPLE_BYTES_MAX = 32 << 10;
/** Its multiples choose rows evenly, but unlike every nth row they follow no writer's period. */
const GOLDEN_RATIO = 0.6180339887;
/** A dictionary flatters the samples that it was built from, so it must save a fifth. */
const NEW_SEGMENT_SHARE = 0.8;
/** The entries of a row and of a block in a row table. A frame and the footer each have one. */
const ROW_ENTRY_BYTES = 8;
const BLOCK_ENTRY_BYTES = 16;
/** Compressing a sample costs at least as much as so many bytes. */
const SAMPLE_COST_BYTES = 2048;
const STEP_ROWS = 1024;

export interface PlannedSegment {
  readonly spans: Span[];
  /** It may be empty. Undefined in format 2. */
  readonly dictionary: Uint8Array | undefined;
  /** An estimate of the file's size. */
  bytes: number;
}

interface Window {
  readonly spans: Span[];
  /** Keys and values, uncompressed. */
  plainBytes: number;
  /** The values that are large enough to be compressed. */
  largeRows: number;
  largeBytes: number;
  /** The row tables and the other values. */
  fixedBytes: number;
}

interface Sample {
  /** Empty if the value looks random. */
  readonly bytes: Uint8Array;
  readonly valueBytes: number;
}

/** Each segment gets about `windowBytes` of keys and values, or a multiple of that. */
export async function planSegments(spans: readonly Span[], windowBytes: number, pacer: MergePacer): Promise<PlannedSegment[]> {
  const plan: PlannedSegment[] = [];
  for (const window of await pacer.run(cutWindows(spans, windowBytes))) {
    await pacer.run(placeWindow(plan, window, await readSamples(window, pacer)));
  }
  return plan;
}

export function plannedBytes(plan: readonly PlannedSegment[]): number {
  return plan.reduce((sum, { bytes }) => sum + bytes, 0);
}

/** Each window has a row, and all have about the same size. */
function* cutWindows(spans: readonly Span[], windowBytes: number): Work<Window[]> {
  const totalBytes = spans.reduce((sum, { segment }) => sum + segment.table.liveBytes, 0);
  const count = Math.max(1, Math.round(totalBytes / windowBytes));
  const windows: Window[] = [];
  let window: Window | undefined;
  for (const span of spans) {
    const { table } = span.segment;
    let from = span.from;
    let rows = 0;
    for (const row of rowsOf(span)) {
      if (window === undefined || (window.plainBytes >= totalBytes / count && windows.length < count)) {
        window?.spans.push({ ...span, from, to: row });
        from = row;
        window = { spans: [], plainBytes: 0, largeRows: 0, largeBytes: 0, fixedBytes: 0 };
        windows.push(window);
      }
      addRow(window, table.keys.lengthAt(row), table.valueBytes(row));
      rows += 1;
      if (rows % STEP_ROWS === 0) yield STEP_ROWS * ROW_ENTRY_BYTES;
    }
    window?.spans.push({ ...span, from });
    yield (rows % STEP_ROWS) * ROW_ENTRY_BYTES;
  }
  return windows;
}

function addRow(window: Window, keyBytes: number, valueBytes: number): void {
  const isLarge = valueBytes >= COMPRESSED_ROW_BYTES_MIN;
  window.plainBytes += keyBytes + valueBytes;
  window.fixedBytes += 2 * (keyBytes + ROW_ENTRY_BYTES) + (isLarge ? 2 * BLOCK_ENTRY_BYTES : valueBytes);
  if (!isLarge) return;
  window.largeRows += 1;
  window.largeBytes += valueBytes;
}

function* placeWindow(plan: PlannedSegment[], window: Window, samples: readonly Sample[]): Work<void> {
  const { spans, largeBytes, fixedBytes } = window;
  const trained = yield* trainDictionary(samples.map(({ bytes }) => bytes));
  const without = largeBytes * (yield* compressedShare(samples, EMPTY_BYTES));
  const trainedBytes =
    trained.length === 0 ? without : bytesWithDictionary(trained, without, largeBytes * (yield* compressedShare(samples, trained)));
  const own = { spans, dictionary: trainedBytes < without ? trained : EMPTY_BYTES, bytes: fixedBytes + Math.min(without, trainedBytes) };
  const last = plan.at(-1);
  const joinedBytes = last === undefined ? 0 : fixedBytes + largeBytes * (yield* compressedShare(samples, last.dictionary ?? EMPTY_BYTES));
  if (last === undefined || own.bytes < joinedBytes * NEW_SEGMENT_SHARE) plan.push(own);
  else {
    last.spans.push(...spans);
    last.bytes += joinedBytes;
  }
}

async function readSamples({ spans, largeRows, largeBytes }: Window, pacer: MergePacer): Promise<Sample[]> {
  const share = Math.max(SAMPLED_BYTES / largeBytes, SAMPLES_MIN / largeRows);
  const samples: Sample[] = [];
  let seen = 0;
  const chosen = function* (span: Span): Generator<number, void, undefined> {
    for (const row of rowsOf(span)) {
      if (span.segment.table.valueBytes(row) >= COMPRESSED_ROW_BYTES_MIN && (seen++ * GOLDEN_RATIO) % 1 < share) yield row;
    }
  };
  for (const span of largeRows === 0 ? [] : spans) {
    for await (const rows of readInSteps(span.segment, chosen(span), pacer)) {
      for (const [, value] of rows) {
        const from = (samples.length % Math.max(1, Math.floor(value.length / SAMPLE_BYTES_MAX))) * SAMPLE_BYTES_MAX;
        const bytes = looksCompressible(value) ? copyBytes(value.subarray(from, from + SAMPLE_BYTES_MAX)) : EMPTY_BYTES;
        samples.push({ bytes, valueBytes: value.length });
      }
      await pacer.pause({ kind: "plan", bytes: rows.reduce((sum, [, value]) => sum + value.length, 0) });
    }
  }
  return samples;
}

/** The share of the sampled values that remains. */
function* compressedShare(samples: readonly Sample[], dictionary: Uint8Array): Work<number> {
  const target = new Uint8Array(SAMPLE_BYTES_MAX);
  let plainBytes = 0;
  let storedBytes = 0;
  for (const { bytes, valueBytes } of samples) {
    const end = bytes.length === 0 ? -1 : lz4().compress(bytes, dictionary, target, 1, bytes.length * COMPRESSED_SHARE_MAX);
    plainBytes += valueBytes;
    storedBytes += end < 0 ? valueBytes : (valueBytes * end) / bytes.length;
    yield Math.max(bytes.length, SAMPLE_COST_BYTES);
  }
  return storedBytes / Math.max(1, plainBytes);
}
