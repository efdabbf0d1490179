/** Opens or creates the WAL and the store for a start, and closes them if it fails. */

import { assert } from "../../base/assert.ts";
import type { Entry, HardState } from "../../raft/index.ts";
import { Wal, type WalContents, type WalMetadata, type WalOptions, type WriteAheadLog } from "../../storage/wal/index.ts";
import { backendDirectory, snapshotDirectory } from "../config/directories.ts";
import { ServerStorage } from "../consensus/raft-storage.ts";
import { appendAndSync } from "../directory/founding-log.ts";
import { MemoryWal } from "../directory/memory-wal.ts";
import { openStore } from "../directory/open-store.ts";
import { discardStore } from "../directory/transitions.ts";
import { isDamage } from "../failures/damage.ts";
import { isEmptyState } from "../history-identity/new-identity.ts";
import type { MemberData } from "../member/booted.ts";
import { finishSwap } from "../snapshots/index.ts";
import { State } from "../state/state.ts";
import type { BootstrapOptions } from "./options.ts";
import { restoreLog } from "./restore-log.ts";

export type OpenFiles = Pick<MemberData, "wal" | "storage" | "state">;

export class DataFiles {
  readonly #options: BootstrapOptions;
  #wal: WriteAheadLog | undefined;
  #state: State | undefined;
  /** Defined while the files that `openAndRepair` found are open. */
  #contents: WalContents | undefined;

  constructor(options: BootstrapOptions) {
    this.#options = options;
  }

  /** Opens the existing WAL and its store. @throws an error that `isDamage` recognises, among others */
  async openAndRepair(): Promise<{ readonly contents: WalContents; readonly state: State }> {
    const { config, deps, stateOptions } = this.#options;
    const { wal, contents } = await Wal.open(this.#walOptions());
    this.#wal = wal;
    // A received state counts from the moment its marker is in the log: without the marker the old
    // store and the old log belong together.
    const swap = await finishSwap(deps.disk, snapshotDirectory(config), { isWanted: (index) => contents.snapshot.index >= index });
    if (swap.type !== "none")
      deps.logger.info({ "snapshot-index": swap.index, outcome: swap.type }, "recovered from an interrupted snapshot installation");
    const { state } = await openStore(deps, snapshotDirectory(config), stateOptions).catch(async (error: unknown) => {
      if (!isDamage(error) || contents.snapshot.index > 0) throw error;
      // The WAL is complete from index 1, so the store can be rebuilt from it.
      deps.logger.warn({ reason: error.message }, "rebuilding the store from the write-ahead log");
      await discardStore(this.#options);
      return openStore(deps, snapshotDirectory(config), stateOptions);
    });
    this.#state = state;
    this.#contents = contents;
    return { contents, state };
  }

  /** For a store without a WAL. */
  async openOrCreateStore<Result>(describe: (state: State) => Result): Promise<Result> {
    try {
      return describe(await this.#openLoneStore());
    } finally {
      await this.close();
    }
  }

  /** The open files with their Raft log, or else new ones for that member. */
  async useOrCreate({ memberId, clusterId }: WalMetadata): Promise<OpenFiles> {
    const [wal, state, contents] = [this.#wal, this.#state, this.#contents];
    if (wal === undefined || state === undefined || contents === undefined) return this.#create({ memberId, clusterId });
    const { storage, marker } = restoreLog(contents, state);
    if (marker !== undefined) await appendAndSync(wal, { entries: [], snapshot: marker });
    return { wal, storage, state };
  }

  /** Idempotent. */
  async close(): Promise<void> {
    const [wal, state] = [this.#wal, this.#state];
    [this.#wal, this.#state, this.#contents] = [undefined, undefined, undefined];
    try {
      await wal?.close();
    } finally {
      await state?.close();
    }
  }

  async #create(metadata: WalMetadata): Promise<OpenFiles> {
    const { config, deps } = this.#options;
    const state = await this.#openLoneStore();
    assert(state.appliedIndex === 0 && isEmptyState(state), "a new write-ahead log would begin beside a store with data");
    this.#wal = config.inMemory ? new MemoryWal(deps.defer) : await Wal.create({ ...this.#walOptions(), metadata });
    return { wal: this.#wal, storage: new ServerStorage(), state };
  }

  async #openLoneStore(): Promise<State> {
    const { config, deps, stateOptions } = this.#options;
    const backend = await deps.openBackend(backendDirectory(config));
    try {
      this.#state = await State.open({ ...stateOptions, backend });
      return this.#state;
    } catch (error) {
      await backend.close();
      throw error;
    }
  }

  #walOptions(): WalOptions {
    const { config, deps, walHooks } = this.#options;
    const segmentBytes = config.limits?.walSegmentBytes;
    return {
      disk: deps.disk,
      directory: config.walDirectory,
      clock: deps.clock,
      logger: deps.logger,
      inlineSyncMs: config.walInlineSyncMs,
      ...(segmentBytes === undefined ? {} : { segmentBytes }),
      ...walHooks,
    };
  }
}

/** Appends to the WAL and to the Raft log in memory. */
export async function appendDurably({ wal, storage }: OpenFiles, entries: readonly Entry[], hardState: HardState): Promise<void> {
  await appendAndSync(wal, { hardState, entries });
  storage.append(entries);
  storage.setHardState(hardState);
}
