/**
 * Converts a member's state to the buckets of an etcd database. They are bit for bit what etcd
 * would store, so etcd's tools can read, verify and restore the file.
 */
import { AlarmMember } from "../../api/index.ts";
import { memberJson } from "../../api/member-change.ts";
import { storedVersion } from "../../api/versions.ts";
import { AUTH_ROWS, readAuthRows } from "../../auth/index.ts";
import { compareBytes, EMPTY_BYTES, equalBytes, utf8Bytes } from "../../base/bytes/bytes.ts";
import { decodeLeaseRow } from "../../lease/index.ts";
import { bumpMark, compactionMarks, EtcdRows, NO_BUMP, revisionKey } from "../../mvcc/index.ts";
import { type BackendRange, type BackendRow, RowSpace } from "../../storage/backend/index.ts";
import { LEAF_ELEMENT_BYTES } from "../../storage/etcd-compat/bolt/format.ts";
import { BoltWriter } from "../../storage/etcd-compat/bolt/writer.ts";
import { ALARM_ROWS, Alarms } from "../state/alarms.ts";
import { decodeDeadlineRow } from "../state/deadline-rows.ts";
import { STORED_DEADLINES } from "../state/format-level.ts";
import { MEMBER_ROWS, Membership } from "../state/membership.ts";
import { CLUSTER_VERSION_KEY, DOWNGRADE_KEY } from "../state/meta-rows.ts";
import { decodeClusterVersion, decodeDowngrade } from "../state/state.ts";
import {
  authBuckets,
  type BucketName,
  CLUSTER_KEYS,
  confStateJson,
  downgradeJson,
  encodeLease,
  META_KEYS,
  memberKey,
  type Pair,
  REMOVED_VALUE,
  uint64Bytes,
} from "./etcd-records.ts";
import type { StateCopy } from "./state-copy.ts";

/** The part of a `StateCopy` from which a backup is written. */
export interface CopiedState extends Pick<StateCopy, "confState" | "few" | "leaseCount" | "deadlineCount" | "measureRevisions"> {
  readonly position: Pick<StateCopy["position"], "index" | "term">;
  slices(options: { space: number; verify: false; borrows?: boolean }): AsyncIterable<readonly BackendRow[]>;
}

const META_ROWS: BackendRange = { gte: Uint8Array.of(RowSpace.meta), lt: Uint8Array.of(RowSpace.meta + 1) };

const DEADLINE_PAIR_BYTES = LEAF_ELEMENT_BYTES + 8 + 8;
const LEASE_PAIR_BYTES_MAX = LEAF_ELEMENT_BYTES + 8 + 40;
/** A record has an element and a key of up to 18 bytes, and lacks the row's checksum. */
const REVISION_OVERHEAD_BYTES = LEAF_ELEMENT_BYTES + 18 - 4;
const BUMP_PAIR_BYTES = LEAF_ELEMENT_BYTES + 17;

/**
 * The key of the empty record that etcd has at a bumped revision; undefined if there was no bump.
 */
function bumpRecordOf(copy: CopiedState): Uint8Array | undefined {
  const bump = bumpMark.decode(copy.few(META_ROWS).find(([key]) => equalBytes(key, bumpMark.key))?.[1]);
  return bump === NO_BUMP ? undefined : revisionKey(bump, 0, false);
}

function membershipOf(copy: CopiedState): Membership {
  const membership = new Membership({ learnersMax: Number.POSITIVE_INFINITY });
  membership.load(copy.few(MEMBER_ROWS));
  return membership;
}

function hasDeadlines(copy: CopiedState): boolean {
  return copy.deadlineCount > 0 && membershipOf(copy).formatLevel >= STORED_DEADLINES;
}

/** At least the size of all revision records. */
async function revisionBytes(copy: CopiedState): Promise<number> {
  const { rows, bytes } = await copy.measureRevisions();
  return bytes + rows * REVISION_OVERHEAD_BYTES + (bumpRecordOf(copy) === undefined ? 0 : BUMP_PAIR_BYTES);
}

/**
 * Starts the file with everything but revisions and leases. The file carries the cluster's version
 * (or `asVersion`), not holdfast's own, so that an etcd of that version can start on it.
 * Rejects with a corruption error for a damaged row.
 */
