/**
 * Generates a snapshot while it is sent, in one pass over the store. Its size is only estimated in
 * advance, and its digest comes last.
 *
 * Invariant: reading from any offset gives the same bytes as reading from the start. The copy always
 * has the same rows, and a mark holds all the encoder's state at the start of a block. Marks are
 * recorded while reading, so that an interrupted transfer resumes near its offset.
 *
 * Invariant: every row is verified before it is encoded. A damaged store never produces a trailer,
 * so no receiver installs it.
 */

import type { Clock } from "../../base/clock.ts";
import type { SnapshotInfo, SnapshotSource } from "../../net/peer/transport.ts";
import type { BackendRow } from "../../storage/backend/backend.ts";
import { type EncoderState, SnapshotEncoder, type SnapshotHeader } from "./format.ts";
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
  /** The receiver checks its disk space with this. */
  readonly estimatedBytes: number;
  /** Called when reading the copy fails. The reader gets the error too. */
  onError?(error: unknown): void;
}

/** Where a block begins, in the stream and in the state. */
interface Mark {
  readonly offset: number;
  readonly key: Uint8Array;
  readonly encoder: EncoderState;
}

/** Beyond this many marks, every other one is dropped. */
const MARKS_MAX = 2048;

export class StateSource implements SnapshotSource {
  readonly info: SnapshotInfo;
  readonly #copy: CopiedRows;
  readonly #header: SnapshotHeader;
  readonly #options: StateSourceOptions;
  readonly #watchdog: SlowCopyWatchdog;
  /** Ascending. Concurrent readers share them. */
  #marks: Mark[] = [];
  #markDistanceBytes = 1;

  /** Takes ownership of the copy. */
  constructor(copy: CopiedRows, header: SnapshotHeader, options: StateSourceOptions) {
    this.#copy = copy;
    this.#header = header;
    this.#options = options;
    this.#watchdog = new SlowCopyWatchdog(options.clock, copy);
    // Should two different snapshots ever share this id, the digest rejects a mix of them.
    const id = `${header.index}-${Math.floor(options.clock.wallMs())}`;
    this.info = { id, sizeBytes: options.estimatedBytes };
  }

  async *read(offset: number): AsyncGenerator<Uint8Array, void, undefined> {
    try {
      for await (const { position, bytes } of this.#pieces(offset)) {
        if (position + bytes.length <= offset) continue;
        const piece = position < offset ? bytes.subarray(offset - position) : bytes;
        yield piece;
        this.#watchdog.moved(piece.length);
      }
    } catch (error) {
      this.#options.onError?.(error);
      throw error;
    }
  }

  /** Reads the rows that no reader has reached yet. @throws if one is damaged */
  async verify(signal: AbortSignal): Promise<void> {
    for await (const _piece of this.read(this.#marks.at(-1)?.offset ?? 0)) signal.throwIfAborted();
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
    const mark = this.#marks.findLast((one) => one.offset <= offset);
    const encoder = new SnapshotEncoder(mark?.encoder);
    let position = mark?.offset ?? 0;
    const next = (bytes: Uint8Array): { position: number; bytes: Uint8Array } => {
      const piece = { position, bytes };
      position += bytes.length;
      return piece;
    };
    if (mark === undefined) yield next(encoder.begin(this.#header));
    for await (const rows of this.#copy.slices({ verify: true, ...(mark === undefined ? {} : { from: mark.key }) })) {
      for (const [key, value] of rows) {
        const closed = encoder.row(key, value);
        if (closed === undefined) continue;
        this.#mark(position + closed.length, key, encoder);
        yield next(closed);
      }
      await new Promise<void>(this.#options.defer);
    }
    const last = encoder.flush();
    if (last !== undefined) yield next(last);
    yield next(encoder.finish().bytes);
  }

  #mark(offset: number, key: Uint8Array, encoder: SnapshotEncoder): void {
    if (offset < (this.#marks.at(-1)?.offset ?? 0) + this.#markDistanceBytes) return;
    this.#marks.push({ offset, key: Uint8Array.from(key), encoder: encoder.state() });
    if (this.#marks.length <= MARKS_MAX) return;
    this.#marks = this.#marks.filter((_, i) => i % 2 === 0);
    this.#markDistanceBytes = offset / this.#marks.length;
  }
}
