/**
 * Saves the key index periodically and at shutdown, so that the next start need not read every row.
 * After a start from a saved index, it verifies the skipped rows in the background. The file is
 * only a cache, so a failed save is just logged.
 */
import { linkKey } from "../../backend/index.ts";
import { pause } from "../../base/async/waiting.ts";
import { hexText } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { Revision } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { isDamage } from "../start/bootstrap-error.ts";
import { type IndexPlace, writeIndex } from "../state/index-file.ts";
import type { State } from "../state/state.ts";

/** Reading this many rows takes about 100 ms. */
const KEYS_MIN = 20_000;
/**
 * Save again when the new revisions exceed the key count divided by this, or the new bytes exceed
 * the store's size divided by this. That limits write amplification. Bytes count too, because one
 * request can change a thousand keys.
 */
const KEYS_PER_CHANGE = 2;
/** Each save includes all history. This many revisions count as one key. */
const REVISIONS_PER_KEY = 4;
/** A lower threshold for a graceful shutdown, because a restart is likely to follow. */
const KEYS_PER_CHANGE_AT_END = 50;
/** The minimum interval between saves after compactions, each of which invalidates the file. */
const COMPACTED_MS = 60_000;
/** The time limit for the save at shutdown. */
const END_MS = 5000;
/** The pause between slices of the background read. */
const REST_MS = 5;
/**
 * Disk space to leave for the WAL and the store. KEY_BYTES is the approximate size of a key in the
 * file.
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
  #savedMs = Number.NEGATIVE_INFINITY;
  /** The position of the last failed save. */
  #failedAt: { readonly revision: Revision; readonly bytesInUse: number } = { revision: 0, bytesInUse: 0 };

  constructor(options: IndexSaverOptions) {
    this.#options = options;
    this.#keysMin = options.keysMin ?? KEYS_MIN;
  }

  /** Called at startup and after the state is replaced. */
  resume(): void {
    if (this.#options.place === undefined) return;
    this.#abort = new AbortController();
    this.#reading = this.#readUnread(this.#options.state(), this.#abort.signal);
  }

  /** Resolves when the state is no longer used. Call it before replacing the state. */
  async pause(): Promise<void> {
    this.#abort.abort(new Error("the state is replaced"));
    await Promise.all([this.#saving, this.#reading]);
  }

  /** Saves the index if it is due. Called after applying entries and after a compaction. */
  consider(): void {
    if (this.#saving !== undefined || this.#abort.signal.aborted || !this.#isDue(KEYS_PER_CHANGE)) return;
    this.#saving = this.#save(this.#abort.signal).finally(() => {
      this.#saving = undefined;
    });
  }

  /** Called after the last entry is applied. With `save`, saves the index if it is due. */
  async close(save: boolean): Promise<void> {
    const { clock } = this.#options;
    await this.pause();
    if (!save || !this.#isDue(KEYS_PER_CHANGE_AT_END)) return;
    const tooLate = new AbortController();
    const timer = clock.timer(END_MS, () => tooLate.abort(new Error("it took too long")));
    await this.#save(tooLate.signal);
    timer.cancel();
  }

  #isDue(keysPerChange: number): boolean {
    const { place, clock, state } = this.#options;
    const { store, savedIndex, writer } = state();
    const { revision, keyCount, compactRevision, bytesInUse } = store;
    if (place === undefined || keyCount < this.#keysMin || store.compactionPending || writer.failed !== undefined) return false;
    if (savedIndex === undefined || savedIndex.compacted !== compactRevision)
      return (
        revision !== this.#failedAt.revision &&
        (keysPerChange === KEYS_PER_CHANGE_AT_END || clock.monotonicMs() - this.#savedMs > COMPACTED_MS)
      );
    const revisions = revision - Math.max(savedIndex.revision, this.#failedAt.revision);
    const bytes = bytesInUse - Math.max(savedIndex.bytesInUse, this.#failedAt.bytesInUse);
    const size = Math.max(keyCount, (revision - compactRevision) / REVISIONS_PER_KEY);
    return revisions * keysPerChange > size || bytes * keysPerChange > bytesInUse;
  }

  async #save(signal: AbortSignal): Promise<void> {
    const { place, clock, logger } = this.#options;
    const state = this.#options.state();
    const { store, writer, lessor, backend } = state;
    const { revision, compactRevision: compacted, keyCount, bytesInUse } = store;
    const startMs = clock.monotonicMs();
    try {
      if (place === undefined || (await lacksRoom(place, keyCount))) throw new Error("there is too little room on the disk");
      // What the last compaction removed is gone before anything is counted.
      const { position, contents } = await writer.checkpoint();
      const link = await backend.get(linkKey(contents.revision, position.sequence));
      // A newly built store has its first link under another key. The next batch writes a usable
      // one.
      if (link === undefined) throw new Error("the store has not been written to yet");
      const head = { ...contents, compacted, sequence: position.sequence, link: hexText(link) };
      const blocks = whileSame(store.saveIndex(contents.revision, lessor, { signal }), () => {
        if (store.compactRevision !== compacted) throw new Error("it was compacted meanwhile");
      });
      await writeIndex(place, head, blocks);
      state.savedIndex = head;
      logger.info(
        { revision: contents.revision, keys: keyCount, "took-ms": Math.round(clock.monotonicMs() - startMs) },
        "saved the key index",
      );
    } catch (error) {
      if (isDamage(error)) this.#options.onFatal(error);
      // An interrupted save is still due, in particular at shutdown.
      if (!signal.aborted) this.#failedAt = { revision, bytesInUse };
      logger.info({ reason: error instanceof Error ? error.message : String(error) }, "the key index is not saved now");
    } finally {
      this.#savedMs = clock.monotonicMs();
    }
  }

  async #readUnread(state: State, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    try {
      await state.store.readUnread({ signal, turn: () => pause(clock, REST_MS, undefined) });
    } catch (error) {
      if (signal.aborted || state.writer.failed !== undefined) return;
      this.#options.onFatal(error instanceof Error ? error : new Error(String(error)));
    }
  }
}

async function lacksRoom({ disk, directory }: IndexPlace, keys: number): Promise<boolean> {
  return disk.freeBytes !== undefined && (await disk.freeBytes(directory)) < FREE_BYTES + keys * KEY_BYTES;
}

async function* whileSame<T>(items: AsyncIterable<T>, check: () => void): AsyncGenerator<T, void, undefined> {
  for await (const item of items) {
    check();
    yield item;
  }
  check();
}
