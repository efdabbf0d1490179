/** A member of etcd as its files have it: read and judged, in the order in which a refusal costs least. Nothing is changed. */
import { compareMinor, STORAGE_VERSION } from "../../api/versions.ts";
import type { Disk, DiskFile } from "../../base/disk.ts";
import { EtcdError } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import { BoltFile } from "../../bolt/reader.ts";
import { type EtcdEntry, type EtcdLog, readEtcdLog, readSnapshotFile, segmentsIn } from "../../etcd-files/index.ts";
import { EntryUntranslatableError, fromEtcd } from "../../etcd-raft/index.ts";
import type { Entry, HardState } from "../../raft/index.ts";
import { decodeRaftRequest } from "../../server/consensus/raft-request.ts";
import { readSeat } from "../../server/snapshots/etcd-seat.ts";
import type { StoreSeat } from "../../server/snapshots/new-store.ts";
import { configured, memberChangeOf } from "./configuration.ts";
import type { Places } from "./places.ts";
import { TakeoverRefusedError } from "./refused.ts";

export interface EtcdMember {
  readonly log: EtcdLog;
  readonly database: BoltFile;
  /** What the store is to say of the member and of the cluster. */
  readonly seat: StoreSeat;
  readonly hardState: HardState;
  /** What the database does not have yet. */
  readonly entries: readonly Entry[];
  /** Of the cluster, `3.5.0`; empty when it was not decided yet. */
  readonly version: string;
  readonly databaseBytes: number;
}

export interface ReadOptions {
  readonly disk: Disk;
  readonly signal?: AbortSignal | undefined;
}

/** `file` is its open database. @throws TakeoverRefusedError; errors of damage; the disk's error; the signal's reason */
export async function readEtcdMember(places: Places, file: DiskFile, { disk, signal }: ReadOptions): Promise<EtcdMember> {
  const databaseBytes = await file.sizeBytes();
  const database = await BoltFile.open({ sizeBytes: databaseBytes, read: (position, length) => file.read(position, length) });
  const { stored, storageVersion, version } = await checkedSeat(database);
  const { index } = stored.position;
  await refuseReceivedSnapshot(disk, places, index);
  const snapshot = await readSnapshotFile(disk, places.snap, index);
  if (snapshot?.hasOldKeys === true)
    throw new TakeoverRefusedError("it holds keys of the API of etcd 2, which no later etcd serves either", { remedy: "replace" });
  const log = await readEtcdLog({ disk, directory: places.wal, after: index, since: snapshot?.index ?? 0, signal });
  if (index > log.lastIndex) {
    throw new TakeoverRefusedError(
      `its log ends at entry ${log.lastIndex}, but its database has applied entry ${index}: the log has lost entries`,
      {
        remedy: "replace",
      },
    );
  }
  if (index > 0 && log.termAfter !== undefined && log.termAfter !== stored.position.term) {
    throw new TakeoverRefusedError(
      `its database and its log are of different histories: entry ${index} has term ${stored.position.term} in one, ${log.termAfter} in the other`,
      { remedy: "replace" },
    );
  }
  const entries = log.entries.map(translated);
  const seat = configured({ stored, storageVersion, snapshot, log });
  const etcdRules = hasOthers(seat, entries, log);
  const { hardState } = log;
  return {
    log,
    database,
    seat: { ...seat, etcdRules },
    entries,
    // A commit index is not synced by itself; what is applied was committed.
    hardState: { ...hardState, term: Math.max(hardState.term, seat.position.term), commit: Math.max(hardState.commit, index) },
    version,
    databaseBytes,
  };
}

async function checkedSeat(
  database: BoltFile,
): Promise<{ readonly stored: StoreSeat; readonly storageVersion: string | undefined; readonly version: string }> {
  const { seat, storageVersion } = await readSeat(database);
  const { position, clusterVersion: version = "" } = seat;
  for (const one of [storageVersion, version]) {
    if (one !== undefined && one !== "" && compareMinor(one, STORAGE_VERSION) > 0) {
      throw new TakeoverRefusedError(
        `it is of version ${one}, later than ${STORAGE_VERSION}, which this holdfast knows. Take a later holdfast, or bring that cluster down to ${STORAGE_VERSION} ` +
          "first (etcdctl downgrade)",
      );
    }
  }
  if (position.index > 0 && position.term === 0) {
    throw new TakeoverRefusedError("an etcd older than 3.5 has written it. Start etcd 3.5 on it once, stop that, and start again");
  }
  return { stored: seat, storageVersion, version };
}

/** A state that a leader had sent: etcd puts it into the place of the database when it starts. */
async function refuseReceivedSnapshot(disk: Disk, { snap }: Places, applied: number): Promise<void> {
  for (const name of (await disk.list(snap)) ?? []) {
    const index = /^([0-9a-f]{16})\.snap\.db$/.exec(name)?.[1];
    if (index !== undefined && Number.parseInt(index, 16) > applied) {
      throw new TakeoverRefusedError(
        "it holds a snapshot that etcd has received and not put to use yet. Start that etcd once, stop it, and start again",
      );
    }
  }
}

/** @throws TakeoverRefusedError */
function translated(entry: EtcdEntry): Entry {
  try {
    const ours = fromEtcd(entry);
    // What is not known would end the member when it is applied.
    if (ours.type === "normal" && ours.data.length > 0) decodeRaftRequest(ours.data);
    return ours;
  } catch (error) {
    if (error instanceof EntryUntranslatableError) throw new TakeoverRefusedError(error.message, { cause: error, remedy: "replace" });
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
function hasOthers(seat: StoreSeat, entries: readonly Entry[], { memberId, hardState }: EtcdLog): boolean {
  const ids = new Set<MemberId>([memberId, ...seat.members.map(({ id }) => id)]);
  let isRemoved = seat.removed?.includes(memberId) === true;
  for (const entry of entries) {
    const change = memberChangeOf(entry);
    if (change === undefined) continue;
    ids.add(change.member.id);
    isRemoved ||= change.action === "remove" && change.member.id === memberId && entry.index <= hardState.commit;
  }
  if (isRemoved) throw new TakeoverRefusedError("this member was removed from its cluster", { remedy: "rejoin" });
  return ids.size > 1;
}

/** A member has both. @throws TakeoverRefusedError for what is there without the rest */
export async function refuseIncomplete(disk: Disk, places: Places, has: { database: boolean; log: boolean }): Promise<void> {
  if (has.database && has.log) return;
  if (has.database) {
    throw new TakeoverRefusedError(
      (await segmentsIn(disk, places.wal)).length > 0
        ? `the log in ${places.wal} is not etcd's, or its beginning is damaged`
        : `there is no log in ${places.wal} (if it lies elsewhere, name that with --wal-dir)`,
      { remedy: "replace" },
    );
  }
  throw new TakeoverRefusedError(
    `there is a log in ${places.wal}, but no database ${places.snap}/db: it is of etcd 2, or the database is missing. Data of etcd 2 has to go through etcd 3 first; ` +
      "for a new member name another --wal-dir",
  );
}
