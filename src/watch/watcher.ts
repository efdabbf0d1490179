import type { KeyString } from "../base/bytes/bytes.ts";
import type { Revision } from "../base/ids.ts";
import type { Bucket, IndexedItem } from "./interval-tree.ts";
import type { WatchStream } from "./stream.ts";

/**
 * - synced: receives each revision when it is notified, from `next` on.
 * - lagging: must catch up from the store, from `next` on.
 * - stalled: lagging, but paused by backpressure until its stream's queue is read.
 * - reading: its next revision is large, and its stream reads that from the store.
 * - compacted: its next revision was compacted and the client was notified. Its id stays in use
 *   until the client cancels it.
 * - closed: cancelled, or its stream is closed.
 */
export type WatcherState = "synced" | "lagging" | "stalled" | "reading" | "compacted" | "closed";

/** Bits of {@link Watcher.options}. */
export const WatchOption = { noPut: 1, noDelete: 2, prevKv: 4, fragment: 8, progressNotify: 16 } as const;

export class Watcher implements IndexedItem<Watcher> {
  readonly stream: WatchStream;
  readonly id: bigint;
  readonly start: KeyString;
  /** Exclusive; undefined when the key `start` alone is watched. */
  readonly end: KeyString | undefined;
  /** The requested start revision. 0 means from creation on. */
  readonly startRevision: Revision;
  /** Bits of {@link WatchOption}. */
  readonly options: number;
  state: WatcherState = "synced";
  /**
   * Every matching event below this revision is queued or has been read. It decreases only when
   * `Backlogs` drops queued events (I18). For a synced watcher it is only a lower bound, because
   * all later notified revisions were queued too.
   */
  next: Revision;
  /**
   * The sequence number of the queued response that this watcher's next events may be appended to.
   */
  answer = -1;
  /** No events since the last periodic progress. */
  quiet = true;
  bucket: Bucket<Watcher> | undefined = undefined;
  bucketSlot = -1;

  constructor(
    stream: WatchStream,
    id: bigint,
    start: KeyString,
    end: KeyString | undefined,
    startRevision: Revision,
    firstRevision: Revision,
    options: number,
  ) {
    this.stream = stream;
    this.id = id;
    this.start = start;
    this.end = end;
    this.startRevision = startRevision;
    this.options = options;
    this.next = firstRevision;
  }

  has(option: number): boolean {
    return (this.options & option) !== 0;
  }

  /** False when the filters drop events of that type. */
  wants(isPut: boolean): boolean {
    return (this.options & (isPut ? WatchOption.noPut : WatchOption.noDelete)) === 0;
  }

  watches(key: KeyString): boolean {
    return this.end === undefined ? key === this.start : key >= this.start && key < this.end;
  }
}
