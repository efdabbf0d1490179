/**
 * Taps hear of the changes in a range as they are applied, for a small part of what a watcher costs: nothing is made, queued or kept for them. In return they get no history,
 * and only the revisions of what comes in bulk.
 */
import type { KeyString } from "../base/bytes.ts";
import type { Revision } from "../base/ids.ts";
import { OPEN_END } from "../base/range-end.ts";
import type { MvccEvent } from "../mvcc/index.ts";

/** Called from within the applier: it must be quick, and must not throw. */
export interface Tap {
  /** Keys of [from, to). */
  readonly from: KeyString;
  readonly to: KeyString;
  hear(revision: Revision, event: MvccEvent): void;
  /** Anything may have changed above `after`, up to `upTo`: by a request with very many changes, or a snapshot. */
  missed(after: Revision, upTo: Revision): void;
  /** The member stops. */
  ended(): void;
}

export class Taps {
  /** Replaced, never changed: taps may leave while they are gone through. */
  #all: readonly Tap[] = [];
  #revision: Revision;

  constructor(revision: Revision) {
    this.#revision = revision;
  }

  /** Whoever is added now hears of everything behind it. */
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
      // V8 compares slowly with the open end, which has a wide character.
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
