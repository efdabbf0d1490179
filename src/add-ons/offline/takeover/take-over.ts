/**
 * Converts the data directory of a stopped etcd member in place. It keeps keys with their history,
 * leases, users, roles, alarms, the member and cluster IDs, the term and vote, and unapplied log
 * entries. etcd's files are only read until everything is written (exchange.ts).
 */

import { equalBytes, hexText } from "../../../base/bytes/bytes.ts";
import type { Disk } from "../../../base/disk.ts";
import { makeDurableDirectories } from "../../../base/durable-directory.ts";
import { hexId } from "../../../base/ids.ts";
import type { ServerConfig, ServerDependencies } from "../../../server/config/config.ts";
import { readBack } from "../../../server/snapshots/check-new-store.ts";
import { readSmallBuckets, type SmallBuckets } from "../../../server/snapshots/database-contents.ts";
import { writeStore } from "../../../server/snapshots/new-store.ts";
import type { Backend } from "../../../storage/backend/index.ts";
import { BoltFile, type BoltSource } from "../../../storage/etcd-compat/bolt/index.ts";
import { findEtcdFiles, lastSegmentIn } from "../../../storage/etcd-compat/files/index.ts";
import { Wal } from "../../../storage/wal/index.ts";
import { hasEmptyDatabase } from "./empty-database.ts";
import { type EtcdMember, rejectIncomplete } from "./etcd-member.ts";
import { commit, finish, finishPreparation, isCommitted, type KeptFiles, logOf, removeAttempt, storeOf } from "./exchange.ts";
import { type TakeoverPaths, takeoverPaths } from "./paths.ts";
import { type OnProgress, type ProgressOptions, reportProgress } from "./progress.ts";
import { TakeoverRefusedError } from "./rejection.ts";
import { hasAmpleSpace, survey, withEtcdMember } from "./survey.ts";

export interface TakeoverOptions extends Pick<ServerConfig, "dataDirectory" | "walDirectory" | "limits">, ProgressOptions {
  readonly disk: Disk;
  readonly defer: (fn: () => void) => void;
  readonly signal: AbortSignal;
  readonly openBackend: (directory: string) => Promise<Backend>;
  readonly lockDirectories: ServerDependencies["lockDirectories"];
  /**
   * Takes the lock that a running etcd holds on its last WAL segment. Undefined if it is held.
   * Creates no file.
   */
  readonly lockLogFile: (path: string) => Promise<{ close(): Promise<void> } | undefined>;
}

/**
 * Does nothing if the directories hold no etcd data.
 * @throws TakeoverRefusedError, with nothing changed; the signal's reason; the disk's error
 */
export async function takeOver(options: TakeoverOptions): Promise<void> {
  const { disk, dataDirectory, walDirectory, logger } = options;
  const paths = takeoverPaths(dataDirectory, walDirectory);
  if (await isCommitted(disk, paths)) {
    logger.info({ "data-dir": dataDirectory }, "finishing to take over the data of etcd");
    const lock = await options.lockDirectories({ data: dataDirectory, log: walDirectory });
    try {
      // Another process may have finished it during the wait for the lock.
      if (await isCommitted(disk, paths)) logCompletion(options, await finish(disk, paths));
    } finally {
      await lock.close();
    }
    return;
  }
  const found = await findEtcdFiles(disk, paths);
  if (!found.database && !found.log) return;
  if (await hasEmptyDatabase(disk, paths)) {
    logger.warn({ "data-dir": dataDirectory }, "etcd left only an empty database; removing it and starting as a new member");
    return disk.remove(`${paths.snap}/db`);
  }
  await rejectIncomplete(disk, paths, found);
  const etcdLock = await options.lockLogFile(`${paths.wal}/${await lastSegmentIn(disk, paths.wal)}`);
  if (etcdLock === undefined) throw new TakeoverRefusedError("an etcd runs on it. Stop that, and start again");
  try {
    await exchange(options, paths);
  } finally {
    await etcdLock.close();
  }
}

