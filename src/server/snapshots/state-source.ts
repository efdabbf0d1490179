/**
 * Generates a snapshot while it is sent. Its digest and size are announced in advance, so a first
 * pass computes them. That pass also records the first key of every n-th block, which lets a
 * transfer resume at any offset with the same bytes.
 */
import type { BackendRow } from "../../backend/backend.ts";
import type { Clock } from "../../base/clock.ts";
import type { SnapshotInfo, SnapshotSource } from "../../peer/transport.ts";
import { SnapshotEncoder, type SnapshotHeader, snapshotId } from "./format.ts";
import { SlowCopyWatchdog, type WatchedCopy } from "./slow-copy-watchdog.ts";

/** What there is to send: a `StateCopy`. */
export interface CopiedRows extends WatchedCopy {
  /**
   * All rows from the key `from` on, in order; the same ones each time. `verify`: throws for one
   * that is not as it was written.
   */
  slices(options: { from?: Uint8Array; verify: boolean }): AsyncIterable<readonly BackendRow[]>;
}

export interface StateSourceOptions {
  readonly clock: Clock;
  /** Calls `fn` in a later event-loop iteration. */
  readonly defer: (fn: () => void) => void;
  readonly signal: AbortSignal;
}

/** Where a block begins, in the stream and in the state. */
interface Mark {
  readonly offset: number;
  readonly key: Uint8Array;
}

/** The maximum number of marks. A large state has at least half as many. */
const MARKS_MAX = 2048;

export class StateSource implements SnapshotSource {
  readonly info: SnapshotInfo;
  readonly #copy: CopiedRows;
  readonly #header: SnapshotHeader;
  readonly #marks: readonly Mark[];
  readonly #trailer: Uint8Array;
  readonly #defer: StateSourceOptions["defer"];
  readonly #watchdog: SlowCopyWatchdog;

  /**
   * Takes ownership of the copy. Closes it and rejects on a store error, an abort, or a corrupt
   * row, so that corruption does not spread.
   */
  static async of(copy: CopiedRows, header: SnapshotHeader, options: StateSourceOptions): Promise<StateSource> {
    try {
      const { defer, signal } = options;
      const encoder = new SnapshotEncoder();
      let sizeBytes = encoder.begin(header).length;
      let marks: Mark[] = [];
      let everyBlocks = 1;
      let blocks = 0;
      let isFirst = true;
      for await (const rows of copy.slices({ verify: true })) {
        for (const [key, value] of rows) {
          const closed = encoder.row(key, value);
          if (closed === undefined && !isFirst) continue;
          isFirst = false;
          sizeBytes += closed?.length ?? 0;
          if (blocks % everyBlocks === 0) marks.push({ offset: sizeBytes, key: Uint8Array.from(key) });
          blocks += 1;
          if (marks.length <= MARKS_MAX) continue;
          marks = marks.filter((_, i) => i % 2 === 0);
          everyBlocks *= 2;
        }
        signal.throwIfAborted();
        await new Promise<void>(defer);
      }
      sizeBytes += encoder.flush()?.length ?? 0;
      const { bytes, digest } = encoder.finish();
      const info = { id: snapshotId(header.index, digest), sizeBytes: sizeBytes + bytes.length };
      return new StateSource(copy, options, { info, header, marks, trailer: bytes });
    } catch (error) {
      copy.close();
      throw error;
    }
  }

  private constructor(
    copy: CopiedRows,
    { clock, defer }: StateSourceOptions,
    known: { info: SnapshotInfo; header: SnapshotHeader; marks: readonly Mark[]; trailer: Uint8Array },
  ) {
    this.#copy = copy;
    this.info = known.info;
    this.#header = known.header;
    this.#marks = known.marks;
    this.#trailer = known.trailer;
    this.#defer = defer;
    this.#watchdog = new SlowCopyWatchdog(clock, copy);
  }

  async *read(offset: number): AsyncGenerator<Uint8Array, void, undefined> {
    for await (const { position, bytes } of this.#pieces(offset)) {
      if (position + bytes.length <= offset) continue;
      const piece = position < offset ? bytes.subarray(offset - position) : bytes;
      yield piece;
      this.#watchdog.moved(piece.length);
    }
  }

  /** Records progress of the same copy sent in another format. */
  moved(bytes: number): void {
    this.#watchdog.moved(bytes);
  }

  async close(): Promise<void> {
    this.#watchdog.stop();
    this.#copy.close();
  }

  /** Starts at the last mark at or before `offset`. */
  async *#pieces(offset: number): AsyncGenerator<{ position: number; bytes: Uint8Array }, void, undefined> {
    const encoder = new SnapshotEncoder({ digest: false });
    const mark = this.#marks.findLast((one) => one.offset <= offset);
    let position = mark?.offset ?? 0;
    const next = (bytes: Uint8Array): { position: number; bytes: Uint8Array } => {
      const piece = { position, bytes };
      position += bytes.length;
      return piece;
    };
    if (mark === undefined) yield next(encoder.begin(this.#header));
    for await (const rows of this.#copy.slices({ verify: false, ...(mark === undefined ? {} : { from: mark.key }) })) {
      for (const [key, value] of rows) {
        const closed = encoder.row(key, value);
        if (closed !== undefined) yield next(closed);
      }
      await new Promise<void>(this.#defer);
    }
    const last = encoder.flush();
    if (last !== undefined) yield next(last);
    yield next(this.#trailer);
  }
}
