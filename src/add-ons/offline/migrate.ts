/**
 * Converts a holdfast data directory to an etcd one, as the rollback of a takeover. It keeps the
 * data, revisions, IDs, term and vote. The source directory is only read.
 */

import { compareMinor } from "../../api/versions.ts";
import type { Clock } from "../../base/clock.ts";
import type { Disk } from "../../base/disk.ts";
import { hexId, type LogIndex, type Revision } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { parentOf } from "../../base/system/paths.ts";
import type { Entry } from "../../raft/index.ts";
import { type Identity, readIdentity } from "../../server/directory/identity-file.ts";
import { mixedDataText } from "../../server/directory/mixed-data.ts";
import { SWITCH_MARKER } from "../../server/snapshots/swap.ts";
import { openState } from "../../server/state/open-state.ts";
import type { State } from "../../server/state/state.ts";
import type { Backend } from "../../storage/backend/index.ts";
import {
  type EtcdEntry,
  encodeFirstSegment,
  encodeSnapshotFile,
  FIRST_SEGMENT,
  snapshotFileName,
} from "../../storage/etcd-compat/files/index.ts";
import { EntryUntranslatableError, toEtcd } from "../../storage/etcd-compat/raft/index.ts";
import { Wal, type WalContents } from "../../storage/wal/index.ts";
import { rejectForked, rejectWith, StoreUnusableError } from "./data-directory.ts";
import { decidesAlone, replay } from "./salvage/replay.ts";
import { saveBackup } from "./save-backup.ts";

/** The supported etcd minor versions. */
export const MIGRATION_TARGETS = ["3.5", "3.6", "3.7"] as const;
export type MigrationTarget = (typeof MIGRATION_TARGETS)[number];

export interface MigrateOptions {
  readonly dataDirectory: string;
  readonly walDirectory: string;
  /** Opens a copy of the member's store, which takes what is written. */
  readonly openCopy: (directory: string) => Promise<Backend>;
  readonly disk: Disk;
  /** The new data directory. */
  readonly output: string;
  readonly outputDisk: Disk;
  readonly target: MigrationTarget;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly defer: (fn: () => void) => void;
}

export interface Migrated {
  readonly revision: Revision;
  readonly index: LogIndex;
}

/**
 * @throws StoreUnusableError for a directory that does not do; errors of damage; the disk's error.
 * Then there is no `output`
 */
export async function migrateToEtcd(options: MigrateOptions): Promise<Migrated> {
  const { disk, outputDisk, output, dataDirectory, walDirectory, logger } = options;
  if (((await outputDisk.list(output)) ?? []).length > 0) throw new StoreUnusableError(`${output} exists already: name a new directory`);
  const member = `${dataDirectory}/member`;
  if (await disk.exists(`${member}/healing`))
    throw new StoreUnusableError(`the member of ${dataDirectory} is being healed: what it has is incomplete`);
  for (const unfinished of [`${member}/snap/${SWITCH_MARKER}`, `${member}/taking-over`]) {
    if (await disk.exists(unfinished))
      throw new StoreUnusableError(`${dataDirectory} is in the middle of a change: start the member once, and stop it`);
  }
  const known = await readIdentity(disk, member, logger);
  rejectForked(known);
  const log = await Wal.read({ disk, directory: walDirectory, logger });
  if (known !== undefined && known.memberId !== log.metadata.memberId) {
    throw new StoreUnusableError(
      `${dataDirectory} belongs to member ${hexId(known.memberId)}, but the write-ahead log in ${walDirectory} to member ` +
        `${hexId(log.metadata.memberId)}: name this member's own --wal-dir`,
    );
  }
  const part = `${output}.part`;
  await outputDisk.removeTree(part);
  try {
    const migrated = await writeInto(part, log, known, options);
    await outputDisk.removeTree(output);
    await outputDisk.rename(part, output);
    await outputDisk.syncDirectory(parentOf(output));
    return migrated;
  } catch (error) {
    await outputDisk.removeTree(part);
    throw error;
  }
}

