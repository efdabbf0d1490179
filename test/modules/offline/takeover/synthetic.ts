/** Small etcd data directories whose sources of the membership say whatever a test needs. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type MemberChange, type MemberRecord, memberJson } from "../../../../src/api/member-change.ts";
import { utf8Bytes } from "../../../../src/base/bytes/bytes.ts";
import { type ClusterId, hexId, type MemberId, NO_MEMBER } from "../../../../src/base/ids.ts";
import { uint64Bytes } from "../../../../src/server/snapshots/etcd-records.ts";
import { EMPTY_CONF_STATE } from "../../../../src/server/state/state.ts";
import {
  type EtcdEntry,
  encodeConfChange,
  encodeFirstSegment,
  encodeSnapshotFile,
  FIRST_SEGMENT,
  snapshotFileName,
} from "../../../../src/storage/etcd-compat/files/index.ts";
import { altered, recorded, scratch, VERSIONS } from "./support.ts";

/** The directory belongs to this member. */
export const OWN = 1;
export const SNAPSHOT_INDEX = 10;
export const TERM = 2;
/** etcd preallocates its WAL files, so zeros follow the last record. */
export const PREALLOCATED_BYTES = 512;

export function member(id: number, more: Partial<MemberRecord> = {}): MemberRecord {
  return { id: BigInt(id) as MemberId, name: `m${id}`, peerUrls: [`http://127.0.0.1:${id}`], clientUrls: [], isLearner: false, ...more };
}

export function learner(id: number): MemberRecord {
  return member(id, { isLearner: true });
}

export type Change = readonly [MemberChange["action"], MemberRecord];

export interface Sources {
  readonly storageVersion?: string;
  readonly clusterVersion?: string;
  /** The members in the Raft snapshot. */
  readonly snapshot: readonly MemberRecord[];
  /** The entries after the snapshot that the database has applied. */
  readonly applied?: readonly Change[];
  /** The entries after those, none of them committed. */
  readonly uncommitted?: readonly Change[];
  /** The index that the database has applied, if not the last of `applied`, and its term. */
  readonly position?: { readonly index: number; readonly term: number };
  readonly bucket: readonly MemberRecord[];
  readonly removed?: readonly number[];
}

/** Returns the data directory. Its `meta/confState` is always that of another cluster. */
export async function syntheticDirectory(sources: Sources): Promise<string> {
  const { snapshot: members, applied = [], uncommitted = [], clusterVersion = sources.storageVersion ?? "3.5.0" } = sources;
  const dataDir = join(scratch(), "data");
  const [snap, wal] = [join(dataDir, "member/snap"), join(dataDir, "member/wal")];
  for (const directory of [snap, wal]) mkdirSync(directory, { recursive: true });
  const idsOf = (isLearner: boolean): MemberId[] => members.filter((one) => one.isLearner === isLearner).map(({ id }) => id);
  const snapshot = { index: SNAPSHOT_INDEX, term: TERM, confState: { ...EMPTY_CONF_STATE, voters: idsOf(false), learners: idsOf(true) } };
  const commit = SNAPSHOT_INDEX + applied.length;
  writeFileSync(join(snap, snapshotFileName(snapshot)), encodeSnapshotFile(snapshot, { members, removed: [], clusterVersion }));
  const segment = encodeFirstSegment({
    owner: { memberId: member(OWN).id, clusterId: 7n as ClusterId },
    hardState: { term: TERM, vote: NO_MEMBER, commit },
    snapshot,
    entries: [...applied, ...uncommitted].map((change, at) => entryOf(change, SNAPSHOT_INDEX + 1 + at)),
  });
  writeFileSync(join(wal, FIRST_SEGMENT), Buffer.concat([segment, new Uint8Array(PREALLOCATED_BYTES)]));
  writeFileSync(join(snap, "db"), await databaseOf({ ...sources, clusterVersion }, sources.position?.index ?? commit));
  return dataDir;
}

/** A database without keys that has applied the log up to `index`. */
export function databaseOf(sources: Omit<Sources, "snapshot">, index: number): Promise<Uint8Array> {
  const { storageVersion, clusterVersion = "3.5.0", bucket, removed = [] } = sources;
  const counter = (value: number): string => Buffer.from(uint64Bytes(value)).toString("latin1");
  const contents: Readonly<Record<string, readonly (readonly [string, string])[]>> = {
    cluster: [["clusterVersion", clusterVersion]],
    members: bucket.map((one) => [hexId(one.id), memberJson(one)]),
    members_removed: removed.map((id) => [id.toString(16), "removed"]),
    meta: [
      ["consistent_index", counter(index)],
      ["term", counter(sources.position?.term ?? TERM)],
      ["confState", `{"voters":[${OWN}],"auto_leave":false}`],
      ...(storageVersion === undefined ? [] : [["storageVersion", storageVersion] as const]),
    ],
  };
  const file = recorded(VERSIONS[0] as string).files.find(({ path }) => path === "member/snap/db");
  const bytes = Buffer.alloc(file?.bytes ?? 0);
  bytes.set(file?.begin ?? []);
  return altered(bytes, (name, pairs) => {
    pairs.clear();
    for (const [key, value] of contents[name] ?? []) pairs.set(key, value);
  });
}

function entryOf([action, record]: Change, index: number): EtcdEntry {
  const added = record.isLearner ? "add-learner" : "add-voter";
  const kind = action === "remove" || action === "update" ? action : added;
  const context = action === "promote" ? `{"id":${record.id},"isPromote":true}` : action === "remove" ? "" : memberJson(record);
  return {
    type: "conf-change",
    term: TERM,
    index,
    data: encodeConfChange({ id: 0n, kind, memberId: record.id, context: utf8Bytes(context) }),
  };
}
