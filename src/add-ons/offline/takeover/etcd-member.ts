/**
 * Reads and validates the files of an etcd member, with the cheapest checks first. Nothing is
 * changed.
 */
import { compareMinor, STORAGE_VERSION } from "../../../api/versions.ts";
import type { Disk } from "../../../base/disk.ts";
import { EtcdError } from "../../../base/errors.ts";
import type { MemberId } from "../../../base/ids.ts";
import type { Entry, HardState } from "../../../raft/index.ts";
import { decodeRaftRequest } from "../../../server/consensus/raft-request.ts";
import { readClusterMetadata } from "../../../server/snapshots/etcd-metadata.ts";
import type { ClusterMetadata } from "../../../server/snapshots/new-store.ts";
import type { BoltBuckets } from "../../../storage/etcd-compat/bolt/reader.ts";
import {
  type EtcdEntry,
  type EtcdLog,
  isV2Write,
  readEtcdLog,
  readSnapshotFile,
  segmentsIn,
} from "../../../storage/etcd-compat/files/index.ts";
import { EntryUntranslatableError, fromEtcd } from "../../../storage/etcd-compat/raft/index.ts";
import { configured, memberChangeOf } from "./configuration.ts";
import { configuredDespite, describeGap } from "./log-behind.ts";
import type { TakeoverPaths } from "./paths.ts";
import type { OnProgress } from "./progress.ts";
import { TakeoverRefusedError } from "./rejection.ts";

export interface EtcdMember {
  readonly log: EtcdLog;
  readonly database: BoltBuckets;
  /** The cluster metadata for the new store. */
  readonly metadata: ClusterMetadata;
  readonly hardState: HardState;
  /** The entries that the database has not applied yet. */
  readonly entries: readonly Entry[];
  /** The cluster version, such as `3.5.0`. Empty if it is not decided yet. */
  readonly version: string;
  /** The database has applied entries that the log lacks (log-behind.ts). */
  readonly isLogBehind: boolean;
}

export interface ReadOptions {
  readonly disk: Disk;
  /** The caller closes what it opens. */
  readonly open: (path: string) => Promise<BoltBuckets>;
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: OnProgress | undefined;
}

const V2_KEYS =
  "it holds keys of the v2 API, which holdfast and etcd 3.6 do not serve. Start etcd 3.5 with --enable-v2 --snapshot-count 1, " +
  "delete them with `ETCDCTL_API=2 etcdctl rm --recursive KEY`, write two keys with the v3 API, stop etcd, and start again";

/** @throws TakeoverRefusedError; errors of damage; the disk's error; the signal's reason */
export async function readEtcdMember(paths: TakeoverPaths, options: ReadOptions): Promise<EtcdMember> {
  const { disk, signal, onProgress } = options;
  const database = await openNewestDatabase(paths, options);
  const { stored, storageVersion, version } = await checkedMetadata(database);
  const { index } = stored.position;
  const snapshot = await readSnapshotFile(disk, paths.snap, index);
  const since = snapshot?.index ?? 0;
  const log = await readEtcdLog({
    disk,
    directory: paths.wal,
    after: index,
    since,
    signal,
    onProgress: (share) => onProgress?.("reading etcd's log", share),
  });
  const gap = describeGap(stored.position, log);
  // Entries after a gap are of an old leader, which the applied entries have overruled.
  const unapplied = gap === undefined ? log.entries : [];
  const hasV2Write = unapplied.some(({ type, data }) => type === "normal" && isV2Write(data));
  if (snapshot?.hasV2Keys === true || log.lastV2Write > since || hasV2Write) throw new TakeoverRefusedError(V2_KEYS);
  const entries = unapplied.map(translated);
  const sources = { stored, storageVersion, snapshot, log };
  const metadata = gap === undefined ? configured(sources) : configuredDespite(gap, sources);
  const etcdRules = hasOthers(metadata, entries, log);
  const { hardState } = log;
  return {
    log,
    database,
    metadata: { ...metadata, etcdRules },
    entries,
    // The commit index gets no fsync of its own, but applied entries were committed.
    hardState: { ...hardState, term: Math.max(hardState.term, metadata.position.term), commit: Math.max(hardState.commit, index) },
    version,
    isLogBehind: gap !== undefined,
  };
}

