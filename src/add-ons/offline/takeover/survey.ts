/**
 * The read-only half of a takeover: reads and checks etcd's files. A dry run is this alone.
 */
import type { Disk, DiskFile } from "../../../base/disk.ts";
import { EtcdError } from "../../../base/errors.ts";
import { shortageIn } from "../../../server/failures/storage-failure.ts";
import { type DatabaseContents, type ReadingOptions, type RowTotals, readContents } from "../../../server/snapshots/database-contents.ts";
import { readClusterMetadata } from "../../../server/snapshots/etcd-metadata.ts";
import { type BoltBuckets, type BoltSource, sourceOf } from "../../../storage/etcd-compat/bolt/index.ts";
import { type EtcdMember, readEtcdMember } from "./etcd-member.ts";
import { hasOwnLogDirectory, type TakeoverPaths } from "./paths.ts";
import type { OnProgress } from "./progress.ts";
import { TakeoverRefusedError } from "./rejection.ts";

export interface SurveyOptions extends ReadingOptions {
  readonly disk: Disk;
  readonly openDatabase: (source: BoltSource) => Promise<BoltBuckets>;
  readonly onProgress?: OnProgress;
}

/** The disk space that a takeover needs in one directory, beside etcd's files. */
export interface SpaceNeed {
  readonly directory: string;
  readonly neededBytes: number;
  /** Undefined if the disk does not report it. */
  readonly freeBytes: number | undefined;
}

export interface Survey {
  readonly contents: DatabaseContents;
  readonly space: readonly SpaceNeed[];
}

/** For values that do not compress. The rest is for the saved key index. */
const STORE_FACTOR = 1.25;
/** A row's entries in its frame and in its segment's row table. */
const ROW_OVERHEAD_BYTES = 48;
/** The first file of our log, and the next one, which a member prepares. */
const LOG_BYTES = 2 * 64_000_000;
const MAKE_SPACE = "Free some disk space, or copy the data directory to a larger disk and start there";

/**
 * etcd's database stays open while `use` runs. @throws TakeoverRefusedError; the signal's reason;
 * the disk's error
 */
export async function withEtcdMember<T>(paths: TakeoverPaths, options: SurveyOptions, use: (member: EtcdMember) => Promise<T>): Promise<T> {
  const { disk } = options;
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
    return await use(await readEtcdMember(paths, { ...options, open }));
  } catch (error) {
    const rejection = rejectionOf(error);
    if (rejection instanceof TakeoverRefusedError) rejection.memberCount = memberCount;
    throw rejection;
  } finally {
    for (const file of files) await file.close();
  }
}

/**
 * Checks and measures every record of the database.
 * @throws TakeoverRefusedError if a disk has less space than the takeover needs; as `readContents`
 */
export async function survey(paths: TakeoverPaths, member: EtcdMember, options: SurveyOptions): Promise<Survey> {
  const onBytes = (bytes: number): void => options.onProgress?.("checking etcd's database", bytes / member.database.sizeBytes);
  const contents = await readContents(member.database, { ...options, onBytes });
  const space = await spaceFor(options.disk, paths, member, contents);
  const short = space.find(isShort);
  if (short !== undefined) {
    const { directory, neededBytes, freeBytes = 0 } = short;
    throw new TakeoverRefusedError(
      `the takeover needs about ${megabytes(neededBytes)} in ${directory}, and ${megabytes(freeBytes)} are free. ${MAKE_SPACE}`,
    );
  }
  return { contents, space };
}

/**
 * True if the disks have enough space whatever the database holds, so that no survey is needed. A
 * record takes more space in etcd's file than its value and `ROW_OVERHEAD_BYTES`.
 */
export async function hasAmpleSpace(disk: Disk, paths: TakeoverPaths, member: EtcdMember): Promise<boolean> {
  return !(await spaceFor(disk, paths, member, { rows: 0, rowBytes: member.database.sizeBytes })).some(isShort);
}

function isShort({ neededBytes, freeBytes }: SpaceNeed): boolean {
  return freeBytes !== undefined && freeBytes < neededBytes;
}

async function spaceFor(
  disk: Disk,
  paths: TakeoverPaths,
  { entries }: EtcdMember,
  { rows, rowBytes }: Pick<RowTotals, "rows" | "rowBytes">,
): Promise<SpaceNeed[]> {
  const storeBytes = Math.ceil((rowBytes + rows * ROW_OVERHEAD_BYTES) * STORE_FACTOR);
  const logBytes = entries.reduce((sum, { data }) => sum + data.length, LOG_BYTES);
  // The two directories may share a file system, so the first must have space for both.
  const needs = new Map([[paths.member, storeBytes + logBytes]]);
  if (hasOwnLogDirectory(paths)) needs.set(paths.wal, logBytes);
  const space: SpaceNeed[] = [];
  for (const [directory, neededBytes] of needs) space.push({ directory, neededBytes, freeBytes: await disk.freeBytes?.(directory) });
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
