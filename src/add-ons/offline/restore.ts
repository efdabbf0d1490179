/**
 * Restores a data directory from a holdfast or etcd backup: all revisions, leases, alarms, users
 * and roles, under a new cluster identity. The store is read back before the WAL is created, and
 * no member starts on the directory until both are complete (server/directory/restore-marker.ts).
 */

import { dirname } from "node:path";
import type { LastRecovery } from "../../api/diagnostics.contract.ts";
import type { MemberRecord } from "../../api/member-change.ts";
import { CLUSTER_VERSION, compareMinor } from "../../api/versions.ts";
import { equalBytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { Disk } from "../../base/disk.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { type ClusterId, compareIds, type MemberId, NO_MEMBER, type Revision, type Term } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { ConfState } from "../../raft/index.ts";
import { advertisedUrlsMismatch } from "../../server/config/advertised-urls.ts";
import type { ServerConfig, ServerDependencies } from "../../server/config/config.ts";
import { snapshotDirectory } from "../../server/config/directories.ts";
import { clusterIdOf, memberIdOf } from "../../server/config/ids.ts";
import { appendAndSync, foundingEntries } from "../../server/directory/founding-log.ts";
import { readRestoreMarker } from "../../server/directory/restore-marker.ts";
import { beginRestore, createDirectories, endRestore } from "../../server/directory/transitions.ts";
import { readBack } from "../../server/snapshots/check-new-store.ts";
import {
  type DatabaseContents,
  type ReadingOptions,
  readContents,
  SMALL_BUCKET_BYTES_MAX,
} from "../../server/snapshots/database-contents.ts";
import { CLUSTER_KEYS } from "../../server/snapshots/etcd-records.ts";
import { type ClusterMetadata, type NewStoreOptions, writeStore } from "../../server/snapshots/new-store.ts";
import { FORMAT_LEVEL } from "../../server/state/format-level.ts";
import { EMPTY_CONF_STATE } from "../../server/state/state.ts";
import type { Backend } from "../../storage/backend/index.ts";
import { BoltFile, type BoltSource } from "../../storage/etcd-compat/bolt/reader.ts";
import { Wal } from "../../storage/wal/index.ts";
import { checkDigest, hasDigest } from "./backup-file.ts";

export interface RestoreOptions
  extends Pick<
      ServerConfig,
      "name" | "dataDirectory" | "walDirectory" | "initialCluster" | "initialClusterToken" | "initialAdvertisePeerUrls"
    >,
    Pick<NewStoreOptions, "onRows">,
    Pick<ReadingOptions, "onBytes"> {
  readonly source: BoltSource;
  /**
   * Also take a file without a digest, or with a wrong one: a database copied out of etcd's data
   * directory has none.
   */
  readonly skipHashCheck: boolean;
  /**
   * Added to the newest revision, so that no revision that clients may have seen comes again with
   * other content (test/failure-catalogue.md: BS8).
   */
  readonly bumpRevision: number;
  /**
   * Marks everything up to the (bumped) newest revision as compacted, so that watchers of older
   * revisions notice.
   */
  readonly markCompacted: boolean;

  readonly disk: Disk;
  readonly lockDirectories: ServerDependencies["lockDirectories"];
  readonly resolveHost?: ServerDependencies["resolveHost"];
  readonly clock: Clock;
  readonly logger: Logger;
  readonly openBackend: (directory: string) => Promise<Backend>;
  readonly defer: (fn: () => void) => void;
}

type Destination = Omit<RestoreOptions, "source">;

export interface BackupInput {
  readonly source: BoltSource;
  /** The value of the row `Ms/restored-from` (src/storage/formats.md). */
  readonly restoredFrom?: string | undefined;
  /** The value of the row `Ms/generation`. */
  readonly generation?: string | undefined;
  readonly recovery?: LastRecovery | undefined;
  /** A lower revision is raised to this one, and its history is marked as compacted. */
  readonly revisionMin?: Revision | undefined;
  /**
   * The first leader's term is greater. Clients such as Patroni take a lower one for a stale
   * member.
   */
  readonly term?: Term | undefined;
  close?(): Promise<void>;
}

export interface Restored {
  readonly memberId: MemberId;
  readonly clusterId: ClusterId;
  readonly members: readonly MemberRecord[];
  readonly revision: Revision;
  readonly keyCount: number;
}

/** The restore was rejected; nothing was written. */
export class RestoreRefusedError extends EtcdError {
  constructor(message: string, options?: { cause?: unknown }) {
    super("restore-refused", GrpcCode.FailedPrecondition, message, options);
    this.name = "RestoreRefusedError";
  }
}

/** The term in which a cluster is founded. */
const TERM = 1;

/**
 * @throws RestoreRefusedError for options that do not fit or directories in use; BackupRefusedError
 * and BoltCorruptError for a file that is no (intact) backup; the disk's error. Directories that it
 * made are removed again when it fails.
 */
export function restoreBackup(options: RestoreOptions): Promise<Restored> {
  return restoreFrom(async () => ({ source: options.source }), options);
}

/** As {@link restoreBackup}. `open` gets a directory for temporary files. */
export async function restoreFrom(open: (scratch: string) => Promise<BackupInput>, options: Destination): Promise<Restored> {
  const { disk, dataDirectory, walDirectory } = options;
  const founders = await foundersOf(options);
  const site = { config: options, deps: options };
  const notEmpty = `data-dir "${dataDirectory}" not empty or could not be read`;
  // A directory that cannot be read is reported below.
  const isRepeated = (await readRestoreMarker(disk, options).catch(() => undefined)) !== undefined;
  if (!isRepeated) await refuseUsedDirectory(disk, dataDirectory, notEmpty);
  if (!isRepeated || (walDirectory !== `${dataDirectory}/member/wal` && (await Wal.exists(disk, walDirectory)))) {
    await refuseUsedDirectory(disk, walDirectory, `wal-dir "${walDirectory}" exists`);
  }
  const directories = await Promise.all([walDirectory, dataDirectory].map(async (path) => ({ path, existed: await disk.exists(path) })));
  const madeParents = await missingParents(disk, dataDirectory);
  const lock = await options.lockDirectories({ data: dataDirectory, log: walDirectory });
  let mayCleanUp = false;
  try {
    // Another process may have used the directories before the lock was taken.
    const isUsed = (await disk.exists(snapshotDirectory(options))) || (await Wal.exists(disk, walDirectory));
    if (isUsed && (await readRestoreMarker(disk, options)) === undefined) throw new RestoreRefusedError(notEmpty);
    mayCleanUp = !isRepeated;
    const input = await open(await beginRestore(site, "tool"));
    const restored = await write(input, founders, options).finally(() => input.close?.());
    await endRestore(site);
    return restored;
  } catch (error) {
    // The directories were empty except for the locks, so everything in them can be removed.
    for (const { path, existed } of mayCleanUp ? directories : []) await (existed ? removeContents(disk, path) : disk.removeTree(path));
    for (const path of madeParents) if ((await disk.list(path))?.length === 0) await disk.removeTree(path);
    throw error;
  } finally {
    await lock.close();
  }
}

/** Restores into the directories of a starting member, which holds their lock and their marker. */
export async function writeFounder(
  input: BackupInput,
  site: Omit<Destination, "skipHashCheck" | "bumpRevision" | "markCompacted">,
): Promise<Restored> {
  const options = { ...site, skipHashCheck: true, bumpRevision: 0, markCompacted: false };
  const founders = await foundersOf(options);
  // As in an empty cluster, a name shows that a member has started. So a late one can still join.
  return write(input, { ...founders, members: founders.members.map((member) => ({ ...member, name: "" })) }, options);
}

async function write(input: BackupInput, founders: Founders, options: Destination): Promise<Restored> {
  const { source, restoredFrom, generation, recovery, revisionMin = 0, term = TERM } = input;
  const { own, clusterId, members, confState } = founders;
  if (!options.skipHashCheck) await checkDigest(source, { required: true });
  const file = await BoltFile.open(source);
  const contents = await contentsOf(file, revisionMin, options);
  const clusterVersion = await versionToKeep(file, options.logger);
  await createDirectories({ config: options, deps: options });
  const metadata: ClusterMetadata = {
    members,
    confState,
    clusterVersion,
    restoredFrom,
    generation,
    recovery,
    formatLevel: FORMAT_LEVEL,
    position: { index: members.length, term: TERM },
  };
  const store = { ...options, directory: `${snapshotDirectory(options)}/db` };
  await writeStore(file, contents, metadata, store);
  const keyCount = await readBack(contents, metadata, store);
  await writeLog(founders, term, options);
  return { memberId: own.id, clusterId, members, revision: contents.revision, keyCount };
}

// -- validation --

/**
 * Makes the checks of a restore, and returns the backup's revision. @throws as {@link
 * restoreBackup}
 */
export async function checkBackup(source: BoltSource, options: Pick<Destination, "defer" | "logger">): Promise<Revision> {
  if (!hasDigest(source)) throw new RestoreRefusedError("the file is truncated, or is not from `snapshot save`: it has no hash");
  await checkDigest(source, { required: true });
  const file = await BoltFile.open(source);
  await versionToKeep(file, options.logger);
  return (await readContents(file, options)).revision;
}

interface Founders {
  readonly own: MemberRecord;
  /** Ascending by id. */
  readonly members: readonly MemberRecord[];
  readonly clusterId: ClusterId;
  readonly confState: ConfState;
}

/**
 * Computes the new cluster's members from the options alone, so that every member's restore agrees.
 */
async function foundersOf(options: Destination): Promise<Founders> {
  const { initialCluster, initialClusterToken, name } = options;
  const members = initialCluster
    .map(({ name, urls }) => {
      const peerUrls = [...urls].sort();
      return { id: memberIdOf(peerUrls, initialClusterToken), name, peerUrls, clientUrls: [], isLearner: false };
    })
    .sort((a, b) => compareIds(a.id, b.id));
  const own = members.find((member) => member.name === name);
  if (own === undefined) throw new RestoreRefusedError(`couldn't find local name "${name}" in the initial cluster configuration`);
  const urls = members.flatMap((member) => member.peerUrls);
  if (new Set(urls).size < urls.length) {
    const text = initialCluster.flatMap((member) => member.urls.map((url) => `${member.name}=${url}`)).sort();
    throw new RestoreRefusedError(`initial cluster ${text.join(",")} has duplicate url`);
  }
  const mismatch = await advertisedUrlsMismatch(options, options);
  if (mismatch !== undefined) throw new RestoreRefusedError(mismatch);
  const ids = members.map((member) => member.id);
  return { own, members, clusterId: clusterIdOf(ids), confState: { ...EMPTY_CONF_STATE, voters: ids } };
}

/** An empty directory is as good as none. */
async function refuseUsedDirectory(disk: Disk, directory: string, refusal: string): Promise<void> {
  let names: readonly string[];
  try {
    names = (await disk.list(directory)) ?? [];
  } catch (error) {
    throw new RestoreRefusedError(refusal, { cause: error });
  }
  if (names.length > 0) throw new RestoreRefusedError(refusal);
}

/** What is to be in the new store: bumped, and marked as compacted, if that is wanted. */
async function contentsOf(file: BoltFile, revisionMin: Revision, options: Destination): Promise<DatabaseContents> {
  const contents = await readContents(file, options);
  if (contents.revision < revisionMin) return { ...contents, revision: revisionMin, bump: revisionMin, compactAsked: revisionMin };
  const revision = contents.revision + options.bumpRevision;
  if (!Number.isSafeInteger(revision)) throw new RestoreRefusedError(`revision ${revision} is too large`);
  const bump = options.markCompacted && options.bumpRevision > 0 ? revision : contents.bump;
  return { ...contents, revision, bump, compactAsked: options.markCompacted ? revision : contents.compactAsked };
}

/** The oldest etcd that can be a member beside holdfast. */
const OLDEST_VERSION = "3.5.0";

/**
 * A restored cluster keeps the version of its backup, so that rollback to that etcd stays possible.
 * Undefined leaves it to the first leader, which chooses the newest version.
 */
async function versionToKeep(file: BoltFile, logger: Logger): Promise<string | undefined> {
  const record = (await file.pairs("cluster", SMALL_BUCKET_BYTES_MAX)).find(([key]) => equalBytes(key, CLUSTER_KEYS.version));
  const version = record === undefined ? "" : utf8Text(record[1]);
  if (!/^\d+\.\d+\.\d+$/.test(version) || compareMinor(version, CLUSTER_VERSION) === 0) return undefined;
  if (compareMinor(version, CLUSTER_VERSION) > 0) {
    throw new RestoreRefusedError(
      `the backup has cluster version ${version}, and this holdfast supports up to ${CLUSTER_VERSION}: restore it with a newer holdfast`,
    );
  }
  if (compareMinor(version, OLDEST_VERSION) >= 0) return version;
  logger.warn({ from: version, to: OLDEST_VERSION }, "raising the cluster version to the oldest one that holdfast supports");
  return OLDEST_VERSION;
}

/** Innermost first. */
async function missingParents(disk: Disk, path: string): Promise<string[]> {
  const parent = dirname(path);
  return parent === path || (await disk.exists(parent)) ? [] : [parent, ...(await missingParents(disk, parent))];
}

async function removeContents(disk: Disk, directory: string): Promise<void> {
  for (const name of (await disk.list(directory)) ?? []) await disk.removeTree(`${directory}/${name}`);
}

// -- writing --

/**
 * Writes the WAL of a newly founded cluster, with a snapshot marker because the store's data cannot
 * be replayed from entries.
 */
async function writeLog(founders: Founders, term: Term, options: Destination): Promise<void> {
  const { disk, clock, logger, walDirectory } = options;
  const { members, own, clusterId, confState } = founders;
  const index = members.length;
  await disk.syncDirectory(snapshotDirectory(options));
  const wal = await Wal.create({ disk, clock, logger, directory: walDirectory, metadata: { memberId: own.id, clusterId } });
  try {
    await appendAndSync(wal, { hardState: { term, vote: NO_MEMBER, commit: index }, entries: foundingEntries(members) });
    // A member that joins later must receive a snapshot, not these entries.
    await appendAndSync(wal, { snapshot: { index, term: TERM, confState }, entries: [] });
  } finally {
    await wal.close();
  }
}
