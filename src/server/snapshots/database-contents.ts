/**
 * Reads and validates a whole etcd database without writing anything, and keeps its small buckets
 * in memory.
 */
import { AlarmMember } from "../../api/index.ts";
import type { AuthImage } from "../../auth/index.ts";
import { equalBytes, utf8Text } from "../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Revision } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { LeaseRow } from "../../lease/index.ts";
import { EtcdRows, NO_BUMP, parseRevisionKey } from "../../mvcc/index.ts";
import type { BoltBuckets, BoltLeaf } from "../../storage/etcd-compat/bolt/reader.ts";
import type { StoredDeadline } from "../state/deadline-rows.ts";
import { BUCKETS, type BucketName, decodeDeadline, decodeLease, META_KEYS, type Pair, readAuthBuckets } from "./etcd-records.ts";

/** The limit for every bucket except keys, leases and deadlines. Real clusters need a few kilobytes. */
export const SMALL_BUCKET_BYTES_MAX = 64 * 1024 * 1024;

/** The backup file is damaged or cannot be verified. */
export class BackupRefusedError extends EtcdError {
  constructor(message: string) {
    super("backup-refused", GrpcCode.DataLoss, message);
    this.name = "BackupRefusedError";
  }
}

/** Everything in a database except its revision records and its cluster metadata. */
export interface SmallBuckets {
  readonly leases: readonly LeaseRow[];
  readonly deadlines: readonly StoredDeadline[];
  readonly alarms: readonly AlarmMember[];
  readonly auth: AuthImage;
  /** -1 for never. */
  readonly compactAsked: Revision;
  readonly compactFinished: Revision;
}

/** The totals of the revision records, which a store built from them must match. */
export interface RowTotals {
  readonly revision: Revision;
  /** The revision that the last restore with `--bump-revision` skipped to, or `NO_BUMP`. */
  readonly bump: Revision;
  /** The number of revision records. `rowBytes` is their total size. */
  readonly rows: number;
  readonly rowBytes: number;
}

export interface DatabaseContents extends SmallBuckets, RowTotals {}

export interface ReadingOptions {
  readonly logger: Logger;
  readonly defer: (fn: () => void) => void;
  readonly signal?: AbortSignal | undefined;
  /** How many bytes of keys and values have been read. */
  readonly onBytes?: (bytes: number) => void;
}

/** Work on this much takes about a millisecond. */
const SLICE_ROWS = 512;
const SLICE_BYTES = 256 * 1024;

/**
 * The pairs of a bucket in slices, with a pause for the event loop after each. @throws as `leaves`;
 * the signal's reason
 */
export async function* slicesOf(
  file: BoltBuckets,
  name: BucketName,
  { defer, signal }: Pick<ReadingOptions, "defer" | "signal">,
): AsyncGenerator<BoltLeaf, void, undefined> {
  let slice = { keys: [] as Uint8Array[], values: [] as Uint8Array[], bytes: 0 };
  for await (const { keys, values } of file.leaves(name)) {
    for (const key of keys) slice.keys.push(key);
    for (const value of values) {
      slice.values.push(value);
      slice.bytes += value.length;
    }
    if (slice.keys.length < SLICE_ROWS && slice.bytes < SLICE_BYTES) continue;
    yield slice;
    slice = { keys: [], values: [], bytes: 0 };
    await new Promise<void>(defer);
    signal?.throwIfAborted();
  }
  yield slice;
}

/**
 * @throws BackupRefusedError, BoltCorruptError or similar for an invalid or damaged file; the
 * signal's reason
 */
export async function readContents(file: BoltBuckets, options: ReadingOptions): Promise<DatabaseContents> {
  const small = await readSmallBuckets(file, options);
  const counter = new RowCounter(small.compactAsked);
  const etcdRows = new EtcdRows();
  for await (const { keys, values } of slicesOf(file, "key", options)) {
    for (let i = 0; i < keys.length; i += 1) {
      const key = keys[i] as Uint8Array;
      const value = values[i] as Uint8Array;
      if (counter.takeBump(key, value)) continue;
      etcdRows.checkEtcd(key, value);
      counter.add(etcdRows.main, value.length);
    }
    options.onBytes?.(counter.rowBytes);
  }
  return { ...small, ...counter };
}

