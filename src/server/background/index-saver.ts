/**
 * Saves the key index periodically and at shutdown, so that the next start need not read every row.
 * After a start from a saved index, it warms the range cache in the background. The file is
 * only a cache, so a failed save is just logged.
 */

import { pause } from "../../base/async/waiting.ts";
import { hexText } from "../../base/bytes/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { RowTotals } from "../../mvcc/index.ts";
import { BackendClosedError, linkKey } from "../../storage/backend/index.ts";
import { isDamage } from "../failures/damage.ts";
import { eraseIndex, type IndexPlace, writeIndex } from "../state/index-file.ts";
import type { State } from "../state/state.ts";
import { UpkeepThrottle } from "./upkeep-throttle.ts";

/** Reading this many rows takes about 100 ms. */
const ROWS_MIN = 20_000;
/** So many bytes count as one more row, because a start decompresses and verifies them. */
const ROW_BYTES = 1000;
/**
 * A save is due when the new rows exceed all rows divided by this. A start then spends about as
 * long on them as on the file.
 */
const ROWS_PER_NEW_ROW = 16;
/**
 * A due save waits until the writes pause for QUIET_MS, but at most for WAIT_MS_MAX. A bulk load
 * would otherwise save the index many times over.
 */
const QUIET_MS = 200;
const WAIT_MS_MAX = 60_000;
/** It does not wait if the new rows exceed both of these. Reading so many takes a second or two. */
const URGENT_ROWS_PER_NEW_ROW = 2;
const URGENT_ROWS_MIN = 300_000;
/** A lower threshold for a graceful shutdown, because a restart is likely to follow. */
const ROWS_PER_NEW_ROW_AT_END = 50;
/** The time limit for the save at shutdown. */
const END_MS = 5000;
/** The pause between slices of the background read. */
const REST_MS = 5;
/**
 * Disk space to leave for the WAL and the store. KEY_BYTES is the approximate size of a change in
 * the file.
 */
const FREE_BYTES = 256 << 20;
const KEY_BYTES = 100;

export interface IndexSaverOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Undefined for a member in memory. */
  readonly place: IndexPlace | undefined;
  readonly keysMin?: number | undefined;
  state(): State;
  /** See `staggerMsOf`. Default: 0. */
  staggerMs?(): number;
  /** A row is not as it was written. */
  onFatal(error: Error): void;
}

export class IndexSaver {
  readonly #options: IndexSaverOptions;
  readonly #keysMin: number;
  #abort = new AbortController();
  /** Never rejects. */
  #saving: Promise<void> | undefined;
  #reading: Promise<void> | undefined;
  /** `MvccStore.appended` at the last failed save, as a number of rows. */
  #failedAt = 0;
  #waiting: Timer | undefined;
  /** A discarded index is saved again, however few rows are new. */
  #isDiscarded = false;

  constructor(options: IndexSaverOptions) {
    this.#options = options;
    this.#keysMin = options.keysMin ?? ROWS_MIN;
  }

  /** Called at startup and after the state is replaced. */
  resume(): void {
    if (this.#options.place === undefined) return;
    this.#abort = new AbortController();
    this.#failedAt = 0;
    this.#reading = this.#readUnread(this.#options.state(), this.#abort.signal);
  }

  /** Resolves when the state is no longer used. Call it before replacing the state. */
  async pause(): Promise<void> {
    this.#abort.abort(new Error("the member is stopping or installing a snapshot"));
    this.#stopWaiting();
    await Promise.all([this.#saving, this.#reading]);
  }

  /** Saves the index if it is due. Called after applying entries. */
  consider(): void {
    if (this.#saving !== undefined || this.#abort.signal.aborted || !this.#isDue(ROWS_PER_NEW_ROW, this.#keysMin)) return;
    if (this.#isDue(URGENT_ROWS_PER_NEW_ROW, this.#options.keysMin ?? URGENT_ROWS_MIN)) this.#begin();
    else if (this.#waiting === undefined) this.#beginWhenQuiet(WAIT_MS_MAX + (this.#options.staggerMs?.() ?? 0));
  }

  #beginWhenQuiet(leftMs: number): void {
    const { clock, state } = this.#options;
    const { rows } = state().store.appended;
    this.#waiting = clock.timer(QUIET_MS, () => {
      if (state().store.appended.rows === rows || leftMs <= QUIET_MS) this.#begin();
      else this.#beginWhenQuiet(leftMs - QUIET_MS);
    });
  }

  #stopWaiting(): void {
    this.#waiting?.cancel();
    this.#waiting = undefined;
  }

  #begin(): void {
    this.#stopWaiting();
    this.#track(this.#save(this.#abort.signal));
  }

  /**
   * Durably removes the saved index, which may name keys that have been compacted since. A new one
   * follows in the background. @throws BackendClosedError while the state is replaced or closed
   */
  async discard(): Promise<void> {
    const { place } = this.#options;
    if (place === undefined) return;
    const state = this.#options.state();
    const { signal } = this.#abort;
    this.#stopWaiting();
    const removing = Promise.resolve(this.#saving).then(async () => {
      if (signal.aborted) throw new BackendClosedError();
      this.#isDiscarded ||= state.savedIndex !== undefined;
      state.savedIndex = undefined;
      await eraseIndex(place);
    });
    this.#track(Promise.allSettled([removing]));
    await removing;
  }