async function exchange(options: TakeoverOptions, paths: TakeoverPaths): Promise<void> {
  const { disk, logger, dataDirectory, walDirectory, signal } = options;
  const head = await headOf(disk, paths);
  const onProgress = reportProgress(options);
  const logStart = ({ log, metadata, entries, version, database, isLogBehind }: EtcdMember): void => {
    const facts = {
      "cluster-id": hexId(log.clusterId),
      "local-member-id": hexId(log.memberId),
      "cluster-version": version,
      voters: metadata.confState.voters.map(hexId),
      "database-bytes": database.sizeBytes,
      "applied-index": metadata.position.index,
      "entries-behind-it": entries.length,
    };
    logger.info({ "data-dir": dataDirectory, ...facts }, "taking over the data of etcd");
    if (isLogBehind)
      logger.warn(
        { "last-log-index": log.lastIndex },
        "etcd stopped before it logged the entries that it had applied; continuing from its database",
      );
  };
  const surveying = { ...options, onProgress, openDatabase: (source: BoltSource) => BoltFile.open(source) };
  // After the commit point an error is no rejection any more: the next start finishes the takeover.
  const failure = await withEtcdMember(paths, surveying, async (member): Promise<{ error: unknown } | undefined> => {
    logStart(member);
    onProgress("checking etcd's database", 0);
    // Writing the store checks every record too, so a survey is only needed to measure the data.
    const contents = (await hasAmpleSpace(disk, paths, member))
      ? await readSmallBuckets(member.database, options)
      : (await survey(paths, member, surveying)).contents;
    try {
      const tail = await tailOf(disk, paths, member);
      await prepare({ ...options, onProgress }, paths, member, contents);
      signal.throwIfAborted();
      // Not every file system has locks that others see.
      if (!equalBytes(head, await headOf(disk, paths)) || (await tailOf(disk, paths, member)) !== tail) {
        throw new TakeoverRefusedError("it changed while it was read, so an etcd runs on it. Stop that, and start again");
      }
      const lock = await options.lockDirectories({ data: dataDirectory, log: walDirectory });
      try {
        await commit(disk, paths);
        logCompletion(options, await finish(disk, paths));
      } finally {
        await lock.close();
      }
      return undefined;
    } catch (error) {
      if (await isCommitted(disk, paths)) return { error };
      await removeAttempt(disk, paths);
      throw error;
    }
  });
  if (failure !== undefined) throw failure.error;
}

async function headOf(disk: Disk, { snap }: TakeoverPaths): Promise<Uint8Array> {
  const file = await disk.open(`${snap}/db`);
  return file.read(0, HEAD_BYTES).finally(() => file.close());
}

/** The length prefix of each record in etcd's WAL. It is 0 at the end. */
const LENGTH_BYTES = 8;
/** Covers both bbolt meta pages for any page size. Each transaction changes one of them. */
const HEAD_BYTES = 2 * 65_536;

/** Writes holdfast's files and hard-links etcd's. Durable when it resolves. */
async function prepare(
  options: TakeoverOptions & { readonly onProgress: OnProgress },
  paths: TakeoverPaths,
  member: EtcdMember,
  small: SmallBuckets,
): Promise<void> {
  const { disk, signal, onProgress } = options;
  const { metadata, database } = member;
  await removeAttempt(disk, paths);
  await makeDurableDirectories(disk, [paths.workPart, paths.logWorkPart]);
  const store = { ...options, directory: storeOf(paths) };
  const totals = await writeStore(database, small, metadata, {
    ...store,
    onRows: (_, rowBytes = 0) => onProgress("writing the store", rowBytes / database.sizeBytes),
  });
  await readBack({ ...small, ...totals }, metadata, {
    ...store,
    onRows: (rows) => onProgress("verifying the store", rows / totals.rows),
    skipIndex: true,
  });
  signal.throwIfAborted();
  await writeLog(options, paths, member);
  await finishPreparation(disk, paths);
}

async function writeLog(
  { disk, clock, logger, limits }: TakeoverOptions,
  paths: TakeoverPaths,
  { log, metadata, hardState, entries }: EtcdMember,
): Promise<void> {
  const { memberId, clusterId } = log;
  const segment = limits?.walSegmentBytes === undefined ? {} : { segmentBytes: limits.walSegmentBytes };
  const wal = await Wal.create({ disk, clock, logger, directory: logOf(paths), metadata: { memberId, clusterId }, ...segment });
  try {
    const { position, confState } = metadata;
    // The store's data cannot be replayed from entries, so write a snapshot marker.
    const snapshot = position.index === 0 ? undefined : { ...position, confState };
    await new Promise<void>((resolve, reject) => {
      wal.append({ snapshot, entries, hardState, mustSync: true }, (error) => (error === undefined ? resolve() : reject(error)));
    });
  } finally {
    await wal.close();
  }
}

/** A fingerprint of the end of the WAL, which changes if etcd is still writing. */
async function tailOf(disk: Disk, { wal }: TakeoverPaths, { log }: EtcdMember): Promise<string> {
  const { segment, offset } = log.end;
  const file = await disk.open(`${wal}/${segment}`);
  try {
    return `${await lastSegmentIn(disk, wal)} ${hexText(await file.read(offset, LENGTH_BYTES))}`;
  } finally {
    await file.close();
  }
}

function logCompletion({ logger, dataDirectory }: TakeoverOptions, kept: KeptFiles): void {
  const { dataDirectory: data, walDirectory: wal } = kept;
  logger.info(
    { "data-dir": dataDirectory, "etcd-data-dir": data, ...(wal === undefined ? {} : { "etcd-wal-dir": wal }) },
    "took over the data of etcd, whose files are kept where etcd-data-dir says; holdfast does not need them, and a rollback does not use them",
  );
}