export async function beginContents(copy: CopiedState, asVersion?: string): Promise<BoltWriter> {
  const buckets = new Map<BucketName, readonly Pair[]>();
  const bucket = (name: BucketName, pairs: readonly Pair[]): void => {
    buckets.set(
      name,
      [...pairs].sort(([a], [b]) => compareBytes(a, b)),
    );
  };

  const alarms = new Alarms();
  alarms.load(copy.few(ALARM_ROWS));
  bucket(
    "alarm",
    alarms.list().map(({ memberId, alarm }) => [AlarmMember.encode(AlarmMember.create({ memberId, alarm })), EMPTY_BYTES]),
  );

  const auth = authBuckets(readAuthRows(copy.few(AUTH_ROWS)));
  bucket("auth", auth.marks);
  bucket("authRoles", auth.roles);
  bucket("authUsers", auth.users);

  const meta = copy.few(META_ROWS);
  const metaRow = (key: Uint8Array): Uint8Array | undefined => meta.find(([one]) => equalBytes(one, key))?.[1];
  const ownVersion = decodeClusterVersion(metaRow(CLUSTER_VERSION_KEY));
  const clusterVersion = asVersion ?? ownVersion;
  const storageVersion = storedVersion(clusterVersion);
  // A downgrade job belongs to its cluster version: etcd 3.5 exits if the job has another target.
  const downgrade = clusterVersion === ownVersion ? metaRow(DOWNGRADE_KEY) : undefined;
  const cluster: Pair[] = [];
  if (clusterVersion !== undefined) cluster.push([CLUSTER_KEYS.version, utf8Bytes(clusterVersion)]);
  if (downgrade !== undefined) cluster.push([CLUSTER_KEYS.downgrade, downgradeJson(decodeDowngrade(downgrade))]);
  bucket("cluster", cluster);

  const membership = membershipOf(copy);
  bucket(
    "members",
    membership.list().map((member) => [memberKey(member.id), utf8Bytes(memberJson(member))]),
  );
  bucket(
    "members_removed",
    membership.removedIds().map((id) => [memberKey(id), REMOVED_VALUE]),
  );

  const marks: Pair[] = [];
  const mark = (key: Uint8Array, row: Uint8Array): void => {
    const revision = compactionMarks.decode(metaRow(row));
    if (revision >= 0) marks.push([key, revisionKey(revision, 0, false)]);
  };
  mark(META_KEYS.scheduledCompaction, compactionMarks.askedKey);
  mark(META_KEYS.finishedCompaction, compactionMarks.finishedKey);
  bucket("meta", [
    ...marks,
    [META_KEYS.consistentIndex, uint64Bytes(copy.position.index)],
    [META_KEYS.term, uint64Bytes(copy.position.term)],
    [META_KEYS.confState, confStateJson(copy.confState)],
    ...(storageVersion === undefined ? [] : [[META_KEYS.storageVersion, utf8Bytes(storageVersion)] as const]),
  ]);
  const large = [
    { name: "key", bytesMax: await revisionBytes(copy) },
    { name: "lease", bytesMax: copy.leaseCount * LEASE_PAIR_BYTES_MAX },
    ...(hasDeadlines(copy) ? [{ name: "holdfastDeadlines", bytesMax: copy.deadlineCount * DEADLINE_PAIR_BYTES }] : []),
  ];
  return new BoltWriter(buckets, large);
}

/**
 * Writes the rest, in slices: after each, its finished pages can be taken. @throws as
 * `beginContents`: such a state must not become a backup
 */
export async function* writeContents(copy: CopiedState, writer: BoltWriter): AsyncGenerator<void, void, undefined> {
  writer.beginBucket("key");
  let bump = bumpRecordOf(copy);
  const rows = new EtcdRows();
  for await (const slice of copy.slices({ space: RowSpace.revision, verify: false, borrows: true })) {
    for (const row of slice) {
      const [key, value] = rows.toEtcd(...row);
      if (bump !== undefined && compareBytes(bump, key) < 0) {
        writer.put(bump, EMPTY_BYTES);
        bump = undefined;
      }
      writer.put(key, value);
    }
    yield;
  }
  if (bump !== undefined) writer.put(bump, EMPTY_BYTES);
  writer.endBucket();
  writer.beginBucket("lease");
  for await (const slice of copy.slices({ space: RowSpace.lease, verify: false })) {
    for (const [key, value] of slice) {
      const row = decodeLeaseRow(key, value);
      writer.put(uint64Bytes(row.id), encodeLease(row));
    }
    yield;
  }
  writer.endBucket();
  if (!hasDeadlines(copy)) return;
  writer.beginBucket("holdfastDeadlines");
  for await (const slice of copy.slices({ space: RowSpace.deadline, verify: false })) {
    for (const { id, deadlineMs } of slice.map(decodeDeadlineRow)) writer.put(uint64Bytes(id), uint64Bytes(deadlineMs));
    yield;
  }
  writer.endBucket();
}
