/** What is in a database of etcd: all of it is read and decoded, and what is small is kept. Nothing is written. */
import { AlarmMember } from "../../api/index.ts";
import type { AuthImage } from "../../auth/index.ts";
import { equalBytes, utf8Text } from "../../base/bytes.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { hexId, type LeaseId, NO_LEASE, type Revision } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { BoltFile } from "../../bolt/reader.ts";
import { LEASE_TTL_SECONDS_MAX, type LeaseRow } from "../../lease/index.ts";
import { EtcdRows, NO_BUMP, parseRevisionKey } from "../../mvcc/index.ts";
import { BUCKETS, type BucketName, decodeLease, META_KEYS, type Pair, readAuthBuckets } from "./etcd-records.ts";

/** Of all buckets but those of keys and leases. Members, alarms, users and roles of a real cluster take a few kilobytes. */
export const SMALL_BUCKET_BYTES_MAX = 64 * 1024 * 1024;

/** The file is not what was saved, or it cannot be known. */
export class BackupRefusedError extends EtcdError {
  constructor(message: string) {
    super("backup-refused", GrpcCode.DataLoss, message);
    this.name = "BackupRefusedError";
  }
}

/** As far as it fits into memory, and what must be found again in a store that is made of it. */
export interface DatabaseContents {
  readonly leases: readonly LeaseRow[];
  readonly alarms: readonly AlarmMember[];
  readonly auth: AuthImage;
  readonly revision: Revision;
  /** -1 for never. */
  readonly compactAsked: Revision;
  readonly compactFinished: Revision;
  /** The revision that the last restore with `--bump-revision` skipped to, or `NO_BUMP`. */
  readonly bump: Revision;
  /** Changes of keys, and the bytes of their records. */
  readonly rows: number;
  readonly rowBytes: number;
  /** Living keys. */
  readonly keyCount: number;
}

export interface ReadingOptions {
  readonly logger: Logger;
  readonly defer: (fn: () => void) => void;
  readonly signal?: AbortSignal | undefined;
}

/** @throws BackupRefusedError, BoltCorruptError and its like for a file that is none, or damaged; the signal's reason */
export async function readContents(file: BoltFile, { logger, defer, signal }: ReadingOptions): Promise<DatabaseContents> {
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
  const leases = new Map<LeaseId, LeaseRow>();
  for await (const { keys, values } of file.leaves("lease")) {
    for (let i = 0; i < keys.length; i += 1) {
      const row = decodeLease(keys[i] as Uint8Array, values[i] as Uint8Array);
      leases.set(row.id, row);
    }
    await new Promise<void>(defer);
  }

  const etcdRows = new EtcdRows();
  /** Living keys and what they hang on. */
  const alive = new Map<string, LeaseId>();
  let newest = 1;
  let bump = NO_BUMP;
  let rows = 0;
  let rowBytes = 0;
  for await (const { keys, values } of file.leaves("key")) {
    signal?.throwIfAborted();
    for (let i = 0; i < keys.length; i += 1) {
      const value = values[i] as Uint8Array;
      if (isBumpRecord(value)) {
        const main = parseRevisionKey(keys[i] as Uint8Array)?.main;
        if (main === undefined || main > asked) throw new BackupRefusedError(`the record of revision ${main} has no key`);
        bump = main;
        continue;
      }
      const [, row] = etcdRows.fromEtcd(keys[i] as Uint8Array, value);
      const key = etcdRows.keyString(row);
      if (etcdRows.tombstone) alive.delete(key);
      else alive.set(key, etcdRows.lease);
      newest = etcdRows.main;
      rows += 1;
      rowBytes += row.length;
    }
    await new Promise<void>(defer);
  }
  for (const lease of alive.values()) {
    if (lease === NO_LEASE || leases.has(lease)) continue;
    // In etcd such a key simply stays. Here a key's lease must exist, so it gets one that never ends.
    logger.warn({ "lease-id": hexId(lease) }, "keys are attached to a lease that does not exist; it is created with the longest TTL");
    leases.set(lease, { id: lease, ttlSeconds: LEASE_TTL_SECONDS_MAX, remainingTtlSeconds: 0 });
  }
  return {
    leases: [...leases.values()],
    alarms,
    auth,
    revision: Math.max(newest, asked),
    compactAsked: asked,
    compactFinished: finished,
    bump,
    rows,
    rowBytes,
    keyCount: alive.size,
  };
}

/** etcd's restore writes a record without any content at the bumped revision. */
export function isBumpRecord(value: Uint8Array): boolean {
  return value.byteLength === 0;
}

async function authOf(file: BoltFile): Promise<AuthImage> {
  const pairs = (name: BucketName): Promise<readonly Pair[]> => file.pairs(name, SMALL_BUCKET_BYTES_MAX);
  return readAuthBuckets(await pairs("auth"), await pairs("authUsers"), await pairs("authRoles"));
}

/** Revision of the last compaction that was asked for; -1 for none. @throws BackupRefusedError for a mark that is none */
export function compactionOf(meta: readonly (readonly [Uint8Array, Uint8Array])[], key: Uint8Array): Revision {
  const mark = meta.find(([one]) => equalBytes(one, key))?.[1];
  if (mark === undefined) return -1;
  const revision = parseRevisionKey(mark);
  if (revision === undefined) throw new BackupRefusedError(`${utf8Text(key)} is malformed`);
  return revision.main;
}