/** Adds up the revision records of a database, which it must get in order. */
export class RowCounter implements RowTotals {
  revision: Revision;
  bump = NO_BUMP;
  rows = 0;
  rowBytes = 0;
  readonly #compacted: Revision;

  constructor(compacted: Revision) {
    this.#compacted = compacted;
    this.revision = Math.max(1, compacted);
  }

  /** True if the record marks a bumped revision instead of a change. @throws BackupRefusedError */
  takeBump(key: Uint8Array, value: Uint8Array): boolean {
    if (!isBumpRecord(value)) return false;
    const main = parseRevisionKey(key)?.main;
    if (main === undefined || main > this.#compacted) throw new BackupRefusedError(`the record of revision ${main} has no key`);
    this.bump = main;
    return true;
  }

  add(main: Revision, bytes: number): void {
    this.revision = Math.max(this.revision, main);
    this.rows += 1;
    this.rowBytes += bytes;
  }
}

/**
 * A key may name a lease that is not among `leases`. The lessor treats it as etcd does.
 * @throws as `readContents`
 */
export async function readSmallBuckets(file: BoltBuckets, options: ReadingOptions): Promise<SmallBuckets> {
  const { logger } = options;
  if (!file.bucketNames.includes("key") || !file.bucketNames.includes("meta"))
    throw new BackupRefusedError("the file is a database, but not etcd's");
  const unknown = file.bucketNames.filter((name) => !(BUCKETS as readonly string[]).includes(name));
  if (unknown.length > 0) logger.warn({ buckets: unknown }, "buckets that are not known are left out");
  const meta = await file.pairs("meta", SMALL_BUCKET_BYTES_MAX);
  const asked = compactionOf(meta, META_KEYS.scheduledCompaction);
  const finished = compactionOf(meta, META_KEYS.finishedCompaction);
  if (finished > asked) throw new BackupRefusedError(`compaction ${finished} is finished, but only ${asked} was asked for`);

  const auth = await authOf(file);
  const alarms = (await file.pairs("alarm", SMALL_BUCKET_BYTES_MAX)).map(([key]) => AlarmMember.decode(key.slice()));
  const leases: LeaseRow[] = [];
  for await (const { keys, values } of slicesOf(file, "lease", options)) {
    for (let i = 0; i < keys.length; i += 1) leases.push(decodeLease(keys[i] as Uint8Array, values[i] as Uint8Array));
  }
  const deadlines: StoredDeadline[] = [];
  for await (const { keys, values } of slicesOf(file, "holdfastDeadlines", options)) {
    for (let i = 0; i < keys.length; i += 1) deadlines.push(decodeDeadline(keys[i] as Uint8Array, values[i] as Uint8Array));
  }
  return { leases, deadlines, alarms, auth, compactAsked: asked, compactFinished: finished };
}

/** etcd's restore writes a record without any content at the bumped revision. */
export function isBumpRecord(value: Uint8Array): boolean {
  return value.byteLength === 0;
}

async function authOf(file: BoltBuckets): Promise<AuthImage> {
  const pairs = (name: BucketName): Promise<readonly Pair[]> => file.pairs(name, SMALL_BUCKET_BYTES_MAX);
  return readAuthBuckets(await pairs("auth"), await pairs("authUsers"), await pairs("authRoles"));
}

/**
 * The revision of a compaction mark, or -1 if it is absent. @throws BackupRefusedError if it is
 * malformed
 */
export function compactionOf(meta: readonly (readonly [Uint8Array, Uint8Array])[], key: Uint8Array): Revision {
  const mark = meta.find(([one]) => equalBytes(one, key))?.[1];
  if (mark === undefined) return -1;
  const revision = parseRevisionKey(mark);
  if (revision === undefined) throw new BackupRefusedError(`${utf8Text(key)} is malformed`);
  return revision.main;
}