  /** No save begins until `work` has ended. */
  #track(work: Promise<unknown>): void {
    const saving = work.then(() => {
      if (this.#saving !== saving) return;
      this.#saving = undefined;
      // The writes may have ended during the save.
      this.consider();
    });
    this.#saving = saving;
  }

  /** Called after the last entry is applied. With `save`, saves the index if it is due. */
  async close(save: boolean): Promise<void> {
    const { clock } = this.#options;
    await this.pause();
    if (!save || !this.#isDue(ROWS_PER_NEW_ROW_AT_END, 0)) return;
    const tooLate = new AbortController();
    const timer = clock.timer(END_MS, () => tooLate.abort(new Error("it took too long")));
    await this.#save(tooLate.signal);
    timer.cancel();
  }

  #isDue(rowsPerNewRow: number, newRowsMin: number): boolean {
    const { place, state } = this.#options;
    const { store, savedIndex, writer } = state();
    if (place === undefined || writer.failed !== undefined) return false;
    const newRows = rowsIn(store.appended) - Math.max(this.#failedAt, savedIndex === undefined ? 0 : rowsIn(savedIndex.appended));
    const isLarge = rowsIn({ rows: store.rowCount, bytes: store.bytesInUse }) >= this.#keysMin;
    return isLarge && (this.#isDiscarded || (newRows >= newRowsMin && newRows * rowsPerNewRow > store.rowCount));
  }

  async #save(signal: AbortSignal): Promise<void> {
    const { place, clock, logger } = this.#options;
    const state = this.#options.state();
    const { store, writer, lessor, backend } = state;
    const { keyCount, rowCount, appended } = store;
    const startMs = clock.monotonicMs();
    try {
      if (place === undefined || (await lacksSpace(place, rowCount))) throw new Error("there is not enough disk space");
      const { position, contents } = await writer.checkpoint();
      state.savingSequence = position.sequence;
      const link = await backend.get(linkKey(contents.revision, position.sequence));
      // A newly built store has its first link under another key. The next batch writes a usable
      // one.
      if (link === undefined) throw new Error("the store has not been written to yet");
      const head = { ...contents, sequence: position.sequence, link: hexText(link) };
      const blocks = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
        const throttle = new UpkeepThrottle();
        let stepMs = clock.monotonicMs();
        for await (const block of store.saveIndex(contents.revision, lessor, { signal })) {
          yield block;
          const pauseMs = throttle.pauseMs(clock.monotonicMs() - stepMs, block.length / KEY_BYTES, store.appended.rows);
          if (pauseMs > 0) await pause(clock, pauseMs, signal);
          stepMs = clock.monotonicMs();
        }
        // The index lacks the rows that compactions removed meanwhile. No crash may bring them
        // back.
        await writer.checkpoint();
      };
      await writeIndex(place, head, blocks());
      state.savedIndex = { sequence: position.sequence, appended };
      logger.info(
        { revision: contents.revision, keys: keyCount, "took-ms": Math.round(clock.monotonicMs() - startMs) },
        "saved the key index",
      );
    } catch (error) {
      if (isDamage(error)) this.#options.onFatal(error);
      // An interrupted save is still due, in particular at shutdown.
      if (!signal.aborted) this.#failedAt = rowsIn(appended);
      logger.info({ reason: Error.isError(error) ? error.message : String(error) }, "the key index is not saved now");
    } finally {
      state.savingSequence = undefined;
      if (!signal.aborted) this.#isDiscarded = false;
    }
  }

  async #readUnread(state: State, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    try {
      await state.store.readUnread({ signal, turn: () => pause(clock, REST_MS, undefined) });
    } catch (error) {
      if (signal.aborted || state.writer.failed !== undefined) return;
      this.#options.onFatal(Error.isError(error) ? error : new Error(String(error)));
    }
  }
}

async function lacksSpace({ disk, directory }: IndexPlace, keys: number): Promise<boolean> {
  return ((await disk.freeBytes?.(directory)) ?? Number.POSITIVE_INFINITY) < FREE_BYTES + keys * KEY_BYTES;
}

function rowsIn({ rows, bytes }: RowTotals): number {
  return rows + bytes / ROW_BYTES;
}
