/** A member of etcd as its files have it: read and judged, in the order in which a refusal costs least. Nothing is changed. */
import { compareMinor, STORAGE_VERSION } from "../../api/versions.ts";
import type { Disk, DiskFile } from "../../base/disk.ts";
import { EtcdError } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import { BoltFile } from "../../bolt/reader.ts";
import { type EtcdEntry, type EtcdLog, hasOldKeys, newestSnapshotFile, readEtcdLog, segmentsIn } from "../../etcd-files/index.ts";
import { EntryUntranslatableError, fromEtcd } from "../../etcd-raft/index.ts";
import { ConfChangeDecodeError, type ConfChangeStep, decodeConfChange, type Entry, type HardState } from "../../raft/index.ts";
import { decodeRaftRequest } from "../../server/consensus/raft-request.ts";
import { readSeat } from "../../server/snapshots/etcd-seat.ts";
import type { StoreSeat } from "../../server/snapshots/new-store.ts";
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
  const { seat, version } = await checkedSeat(database);
  const { index } = seat.position;
  await refuseReceivedSnapshot(disk, places, index);
  await refuseOldKeys(disk, places);
  const log = await readEtcdLog({ disk, directory: places.wal, after: index, signal });
  if (index > log.lastIndex) {
    throw new TakeoverRefusedError(
      `its log ends at entry ${log.lastIndex}, but its database has applied entry ${index}: the log has lost entries`,
      {
        restore: true,
      },
    );
  }
  if (index > 0 && log.termAfter !== undefined && log.termAfter !== seat.position.term) {
    throw new TakeoverRefusedError(
      `its database and its log are of different histories: entry ${index} has term ${seat.position.term} in one, ${log.termAfter} in the other`,
      { restore: true },
    );
  }
  const entries = log.entries.map(translated);
  const steps = entries.flatMap(stepsOf);
  const etcdRules = hasOthers(seat, steps, log.memberId);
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

async function checkedSeat(database: BoltFile): Promise<{ readonly seat: StoreSeat; readonly version: string }> {
  const { seat, storageVersion } = await readSeat(database);
  const { position, confState, clusterVersion: version = "" } = seat;
  for (const one of [storageVersion, version]) {
    if (one !== undefined && one !== "" && compareMinor(one, STORAGE_VERSION) > 0) {
      throw new TakeoverRefusedError(
        `it is of version ${one}, later than ${STORAGE_VERSION}, which this holdfast knows. Take a later holdfast, or bring that cluster down to ${STORAGE_VERSION} ` +
          "first (etcdctl downgrade)",
      );
    }
  }
  if (position.index > 0 && (position.term === 0 || confState.voters.length === 0)) {
    throw new TakeoverRefusedError("an etcd older than 3.5 has written it. Start etcd 3.5 on it once, stop that, and start again");
  }
  return { seat, version };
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

async function refuseOldKeys(disk: Disk, { snap }: Places): Promise<void> {
  const name = newestSnapshotFile((await disk.list(snap)) ?? []);
  if (name === undefined) return;
  const path = `${snap}/${name}`;
  const file = await disk.open(path);
  try {
    if (!hasOldKeys(await file.read(0, await file.sizeBytes()), path)) return;
  } finally {
    await file.close();
  }
  throw new TakeoverRefusedError("it holds keys of the API of etcd 2, which no later etcd serves either", { restore: true });
}

/** @throws TakeoverRefusedError */
function translated(entry: EtcdEntry): Entry {
  try {
    const ours = fromEtcd(entry);
    // What is not known would end the member when it is applied.
    if (ours.type === "normal" && ours.data.length > 0) decodeRaftRequest(ours.data);
    return ours;
  } catch (error) {
    if (error instanceof EntryUntranslatableError) throw new TakeoverRefusedError(error.message, { cause: error, restore: true });
    if (!EtcdError.is(error)) throw error;
    throw new TakeoverRefusedError(`entry ${entry.index} of its log holds a request that is not known here (${error.message})`, {
      cause: error,
    });
  }
}

function stepsOf({ type, data }: Entry): readonly ConfChangeStep[] {
  const change = type === "conf-change" ? decodeConfChange(data) : undefined;
  return change === undefined || change instanceof ConfChangeDecodeError ? [] : change.steps;
}

/** True when it is one of several, or was somewhere in the rest of the log: then the others go on as etcd. @throws TakeoverRefusedError for one that was removed */
function hasOthers({ confState }: StoreSeat, steps: readonly ConfChangeStep[], own: MemberId): boolean {
  const present = new Set<MemberId>([...confState.voters, ...confState.learners]);
  const inBetween = new Set(present);
  for (const { kind, memberId } of steps) {
    if (kind === "remove") present.delete(memberId);
    else present.add(memberId);
    for (const id of present) inBetween.add(id);
  }
  if (!present.has(own)) throw new TakeoverRefusedError("this member was removed from its cluster", { restore: true });
  return inBetween.size > 1;
}

/** A member has both. @throws TakeoverRefusedError for what is there without the rest */
export async function refuseIncomplete(disk: Disk, places: Places, has: { database: boolean; log: boolean }): Promise<void> {
  if (has.database && has.log) return;
  if (has.database) {
    throw new TakeoverRefusedError(
      (await segmentsIn(disk, places.wal)).length > 0
        ? `the log in ${places.wal} is not etcd's, or its beginning is damaged`
        : `there is no log in ${places.wal} (if it lies elsewhere, name that with --wal-dir)`,
      { restore: true },
    );
  }
  throw new TakeoverRefusedError(
    `there is a log in ${places.wal}, but no database ${places.snap}/db: it is of etcd 2, or the database is missing. Data of etcd 2 has to go through etcd 3 first; ` +
      "for a new member name another --wal-dir",
  );
}
