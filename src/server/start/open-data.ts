/** Opens or creates the WAL, the store and the identity file. */

import type { Backend } from "../../backend/index.ts";
import type { ClusterId, MemberId } from "../../base/ids.ts";
import { Wal, type WalAppend, type WalContents, type WalOptions, type WriteAheadLog } from "../../wal/index.ts";
import type { ServerConfig } from "../config.ts";
import { partialStoreText } from "../history-identity/mixed-data.ts";
import { finishSwap } from "../snapshots/index.ts";
import { State } from "../state/state.ts";
import type { BootstrapOptions } from "./booted.ts";
import { BootstrapError, isDamage } from "./bootstrap-error.ts";
import { backendDirectory, dataPathsOf, memberDirectory, snapshotDirectory } from "./directories.ts";
import { salvageCommand } from "./heal.ts";
import { type Identity, IdentityFile } from "./identity-file.ts";
import { MemoryWal } from "./memory-wal.ts";
import { openStore } from "./open-store.ts";

export async function openFresh(options: BootstrapOptions): Promise<{ backend: Backend; state: State }> {
  const { config, deps } = options;
  const backend = await deps.openBackend(backendDirectory(config));
  try {
    const state = await State.open({ ...options.stateOptions, backend });
    const partial = partialStoreText(config.dataDirectory, state);
    if (partial !== undefined) throw new BootstrapError(partial);
    if (state.appliedIndex > 0) {
      throw new BootstrapError(
        `the data directory holds a store but no log: write-ahead log is missing in ${config.walDirectory}. If it is elsewhere, set --wal-dir; ` +
          `if it is lost, make a backup of the store and restore that: ${salvageCommand(dataPathsOf(config))}`,
      );
    }
    return { backend, state };
  } catch (error) {
    await backend.close();
    throw error;
  }
}

/** Log and store as they are on the disk, opened. */
interface Opened {
  readonly wal: Wal;
  readonly contents: WalContents;
  readonly backend: Backend;
  readonly state: State;
}

export async function openExisting(options: BootstrapOptions): Promise<Opened> {
  const { config, deps } = options;
  const { wal, contents } = await Wal.open({
    disk: deps.disk,
    directory: config.walDirectory,
    clock: deps.clock,
    logger: deps.logger,
    ...walSettings(config),
    ...options.walHooks,
  });
  try {
    // A received state counts from the moment its marker is in the log: without the marker the old
    // store and the old log belong together.
    const swap = await finishSwap(deps.disk, snapshotDirectory(config), { isWanted: (index) => contents.snapshot.index >= index });
    if (swap.type !== "none") {
      deps.logger.info({ "snapshot-index": swap.index, outcome: swap.type }, "recovered from an interrupted snapshot installation");
    }
    let opened: { backend: Backend; state: State };
    try {
      opened = await openStore(options.deps, snapshotDirectory(config), options.stateOptions);
    } catch (error) {
      if (!isDamage(error) || contents.snapshot.index > 0) throw error;
      // The WAL is complete from index 1, so the store can be rebuilt from it.
      deps.logger.warn({ reason: error.message }, "rebuilding the store from the write-ahead log");
      await deps.disk.removeTree(backendDirectory(config));
      opened = await openStore(options.deps, snapshotDirectory(config), options.stateOptions);
    }
    return { wal, contents, ...opened };
  } catch (error) {
    await wal.close();
    throw error;
  }
}

export async function createWal(options: BootstrapOptions, metadata: { memberId: MemberId; clusterId: ClusterId }): Promise<WriteAheadLog> {
  const { config, deps } = options;
  if (config.inMemory) return new MemoryWal(deps.defer);
  await deps.disk.makeDirectory(config.walDirectory);
  return Wal.create({
    disk: deps.disk,
    directory: config.walDirectory,
    clock: deps.clock,
    metadata,
    logger: deps.logger,
    ...walSettings(config),
    ...options.walHooks,
  });
}

function walSettings({ limits, walInlineSyncMs: inlineSyncMs }: ServerConfig): Pick<WalOptions, "segmentBytes" | "inlineSyncMs"> {
  const segmentBytes = limits?.walSegmentBytes;
  return segmentBytes === undefined ? { inlineSyncMs } : { inlineSyncMs, segmentBytes };
}

export function appendToWal(wal: WriteAheadLog, append: WalAppend): Promise<void> {
  return new Promise((resolve, reject) => {
    wal.append(append, (error) => (error === undefined ? resolve() : reject(error)));
  });
}

/** Writes the current membership to the identity file. */
export async function writeIdentity(
  options: BootstrapOptions,
  identity: Identity,
  written: Identity | undefined,
): Promise<IdentityFile | undefined> {
  const { config, deps } = options;
  if (config.inMemory) return undefined;
  const walId = await deps.disk.fileId?.(config.walDirectory);
  const file = new IdentityFile(deps.disk, memberDirectory(config), deps.logger, { ...identity, walId }, written);
  if (identity.members.length > 0) file.update(identity.members);
  await file.settled();
  return file;
}
