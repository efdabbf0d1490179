/**
 * The read-only half of a takeover: reads and checks all of etcd's files. A dry run is this alone.
 */
import type { Disk, DiskFile } from "../../base/disk.ts";
import { EtcdError } from "../../base/errors.ts";
import { type BoltBuckets, type BoltSource, sourceOf } from "../../etcd-compat/bolt/index.ts";
import { type DatabaseContents, type ReadingOptions, readContents } from "../../server/snapshots/database-contents.ts";
import { readClusterMetadata } from "../../server/snapshots/etcd-metadata.ts";
import { shortageIn } from "../../server/storage-failure.ts";
import { type EtcdMember, readEtcdMember } from "./etcd-member.ts";
import { hasOwnLogDirectory, type TakeoverPaths } from "./paths.ts";
import type { OnProgress } from "./progress.ts";
import { TakeoverRefusedError } from "./rejection.ts";

export interface SurveyOptions extends ReadingOptions {
  readonly disk: Disk;
  readonly openDatabase: (source: BoltSource) => Promise<BoltBuckets>;
  readonly onProgress?: OnProgress;
  /** Called before the long part, the check of the database. */
  readonly onMember?: (member: EtcdMember) => void;
}

/** The disk space that a takeover needs in one directory, beside etcd's files. */
export interface SpaceNeed {
  readonly directory: string;
  readonly neededBytes: number;
  /** Undefined if the disk does not report it. */
  readonly freeBytes: number | undefined;
}

export interface Survey {
  readonly member: EtcdMember;
  readonly contents: DatabaseContents;
  readonly space: readonly SpaceNeed[];
}

/** The store takes about as much as its rows, and more for a moment while LevelDB merges tables. */
const STORE_FACTOR = 1.5;
/** The key of a row, and what LevelDB adds to it. */
const ROW_OVERHEAD_BYTES = 32;
/** The first file of our log, and the next one, which a member prepares. */
const LOG_BYTES = 2 * 64_000_000;
const MAKE_SPACE = "Free some disk space, or copy the data directory to a larger disk and start there";

/**
 * etcd's database stays open while `use` runs. @throws TakeoverRefusedError; the signal's reason;
 * the disk's error
 */
export async function withSurvey<T>(paths: TakeoverPaths, options: SurveyOptions, use: (survey: Survey) => Promise<T>): Promise<T> {
  const { disk, onProgress } = options;
  const files: DiskFile[] = [];
  let memberCount: number | undefined;
  const open = async (path: string): Promise<BoltBuckets> => {
    const file = await disk.open(path);
    files.push(file);
    const database = await options.openDatabase(sourceOf(file, await file.sizeBytes()));
    memberCount = (await readClusterMetadata(database)).metadata.members.length;
    return database;
  };
  try {
    const member = await readEtcdMember(paths, { ...options, open });
    options.onMember?.(member);
    const onBytes = (bytes: number): void => onProgress?.("checking etcd's database", bytes / member.database.sizeBytes);
    const contents = await readContents(member.database, { ...options, onBytes });
    return await use({ member, contents, space: await spaceFor(disk, paths, member, contents) });
  } catch (error) {
    const rejection = rejectionOf(error);
    if (rejection instanceof TakeoverRefusedError) rejection.memberCount = memberCount;
    throw rejection;
  } finally {
    for (const file of files) await file.close();
  }
}

/** @throws TakeoverRefusedError if a disk has less space than the takeover needs */
async function spaceFor(
  disk: Disk,
  paths: TakeoverPaths,
  { entries }: EtcdMember,
  { rows, rowBytes }: DatabaseContents,
): Promise<SpaceNeed[]> {
  const storeBytes = Math.ceil((rowBytes + rows * ROW_OVERHEAD_BYTES) * STORE_FACTOR);
  const logBytes = entries.reduce((sum, { data }) => sum + data.length, LOG_BYTES);
  // The two directories may share a file system, so the first must have space for both.
  const needs = new Map([[paths.member, storeBytes + logBytes]]);
  if (hasOwnLogDirectory(paths)) needs.set(paths.wal, logBytes);
  const space: SpaceNeed[] = [];
  for (const [directory, neededBytes] of needs) {
    const freeBytes = await disk.freeBytes?.(directory);
    if (freeBytes !== undefined && freeBytes < neededBytes) {
      throw new TakeoverRefusedError(
        `the takeover needs about ${megabytes(neededBytes)} in ${directory}, and ${megabytes(freeBytes)} are free. ${MAKE_SPACE}`,
      );
    }
    space.push({ directory, neededBytes, freeBytes });
  }
  return space;
}

export function megabytes(bytes: number): string {
  return `${Math.ceil(bytes / 1_000_000)} MB`;
}

function rejectionOf(error: unknown): unknown {
  if (shortageIn(error) === "space") return new TakeoverRefusedError(`the disk is full. ${MAKE_SPACE}`, { cause: error });
  if (!EtcdError.is(error) || error instanceof TakeoverRefusedError) return error;
  if (error.reason === "etcd-file-damaged") return new TakeoverRefusedError(error.message, { cause: error, remedy: "log-unusable" });
  if (!DATABASE_DAMAGE.has(error.reason)) return error;
  return new TakeoverRefusedError(`its database is damaged: ${error.message}`, { cause: error, remedy: "database-unusable" });
}

const DATABASE_DAMAGE: ReadonlySet<string> = new Set([
  "bolt-corrupt",
  "backup-refused",
  "row-corrupt",
  "invalid-wire-format",
  "invalid-utf8",
  "corrupt-auth-row",
]);
