/**
 * Receives snapshots, each directly into a new store. A second snapshot is rejected until the first
 * is installed or discarded (test/failure-catalogue.md: BS1). Each block is verified
 * before its rows are stored, and the digest is verified at the end, so an interrupted stream can
 * be resumed safely.
 *
 *     receive ──► ReceivedState ──► release (it is the live store now) or discard
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { type ClusterId, hexId, type LogIndex } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { SnapshotInfo } from "../../net/peer/transport.ts";
import type { ConfState, SnapshotMetadata } from "../../raft/index.ts";
import type { BackendRow } from "../../storage/backend/backend.ts";
import { SnapshotBusyError, SnapshotCorruptError } from "./errors.ts";
import { type SnapshotHeader, SnapshotReader } from "./format.ts";
import type { IncomingStore } from "./incoming-store.ts";

/**
 * Small enough that taking a piece apart, or handing a batch to the store (about 2 µs per row),
 * does not hold the event loop for long.
 */
const PIECE_BYTES = 128 * 1024;
/** How long an interrupted snapshot is kept for resumption. */
const PARTIAL_MS = 300_000;

export interface StateReceiverOptions {
  readonly clusterId: ClusterId;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Calls `fn` in a later event-loop iteration. */
  readonly defer: (fn: () => void) => void;
  readonly openStore: (index: LogIndex, sizeBytes: number) => Promise<IncomingStore>;
}

/** A complete, verified snapshot that has not been fsynced yet. */
export interface ReceivedState {
  readonly sizeBytes: number;
  readonly store: IncomingStore;
  /** Allows the next snapshot. The caller keeps the store. Idempotent. */
  release(): void;
  /** Removes the store and lets the next one in. Idempotent. */
  discard(): Promise<void>;
}

interface Partial {
  readonly info: SnapshotInfo;
  readonly reader: SnapshotReader;
  readonly store: IncomingStore;
  /** Verified rows that are not in the store yet. */
  readonly rows: BackendRow[];
}

export class StateReceiver {
  readonly #options: StateReceiverOptions;
  /** The snapshot that is being received or was interrupted. */
  #partial: Partial | undefined;
  #expiry: Timer | undefined;
  /** A state is coming in, or has come in and is neither released nor discarded yet. */
  #busy = false;
  #closed = false;

  constructor(options: StateReceiverOptions) {
    this.#options = options;
  }

  /** Bytes of that state which are here already and need not be sent. */
  bytesHeld(info: SnapshotInfo): number {
    const partial = this.#partial;
    return !this.#busy && partial !== undefined && isSame(partial.info, info) ? partial.reader.position : 0;
  }

