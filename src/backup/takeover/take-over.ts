/**
 * A member of holdfast out of the data directory of a lone etcd that has stopped, in place and whole: keys with their history, leases, users, roles, alarms, the member's and
 * the cluster's ids, term and vote, and what stands in the log but not in the database yet. etcd's files are only read until everything is written (exchange.ts).
 */
import type { Backend } from "../../backend/index.ts";
import { equalBytes, hexText } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { Disk } from "../../base/disk.ts";
import { makeDurableDirectories } from "../../base/durable-directory.ts";
import { EtcdError } from "../../base/errors.ts";
import { hexId } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { findEtcdFiles, lastSegmentIn } from "../../etcd-files/index.ts";
import type { ServerConfig, ServerPorts } from "../../server/config.ts";
import { type DatabaseContents, readContents } from "../../server/snapshots/database-contents.ts";
import { type NewStoreOptions, readBack, writeStore } from "../../server/snapshots/new-store.ts";
import { shortageIn } from "../../server/storage-failure.ts";
import { Wal } from "../../wal/index.ts";
import { type EtcdMember, readEtcdMember, refuseIncomplete } from "./etcd-member.ts";
import { complete, decide, finish, isDecided, type KeptFiles, logOf, removeAttempt, storeOf } from "./exchange.ts";
import { type Places, placesOf } from "./places.ts";
import { TakeoverRefusedError } from "./refused.ts";

export interface TakeoverOptions extends Pick<ServerConfig, "dataDirectory" | "walDirectory" | "limits"> {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly defer: (fn: () => void) => void;
  readonly signal: AbortSignal;
  readonly openBackend: (directory: string) => Promise<Backend>;
  readonly lockDirectories: ServerPorts["lockDirectories"];
  /** The lock that etcd holds on the last file of its log while it runs: undefined when somebody else has it. Makes nothing. */
  readonly lockLogFile: (path: string) => Promise<{ close(): Promise<void> } | undefined>;
}

const PROGRESS_MS = 5000;
/** Of the log: its first file, and the next one, which a member prepares. */
const LOG_BYTES = 2 * 64_000_000;

/**
 * Nothing happens when the directories hold no data of etcd.
 * @throws TakeoverRefusedError when it is not to be taken over, nothing being changed then; the signal's reason; the disk's error
 */