async function checkedMetadata(
  database: BoltBuckets,
): Promise<{ readonly stored: ClusterMetadata; readonly storageVersion: string | undefined; readonly version: string }> {
  const { metadata, storageVersion } = await readClusterMetadata(database);
  const { position, clusterVersion: version = "" } = metadata;
  for (const one of [storageVersion, version]) {
    if (one !== undefined && one !== "" && compareMinor(one, STORAGE_VERSION) > 0) {
      throw new TakeoverRefusedError(
        `it is of version ${one}, later than ${STORAGE_VERSION}, which this holdfast knows. Use a later holdfast, or downgrade the cluster to ${STORAGE_VERSION} ` +
          "first (etcdctl downgrade)",
      );
    }
  }
  if (position.index > 0 && position.term === 0) {
    throw new TakeoverRefusedError(
      "an etcd older than 3.5 has written it. Upgrade all members to etcd 3.5 first, and let this one run until it serves",
    );
  }
  return { stored: metadata, storageVersion, version };
}

/**
 * etcd stores a snapshot from the leader as a second database, commits to it in its log, and then
 * renames it. If etcd stopped in between, the log decides which database counts.
 */
async function openNewestDatabase({ snap, wal }: TakeoverPaths, { disk, signal, open }: ReadOptions): Promise<BoltBuckets> {
  const database = await open(`${snap}/db`);
  const applied = (await readClusterMetadata(database)).metadata.position.index;
  for (const name of ((await disk.list(snap)) ?? []).toSorted().reverse()) {
    const index = Number.parseInt(/^([0-9a-f]{16})\.snap\.db$/.exec(name)?.[1] ?? "0", 16);
    if (index <= applied) continue;
    const { snapshots, hardState } = await readEtcdLog({ disk, directory: wal, after: index, signal });
    if (hardState.commit >= index && snapshots.some((one) => one.index === index)) return open(`${snap}/${name}`);
  }
  return database;
}

/** @throws TakeoverRefusedError */
function translated(entry: EtcdEntry): Entry {
  try {
    const ours = fromEtcd(entry);
    // An unknown request would stop the member at apply time.
    if (ours.type === "normal" && ours.data.length > 0) decodeRaftRequest(ours.data);
    return ours;
  } catch (error) {
    if (error instanceof EntryUntranslatableError) throw new TakeoverRefusedError(error.message, { cause: error });
    if (!EtcdError.is(error)) throw error;
    throw new TakeoverRefusedError(`entry ${entry.index} of its log holds a request that is not known here (${error.message})`, {
      cause: error,
    });
  }
}

/**
 * True if the member has peers, or has had any in the rest of the log: they may still run etcd.
 * A member that has just joined may not have reached the entry that adds it.
 * @throws TakeoverRefusedError if it was removed
 */
function hasOthers(metadata: ClusterMetadata, entries: readonly Entry[], { memberId, hardState }: EtcdLog): boolean {
  const ids = new Set<MemberId>([memberId, ...metadata.members.map(({ id }) => id)]);
  let isRemoved = metadata.removed?.includes(memberId) === true;
  for (const entry of entries) {
    const change = memberChangeOf(entry);
    if (change === undefined) continue;
    ids.add(change.member.id);
    isRemoved ||= change.action === "remove" && change.member.id === memberId && entry.index <= hardState.commit;
  }
  if (isRemoved) throw new TakeoverRefusedError("this member was removed from its cluster", { remedy: "removed" });
  return ids.size > 1;
}

/** Requires both a database and a WAL. @throws TakeoverRefusedError if one is missing */
export async function rejectIncomplete(disk: Disk, paths: TakeoverPaths, has: { database: boolean; log: boolean }): Promise<void> {
  if (has.database && has.log) return;
  if (has.database && (await segmentsIn(disk, paths.wal)).length > 0) {
    throw new TakeoverRefusedError(`the log in ${paths.wal} is not etcd's, or its beginning is damaged`, { remedy: "log-unusable" });
  }
  if (has.database) {
    throw new TakeoverRefusedError(
      `there is no log in ${paths.wal}. If etcd ran with --wal-dir, pass the same --wal-dir. Otherwise the log is lost`,
      { remedy: "log-unusable" },
    );
  }
  throw new TakeoverRefusedError(
    `there is a log in ${paths.wal}, but no database ${paths.snap}/db. If this is a new member, pass an empty --wal-dir. ` +
      "If not, check --data-dir. Otherwise the database is lost",
    { remedy: "database-unusable" },
  );
}
