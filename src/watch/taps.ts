/**
 * A tap is a lightweight listener for the changes in a range, called as they are applied. Unlike a
 * watcher, it needs no allocation or queue. In return it gets no history, and for bulk changes it
 * gets only the revisions.
 */
import type { KeyString } from "../base/bytes/bytes.ts";
import { OPEN_END } from "../base/bytes/range-end.ts";
import type { Revision } from "../base/ids.ts";
import type { MvccEvent } from "../mvcc/index.ts";

/** The applier calls these methods synchronously. They must be fast and must not throw. */
export interface Tap {
  /** Keys of [from, to). */
  readonly from: KeyString;
  readonly to: KeyString;
  hear(revision: Revision, event: MvccEvent): void;
  /**
   * Any key may have changed in the revisions (after, upTo], through a very large request or a
   * snapshot.
   */
  missed(after: Revision, upTo: Revision): void;
  /** The member is stopping. */
  ended(): void;
}

export class Taps {
  /** Copy-on-write, because taps may be removed during iteration. */
  #all: readonly Tap[] = [];
  #revision: Revision;

  constructor(revision: Revision) {
    this.#revision = revision;
  }

  /** A tap added now receives all changes after this revision. */
  get revision(): Revision {
    return this.#revision;
  }

  get size(): number {
    return this.#all.length;
  }

  add(tap: Tap): void {
    this.#all = [...this.#all, tap];
  }

  remove(tap: Tap): void {
    this.#all = this.#all.filter((other) => other !== tap);
  }

  notify(revision: Revision, events: readonly MvccEvent[]): void {
    this.#revision = revision;
    for (const tap of this.#all) {
      const { from, to } = tap;
      // Comparing with OPEN_END is slow in V8, because it is a two-byte string.
      for (const event of events) if ((from === "" || event.key >= from) && (to === OPEN_END || event.key < to)) tap.hear(revision, event);
    }
  }

  skipTo(revision: Revision): void {
    const after = this.#revision;
    this.#revision = revision;
    if (revision > after) for (const tap of this.#all) tap.missed(after, revision);
  }

  close(): void {
    const all = this.#all;
    this.#all = [];
    for (const tap of all) tap.ended();
  }
}
