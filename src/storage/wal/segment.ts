/**
 * Segment files are named as in etcd: `<sequence, 16 hex digits>-<first index, 16 hex digits>.wal`.
 * The first index is the log's last index when the segment was started, plus one (0 for the very
 * first segment). A follower that overwrites a suffix of its log may write lower indexes into the
 * segment.
 */
import type { Disk, DiskFile } from "../../base/disk.ts";
import type { LogIndex } from "../../base/ids.ts";
import { WalCorruptError } from "./errors.ts";

export interface SegmentName {
  readonly name: string;
  readonly sequence: number;
  /** The log's last index when the segment was started. */
  readonly lastIndexBefore: LogIndex;
}

const SEGMENT_PATTERN = /^([0-9a-f]{16})-([0-9a-f]{16})\.wal$/;
/** A segment that is being preallocated. It never holds log data. */
const TEMPORARY_PATTERN = /^[01]\.tmp$/;
const SEQUENCE_MAX = 2 ** 32 - 1;
const FIRST_SEGMENT_BYTES = 4_000_000;
const GROWTH = 4;
/** The name of the directory's lock, which is not part of the log. */
export const LOCK_NAME = "lock";

export function segmentName(sequence: number, firstIndex: LogIndex): string {
  return `${sequence.toString(16).padStart(16, "0")}-${firstIndex.toString(16).padStart(16, "0")}.wal`;
}

export function temporaryName(sequence: number): string {
  return `${sequence % 2}.tmp`;
}

/**
 * The preallocated size of a segment. Startup reads the last segment to its end, including the
 * zeros, and 64 MB of them would dominate the startup time. A new log therefore starts with small
 * segments.
 */
export function segmentBytesAt(sequence: number, bytesMax: number): number {
  return Math.min(bytesMax, FIRST_SEGMENT_BYTES * GROWTH ** sequence);
}

/** Sorts file names into segments (in order), leftover temporary files and unrelated files. */
export function sortSegments(names: readonly string[]): { segments: SegmentName[]; temporary: string[]; foreign: string[] } {
  const segments: SegmentName[] = [];
  const temporary: string[] = [];
  const foreign: string[] = [];
  for (const name of names) {
    if (name === LOCK_NAME) continue;
    const match = SEGMENT_PATTERN.exec(name);
    if (match === null) {
      (TEMPORARY_PATTERN.test(name) ? temporary : foreign).push(name);
      continue;
    }
    const sequence = Number.parseInt(match[1] as string, 16);
    const firstIndex = Number.parseInt(match[2] as string, 16);
    if (sequence > SEQUENCE_MAX || firstIndex > Number.MAX_SAFE_INTEGER) {
      throw new WalCorruptError({
        damage: "damaged-head",
        segment: name,
        offset: 0,
        lastGoodIndex: 0,
        what: "the sequence number or index in the file name is out of range",
      });
    }
    segments.push({ name, sequence, lastIndexBefore: Math.max(0, firstIndex - 1) });
  }
  segments.sort((a, b) => a.sequence - b.sequence);
  return { segments, temporary, foreign };
}

const WINDOW_BYTES = 1 << 20;

/** Reads a segment forward in windows of 1 MiB. It returns views of memory that is never reused. */
export class SegmentReader {
  readonly name: string;
  readonly file: DiskFile;
  readonly sizeBytes: number;
  #window: Uint8Array = new Uint8Array(0);
  #windowStart = 0;

  private constructor(name: string, file: DiskFile, sizeBytes: number) {
    this.name = name;
    this.file = file;
    this.sizeBytes = sizeBytes;
  }

  static async open(disk: Disk, directory: string, name: string): Promise<SegmentReader> {
    const file = await disk.open(`${directory}/${name}`);
    try {
      return new SegmentReader(name, file, await file.sizeBytes());
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /** The most recently read bytes. */
  get window(): Uint8Array {
    return this.#window;
  }

  /**
   * Returns the index of [position, position + length) in the window, or -1 if the window does not
   * hold all of it. Unlike `read`, this allocates no promise or view per record.
   */
  find(position: number, length: number): number {
    const from = position - this.#windowStart;
    return from < 0 || from + length > this.#window.length ? -1 : from;
  }

  /**
   * The bytes at [position, position + length), or fewer at the end of the file. Never allocates
   * more than the file holds.
   */
  async read(position: number, length: number): Promise<Uint8Array> {
    const wanted = Math.min(length, Math.max(0, this.sizeBytes - position));
    const from = position - this.#windowStart;
    if (from < 0 || from + wanted > this.#window.length) {
      const bytes = Math.min(Math.max(wanted, WINDOW_BYTES), Math.max(0, this.sizeBytes - position));
      this.#window = await this.file.read(position, bytes);
      this.#windowStart = position;
      return this.#window.subarray(0, Math.min(wanted, this.#window.length));
    }
    return this.#window.subarray(from, from + wanted);
  }

  async close(): Promise<void> {
    this.#window = new Uint8Array(0);
    await this.file.close();
  }
}