  /**
   * Stores `chunks`, which must begin at `bytesHeld(info)`. Rejects with SnapshotBusyError while
   * another one is here, with SnapshotCorruptError when the bytes are not the state that `info` and
   * `expected` announce, with NoRoomError or the store's error (nothing is left then), or with the
   * stream's error when it breaks off (what came is kept for a while, for the next attempt).
   */
  async receive(info: SnapshotInfo, chunks: AsyncIterable<Uint8Array>, expected: SnapshotMetadata): Promise<ReceivedState> {
    if (this.#busy || this.#closed) throw new SnapshotBusyError();
    this.#busy = true;
    this.#expiry?.cancel();
    try {
      const partial = await this.#continue(info, expected);
      await this.#take(partial, chunks);
      return await this.#finish(partial, expected);
    } catch (error) {
      this.#busy = false;
      if (this.#closed) await this.#dropPartial();
      else this.#expire();
      throw error;
    }
  }

  /**
   * Like `receive`, for another format. `take` must build a complete store or leave nothing.
   * Rejects with SnapshotBusyError or the error of `take`.
   */
  async receiveOther(take: () => Promise<{ readonly store: IncomingStore; readonly sizeBytes: number }>): Promise<ReceivedState> {
    if (this.#busy || this.#closed) throw new SnapshotBusyError();
    this.#busy = true;
    this.#expiry?.cancel();
    try {
      await this.#dropPartial();
      const { store, sizeBytes } = await take();
      return this.#receivedState(store, sizeBytes);
    } catch (error) {
      this.#busy = false;
      throw error;
    }
  }

  /**
   * Rejects further snapshots and removes a partial one, now or when its stream ends. A fully
   * received snapshot belongs to the caller.
   */
  async close(): Promise<void> {
    this.#closed = true;
    this.#expiry?.cancel();
    if (!this.#busy) await this.#dropPartial();
  }

  async #continue(info: SnapshotInfo, expected: SnapshotMetadata): Promise<Partial> {
    if (this.#partial !== undefined && isSame(this.#partial.info, info)) return this.#partial;
    await this.#dropPartial();
    const store = await this.#options.openStore(expected.index, info.sizeBytes);
    const rows: BackendRow[] = [];
    const reader = new SnapshotReader({
      header: (header) => this.#check(header, expected),
      rows: (block) => {
        for (const row of block) rows.push(row);
      },
    });
    this.#partial = { info, reader, store, rows };
    return this.#partial;
  }

  #check(header: SnapshotHeader, expected: SnapshotMetadata): void {
    if (header.clusterId !== this.#options.clusterId) throw new SnapshotCorruptError(`it is of cluster ${hexId(header.clusterId)}`);
    if (header.index !== expected.index || header.term !== expected.term || !isSameConf(header.confState, expected.confState)) {
      throw new SnapshotCorruptError("its position or membership is not the one of its raft message");
    }
  }

  async #take(partial: Partial, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const { reader, store, rows } = partial;
    for await (const chunk of chunks) {
      try {
        for (let at = 0; at < chunk.length; at += PIECE_BYTES) {
          reader.push(chunk.subarray(at, at + PIECE_BYTES));
          for (const [key, value] of rows.splice(0)) await store.put(key, value);
          await new Promise<void>(this.#options.defer);
        }
      } catch (error) {
        await this.#dropPartial();
        throw error;
      }
    }
  }

  async #finish({ reader, store }: Partial, expected: SnapshotMetadata): Promise<ReceivedState> {
    try {
      // This demands the trailer, whose digest covers all bytes, also those of earlier connections.
      const { header } = reader.end();
      // A resumed transfer may come with a different Raft message.
      this.#check(header, expected);
      await store.flush();
      this.#partial = undefined;
      return this.#receivedState(store, reader.position);
    } catch (error) {
      await this.#dropPartial();
      throw error;
    }
  }

  #receivedState(store: IncomingStore, sizeBytes: number): ReceivedState {
    // Only the first call clears `#busy`. By the second, a newer snapshot may be in progress.
    let isOver = false;
    const isFirst = (): boolean => {
      const was = isOver;
      isOver = true;
      return !was;
    };
    return {
      sizeBytes,
      store,
      release: () => {
        if (isFirst()) this.#busy = false;
      },
      discard: async () => {
        if (!isFirst()) return;
        await this.#remove(store);
        this.#busy = false;
      },
    };
  }

  #expire(): void {
    if (this.#partial === undefined) return;
    this.#expiry = this.#options.clock.timer(PARTIAL_MS, () => {
      if (!this.#busy) void this.#dropPartial();
    });
  }

  async #dropPartial(): Promise<void> {
    const partial = this.#partial;
    this.#partial = undefined;
    if (partial !== undefined) await this.#remove(partial.store);
  }

  /** What cannot be removed now is removed before the next state comes, or at the next start. */
  async #remove(store: IncomingStore): Promise<void> {
    try {
      await store.remove();
    } catch (error) {
      this.#options.logger.warn({ error: String(error) }, "failed to remove a received snapshot");
    }
  }
}

function isSame(a: SnapshotInfo, b: SnapshotInfo): boolean {
  return a.id === b.id && a.sizeBytes === b.sizeBytes;
}

function isSameConf(a: ConfState, b: ConfState): boolean {
  return (
    isSameList(a.voters, b.voters) &&
    isSameList(a.votersOutgoing, b.votersOutgoing) &&
    isSameList(a.learners, b.learners) &&
    isSameList(a.learnersNext, b.learnersNext) &&
    a.autoLeave === b.autoLeave
  );
}

function isSameList(a: readonly bigint[], b: readonly bigint[]): boolean {
  return a.length === b.length && a.every((id, i) => id === b[i]);
}