export async function takeOver(options: TakeoverOptions): Promise<void> {
  const { disk, dataDirectory, walDirectory, logger } = options;
  const places = placesOf(dataDirectory, walDirectory);
  if (await isDecided(disk, places)) {
    logger.info({ "data-dir": dataDirectory }, "finishing to take over the data of etcd");
    const lock = await options.lockDirectories({ data: dataDirectory, log: walDirectory });
    try {
      // Somebody may have finished it while the lock was waited for.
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
  const file = await disk.open(`${places.snap}/db`);
  try {
    const head = await file.read(0, HEAD_BYTES);
    const member = await readEtcdMember(places, file, { disk, signal });
    const { log, seat, entries, version, databaseBytes } = member;
    const facts = {
      "cluster-id": hexId(log.clusterId),
      "local-member-id": hexId(log.memberId),
      "cluster-version": version,
      "database-bytes": databaseBytes,
      "applied-index": seat.position.index,
      "entries-behind-it": entries.length,
    };
    logger.info({ "data-dir": dataDirectory, ...facts }, "taking over the data of etcd");
    const contents = await readContents(member.database, options);
    await refuseFullDisk(disk, places, contents);
    const tail = await tailOf(disk, places, member);
    await prepare(options, places, member, contents);
    signal.throwIfAborted();
    // Not every file system has locks that others see.
    if (!equalBytes(head, await file.read(0, HEAD_BYTES)) || (await tailOf(disk, places, member)) !== tail) {
      throw new TakeoverRefusedError("it changed while it was read, so an etcd runs on it. Stop that, and start again");
    }
    const lock = await options.lockDirectories({ data: dataDirectory, log: walDirectory });
    try {
      await decide(disk, places);
      tell(options, await finish(disk, places));
    } finally {
      await lock.close();
    }
  } catch (error) {
    // The next start finishes it.
    if (await isDecided(disk, places)) throw error;
    await removeAttempt(disk, places);
    throw refusalOf(error);
  } finally {
    await file.close();
  }
}

/** In front of each record of etcd's log; 0 where it ends. */
const LENGTH_BYTES = 8;
/** Both heads of the database, whatever the size of its pages: each transaction changes one of them. */
const HEAD_BYTES = 2 * 65_536;

/** Everything of ours, and second names of etcd's files. Durable when it resolves. */
async function prepare(options: TakeoverOptions, places: Places, member: EtcdMember, contents: DatabaseContents): Promise<void> {
  const { disk, clock, logger, signal } = options;
  const { seat, database } = member;
  await removeAttempt(disk, places);
  await makeDurableDirectories(disk, [places.workPart, places.logWorkPart]);
  let toldMs = clock.monotonicMs();
  const store: NewStoreOptions = {
    ...options,
    directory: storeOf(places),
    onRows: (rows) => {
      if (clock.monotonicMs() - toldMs < PROGRESS_MS) return;
      toldMs = clock.monotonicMs();
      logger.info({ written: rows, of: contents.rows }, "taking over the data of etcd");
    },
  };
  await writeStore(database, contents, seat, store);
  await readBack(contents, seat, store);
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
    // What the store holds, no entry can give again.
    const snapshot = position.index === 0 ? undefined : { ...position, confState };
    await new Promise<void>((resolve, reject) => {
      wal.append({ snapshot, entries, hardState, mustSync: true }, (error) => (error === undefined ? resolve() : reject(error)));
    });
  } finally {
    await wal.close();
  }
}

/** A checkpoint of the store vouches for its rows; this also covers the names of its files and what was written since. */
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

/** What an etcd that goes on writing changes: the last file of its log, and what stands at its end. */
async function tailOf(disk: Disk, { wal }: Places, { log }: EtcdMember): Promise<string> {
  const { segment, offset } = log.end;
  const file = await disk.open(`${wal}/${segment}`);
  try {
    return `${await lastSegmentIn(disk, wal)} ${hexText(await file.read(offset, LENGTH_BYTES))}`;
  } finally {
    await file.close();
  }
}

/** The store takes about as much as its rows, and as much again for a moment when it is put in order. */
async function refuseFullDisk(disk: Disk, places: Places, { rowBytes }: DatabaseContents): Promise<void> {
  const needed = Math.ceil(rowBytes * 1.5) + LOG_BYTES;
  const free = await disk.freeBytes?.(places.member);
  if (free === undefined || free >= needed) return;
  throw new TakeoverRefusedError(
    `taking it over needs about ${megabytes(needed)} beside etcd's files, and ${megabytes(free)} are free. Make room, or copy the directory to a larger disk and ` +
      "start there",
  );
}

function megabytes(bytes: number): string {
  return `${Math.ceil(bytes / 1_000_000)} MB`;
}

function refusalOf(error: unknown): unknown {
  if (shortageIn(error) === "space") {
    return new TakeoverRefusedError(
      "there is not enough space beside etcd's files. Make room, or copy the directory to a larger disk and start there",
      {
        cause: error,
      },
    );
  }
  if (!EtcdError.is(error) || error instanceof TakeoverRefusedError || !DAMAGE.has(error.reason)) return error;
  return new TakeoverRefusedError(error.message, { cause: error, remedy: "replace" });
}

/** What reading files that are not as they were written ends with. */
const DAMAGE: ReadonlySet<string> = new Set([
  "etcd-file-damaged",
  "bolt-corrupt",
  "backup-refused",
  "row-corrupt",
  "invalid-wire-format",
  "invalid-utf8",
  "corrupt-auth-row",
]);

function tell({ logger, dataDirectory }: TakeoverOptions, kept: KeptFiles): void {
  const { dataDirectory: data, walDirectory: wal } = kept;
  logger.info(
    { "data-dir": dataDirectory, "etcd-data-dir": data, ...(wal === undefined ? {} : { "etcd-wal-dir": wal }) },
    "took over the data of etcd, whose files are kept where etcd-data-dir says; remove them when nobody wants to go back to them",
  );
}