async function writeInto(directory: string, log: WalContents, known: Identity | undefined, options: MigrateOptions): Promise<Migrated> {
  const { outputDisk: disk, defer, target } = options;
  const snap = `${directory}/member/snap`;
  const wal = `${directory}/member/wal`;
  await disk.makeDirectory(snap);
  await disk.makeDirectory(wal);
  const copy = `${directory}/store`;
  const state = await openState(options, await options.openCopy(copy));
  let migrated: Migrated;
  try {
    rejectWith(await mixedDataText(options, state, log, known));
    const isAlone = await applyCommitted(state, log, options);
    const { appliedIndex: index, appliedTerm: term, confState, membership, store } = state;
    migrated = { revision: store.revision, index };
    const rest = log.entries.filter((entry) => entry.index > index).map(forLog);
    const version = isAlone ? `${target}.0` : clusterVersionFor(target, state);
    const database = await disk.open(`${snap}/db`, { create: true });
    try {
      const sizeBytes = await saveBackup(state, database, {
        defer,
        clusterVersion: version,
      });
      // Without the digest that ends a backup.
      await database.truncate(sizeBytes);
      await database.sync();
    } finally {
      await database.close();
    }
    const snapshot = { index, term, confState };
    const hardState = { ...log.hardState, term: Math.max(term, log.hardState.term), commit: index };
    await writeFile(
      disk,
      `${snap}/${snapshotFileName(snapshot)}`,
      encodeSnapshotFile(snapshot, { members: membership.list(), removed: membership.removedIds(), clusterVersion: version }),
    );
    await writeFile(disk, `${wal}/${FIRST_SEGMENT}`, encodeFirstSegment({ owner: log.metadata, hardState, snapshot, entries: rest }));
  } finally {
    await state.close();
  }
  await disk.removeTree(copy);
  for (const made of [snap, wal, `${directory}/member`, directory]) await disk.syncDirectory(made);
  return migrated;
}

/**
 * Applies the committed entries that are not in the store yet. In a single-node cluster, all
 * entries are committed. In a larger one, later entries may have been overwritten or may be needed
 * by other members. Returns whether this is the only member.
 */
async function applyCommitted(
  state: State,
  { snapshot, entries, metadata, hardState }: WalContents,
  { dataDirectory, defer }: MigrateOptions,
): Promise<boolean> {
  const { appliedIndex, appliedTerm } = state;
  const last = entries.at(-1)?.index ?? snapshot.index;
  const known = appliedIndex === snapshot.index ? snapshot.term : entries.find(({ index }) => index === appliedIndex)?.term;
  if (snapshot.index > appliedIndex || last < appliedIndex || (appliedIndex > 0 && known !== appliedTerm)) {
    throw new StoreUnusableError(`the store and the log of ${dataDirectory} do not match: start the member to see the reason`);
  }
  const isAlone = (): boolean => decidesAlone(state, metadata.memberId) && state.membership.size === 1;
  const apply = async (committed: LogIndex): Promise<void> => {
    const certain = entries.filter(({ index }) => index > state.appliedIndex && index <= committed);
    await replay(state, oneByOne(certain), { memberId: metadata.memberId, committed, defer });
  };
  await apply(hardState.commit);
  if (isAlone() || state.appliedIndex === 0) await apply(last);
  if (state.membership.isRemoved(metadata.memberId))
    throw new StoreUnusableError(`the member of ${dataDirectory} was removed from its cluster`);
  return isAlone();
}

/** @throws StoreUnusableError */
function forLog(entry: Entry): EtcdEntry {
  try {
    return toEtcd(entry);
  } catch (error) {
    if (!(error instanceof EntryUntranslatableError)) throw error;
    throw new StoreUnusableError(`${error.message}. Start the member until it has caught up with the others, and stop it again`, {
      cause: error,
    });
  }
}

/**
 * What the cluster has agreed on, which an etcd of that version must be able to read. @throws
 * StoreUnusableError
 */
function clusterVersionFor(target: MigrationTarget, { clusterVersion }: State): string {
  if (clusterVersion === undefined)
    throw new StoreUnusableError("the members have not agreed on a version yet: start them until one leads");
  if (compareMinor(clusterVersion, target) > 0) {
    throw new StoreUnusableError(
      `its cluster is of version ${clusterVersion}, and no etcd ${target} can be a member of that. Take --to etcd-${clusterVersion.replace(/\.0$/, "")}`,
    );
  }
  return clusterVersion;
}

const BATCH = 256;

async function* oneByOne<T>(all: readonly T[]): AsyncGenerator<readonly T[], void, undefined> {
  for (let at = 0; at < all.length; at += BATCH) yield all.slice(at, at + BATCH);
}

async function writeFile(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  const file = await disk.open(path, { create: true });
  try {
    await file.write(0, bytes);
    await file.sync();
  } finally {
    await file.close();
  }
}
