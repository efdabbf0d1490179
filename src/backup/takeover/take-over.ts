/**
 * Converts the data directory of a stopped etcd member in place. It keeps keys with their history,
 * leases, users, roles, alarms, the member and cluster IDs, the term and vote, and unapplied log
 * entries. etcd's files are only read until everything is written (exchange.ts).
 */
import type { Backend } from "../../backend/index.ts";
import { equalBytes, hexText } from "../../base/bytes/bytes.ts";
import type { Disk } from "../../base/disk.ts";
import { makeDurableDirectories } from "../../base/durable-directory.ts";
import { hexId } from "../../base/ids.ts";
import { BoltFile, type BoltSource } from "../../etcd-compat/bolt/index.ts";
import { findEtcdFiles, lastSegmentIn } from "../../etcd-compat/files/index.ts";
import type { ServerConfig, ServerPorts } from "../../server/config.ts";
import { readBack } from "../../server/snapshots/check-new-store.ts";
import type { DatabaseContents } from "../../server/snapshots/database-contents.ts";
import { type NewStoreOptions, writeStore } from "../../server/snapshots/new-store.ts";
import { Wal } from "../../wal/index.ts";
import { type EtcdMember, refuseIncomplete } from "./etcd-member.ts";
import { complete, decide, finish, isDecided, type KeptFiles, logOf, removeAttempt, storeOf } from "./exchange.ts";
import { type Places, placesOf } from "./places.ts";
import { type OnProgress, type ProgressOptions, reportProgress } from "./progress.ts";
import { TakeoverRefusedError } from "./refused.ts";
import { withSurvey } from "./survey.ts";

export interface TakeoverOptions extends Pick<ServerConfig, "dataDirectory" | "walDirectory" | "limits">, ProgressOptions {
  readonly disk: Disk;
  readonly defer: (fn: () => void) => void;
  readonly signal: AbortSignal;
  readonly openBackend: (directory: string) => Promise<Backend>;
  readonly lockDirectories: ServerPorts["lockDirectories"];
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
  const places = placesOf(dataDirectory, walDirectory);
  if (await isDecided(disk, places)) {
    logger.info({ "data-dir": dataDirectory }, "finishing to take over the data of etcd");
    const lock = await options.lockDirectories({ data: dataDirectory, log: walDirectory });
    try {
      // Another process may have finished it during the wait for the lock.
      if (await isDecided(disk, places)) tell(options, await finish(disk, places));
    } finally {
      await lock.close();
    }
    return;
  }
  const found = await findEtcdFiles(disk, places);
  if (!found.database && !found.log) return;
  await refuseIncomplete(disk, places, found);
  const etcdLock = await options.lockLogFile(`${places.wal}/${await lastSegmentIn(disk, places.wal)}`);
  if (etcdLock === undefined) throw new TakeoverRefusedError("an etcd runs on it. Stop that, and start again");
  try {
    await exchange(options, places);
  } finally {
    await etcdLock.close();
  }
}

async function exchange(options: TakeoverOptions, places: Places): Promise<void> {
  const { disk, logger, dataDirectory, walDirectory, signal } = options;
  const head = await headOf(disk, places);
  const onProgress = reportProgress(options);
  const onMember = ({ log, seat, entries, version, database }: EtcdMember): void => {
    const facts = {
      "cluster-id": hexId(log.clusterId),
      "local-member-id": hexId(log.memberId),
      "cluster-version": version,
      voters: seat.confState.voters.map(hexId),
      "database-bytes": database.sizeBytes,
      "applied-index": seat.position.index,
      "entries-behind-it": entries.length,
    };
    logger.info({ "data-dir": dataDirectory, ...facts }, "taking over the data of etcd");
  };
  const surveying = { ...options, onProgress, onMember, openDatabase: (source: BoltSource) => BoltFile.open(source) };
  // After the decision an error is no refusal any more: the next start finishes the takeover.
  const failure = await withSurvey(places, surveying, async ({ member, contents }): Promise<{ error: unknown } | undefined> => {
    try {
      const tail = await tailOf(disk, places, member);
      await prepare({ ...options, onProgress }, places, member, contents);
      signal.throwIfAborted();
      // Not every file system has locks that others see.
      if (!equalBytes(head, await headOf(disk, places)) || (await tailOf(disk, places, member)) !== tail) {
        throw new TakeoverRefusedError("it changed while it was read, so an etcd runs on it. Stop that, and start again");
      }
      const lock = await options.lockDirectories({ data: dataDirectory, log: walDirectory });
      try {
        await decide(disk, places);
        tell(options, await finish(disk, places));
      } finally {
        await lock.close();
      }
      return undefined;
    } catch (error) {
      if (await isDecided(disk, places)) return { error };
      await removeAttempt(disk, places);
      throw error;
    }
  });
  if (failure !== undefined) throw failure.error;
}

