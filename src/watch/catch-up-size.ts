/**
 * Keeps a watcher that reads a long history from delaying writes. A write waits for a step of the
 * catch-up in each of several event-loop iterations, so the reads are small while writes arrive.
 *
 * Invariant: small reads never keep a watcher from catching up. They are used only while the reads
 * advance at least GAIN times as fast as the store, for each lagging watcher.
 */
import type { Revision } from "../base/ids.ts";

const GAIN = 2;
/** After this many reads without a write, the member counts as idle. */
const QUIET_READS = 64;
/** Limits how long earlier reads and writes count, in revisions. */
const BALANCE_MAX = 4000;

export class CatchUpSize {
  /** Revisions read, less those that the writes called for. */
  #balance = 0;
  #quietReads = QUIET_READS;
  /** The store's revision at the last read. Undefined if no watcher could be served since. */
  #revision: Revision | undefined;

  /** Call before each read. True if it should be small. */
  isSmall(revision: Revision, laggingWatchers: number): boolean {
    const written = Math.max(0, revision - (this.#revision ?? revision));
    this.#revision = revision;
    this.#quietReads = written > 0 ? 0 : this.#quietReads + 1;
    // In the worst case, each watcher needs reads of its own.
    this.#balance = Math.max(-BALANCE_MAX, this.#balance - GAIN * written * laggingWatchers);
    return this.#quietReads < QUIET_READS && this.#balance >= 0;
  }

  onRead(revisions: number): void {
    this.#balance = Math.min(BALANCE_MAX, this.#balance + revisions);
  }

  /** No watcher can be served. Writes until the next read are not a sign of slow catching up. */
  onIdle(): void {
    this.#revision = undefined;
  }
}