async function headOf(disk: Disk, { snap }: Places): Promise<Uint8Array> {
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
  places: Places,
  member: EtcdMember,
  contents: DatabaseContents,
): Promise<void> {
  const { disk, signal, onProgress } = options;
  const { seat, database } = member;
  await removeAttempt(disk, places);
  await makeDurableDirectories(disk, [places.workPart, places.logWorkPart]);
  const store = (step: Parameters<OnProgress>[0]): NewStoreOptions => ({
    ...options,
    directory: storeOf(places),
    onRows: (rows) => onProgress(step, rows / contents.rows),
  });
  await writeStore(database, contents, seat, store("writing the store"));
  await readBack(contents, seat, { ...store("verifying the store"), skipIndex: true });
  signal.throwIfAborted();
  await syncFiles(disk, storeOf(places));
  await writeLog(options, places, member);
  await complete(disk, places);
}

async function writeLog(
  { disk, clock, logger, limits }: TakeoverOptions,
  places: Places,
  { log, seat, hardState, entries }: EtcdMember,
): Promise<void> {
  const { memberId, clusterId } = log;
  const segment = limits?.walSegmentBytes === undefined ? {} : { segmentBytes: limits.walSegmentBytes };
  const wal = await Wal.create({ disk, clock, logger, directory: logOf(places), metadata: { memberId, clusterId }, ...segment });
  try {
    const { position, confState } = seat;
    // The store's data cannot be replayed from entries, so write a snapshot marker.
    const snapshot = position.index === 0 ? undefined : { ...position, confState };
    await new Promise<void>((resolve, reject) => {
      wal.append({ snapshot, entries, hardState, mustSync: true }, (error) => (error === undefined ? resolve() : reject(error)));
    });
  } finally {
    await wal.close();
  }
}

/**
 * The store's checkpoint covers its rows. This also covers its directory entries and later writes.
 */
async function syncFiles(disk: Disk, directory: string): Promise<void> {
  for (const name of (await disk.list(directory)) ?? []) {
    const file = await disk.open(`${directory}/${name}`);
    try {
      await file.sync();
    } finally {
      await file.close();
    }
  }
  await disk.syncDirectory(directory);
}

/** A fingerprint of the end of the WAL, which changes if etcd is still writing. */
async function tailOf(disk: Disk, { wal }: Places, { log }: EtcdMember): Promise<string> {
  const { segment, offset } = log.end;
  const file = await disk.open(`${wal}/${segment}`);
  try {
    return `${await lastSegmentIn(disk, wal)} ${hexText(await file.read(offset, LENGTH_BYTES))}`;
  } finally {
    await file.close();
  }
}

function tell({ logger, dataDirectory }: TakeoverOptions, kept: KeptFiles): void {
  const { dataDirectory: data, walDirectory: wal } = kept;
  logger.info(
    { "data-dir": dataDirectory, "etcd-data-dir": data, ...(wal === undefined ? {} : { "etcd-wal-dir": wal }) },
    "took over the data of etcd, whose files are kept where etcd-data-dir says; holdfast does not need them, and a rollback does not use them",
  );
}
