/** Builds a holdfast store from an etcd database, with the given membership and log position. */

import type { LastRecovery } from "../../api/diagnostics.contract.ts";
import type { MemberRecord } from "../../api/member-change.ts";
import { authImageRows } from "../../auth/index.ts";
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import { encodeLeaseRow, leaseRowKey } from "../../lease/index.ts";
import { bumpMark, compactionMarks, EtcdRows, NO_BUMP } from "../../mvcc/index.ts";
import type { ConfState } from "../../raft/index.ts";
import { type Backend, type BackendBatch, type BackendRow, createBatch } from "../../storage/backend/index.ts";
import type { BoltBuckets } from "../../storage/etcd-compat/bolt/reader.ts";
import { Alarms } from "../state/alarms.ts";
import { putFirstLink } from "../state/backend-writer.ts";
import { sealRow } from "../state/checked-row.ts";
import { deadlineRow } from "../state/deadline-rows.ts";
import { ETCD_RULES_ROW } from "../state/etcd-rules.ts";
import { STORED_DEADLINES } from "../state/format-level.ts";
import { Membership } from "../state/membership.ts";
import { CLUSTER_VERSION_KEY, CONF_STATE_KEY, DOWNGRADE_KEY, GENERATION_KEY, RECOVERY_KEY, RESTORED_FROM_KEY } from "../state/meta-rows.ts";
import { type DowngradeInfo, encodeConfState } from "../state/state.ts";
import { BackupRefusedError, RowCounter, type RowTotals, type SmallBuckets, slicesOf } from "./database-contents.ts";

/** A store's cluster metadata, as opposed to client data. */
export interface ClusterMetadata {
  readonly members: readonly MemberRecord[];
  readonly removed?: readonly MemberId[];
  readonly confState: ConfState;
  /** What the store has applied. */
  readonly position: { readonly index: LogIndex; readonly term: Term };
  /** Undefined: the first leader decides it, as in every new cluster. */
  readonly clusterVersion?: string | undefined;
  readonly restoredFrom?: string | undefined;
  readonly generation?: string | undefined;
  readonly recovery?: LastRecovery | undefined;
  readonly downgrade?: DowngradeInfo | undefined;
  /** Default 0, because etcd may have written the database. See `state/format-level.ts`. */
  readonly formatLevel?: number | undefined;
  /** Its cluster has etcd members. */
  readonly etcdRules?: boolean | undefined;
}

export interface NewStoreOptions {
  readonly directory: string;
  readonly openBackend: (directory: string) => Promise<Backend>;
  readonly clock: Clock;
  readonly defer: (fn: () => void) => void;
  readonly signal?: AbortSignal | undefined;
  /** How many changes of keys have been written, or read back, and the bytes written. */
  readonly onRows?: (rows: number, rowBytes?: number) => void;
}

type FillOptions = Pick<NewStoreOptions, "defer" | "signal" | "onRows">;

/** The totals are absent if the revision records have not been read before. */
type KnownContents = SmallBuckets & Partial<RowTotals>;

interface StoreSource {
  readonly file: BoltBuckets;
  readonly contents: KnownContents;
  readonly metadata: ClusterMetadata;
}

const BATCH_BYTES = 1024 * 1024;
const BATCH_ROWS = 4096;

/**
 * `contents` must have been read from `file`. On return the data is durable, but the directory
 * entries are not. Each revision record is validated while it is copied.
 * @throws as `readContents`, the backend's error, the signal's reason
 */
export async function writeStore(
  file: BoltBuckets,
  contents: KnownContents,
  metadata: ClusterMetadata,
  options: NewStoreOptions,
): Promise<RowTotals> {
  const backend = await options.openBackend(options.directory);
  try {
    const totals = await fillStore(backend, { file, contents, metadata }, options);
    await backend.checkpoint();
    return totals;
  } finally {
    await backend.close();
  }
}

/** Like `writeStore`, for an open, empty store, and without an fsync. */
export async function fillStore(backend: Backend, source: StoreSource, options: FillOptions): Promise<RowTotals> {
  const counter = new RowCounter(source.contents.compactAsked);
  // The next batch is made while the backend writes this one.
  let writing = Promise.resolve();
  try {
    for await (const batch of batchesOf(source, counter, options)) {
      await writing;
      writing = backend.write(batch);
      // The next wait reports a failure.
      writing.catch(() => undefined);
    }
    await writing;
    return { ...counter };
  } finally {
    // The caller may close the backend.
    await Promise.allSettled([writing]);
  }
}

async function* batchesOf(
  { file, contents, metadata }: StoreSource,
  counter: RowCounter,
  { defer, signal, onRows }: FillOptions,
): AsyncGenerator<BackendBatch, void, undefined> {
  let batch = createBatch();
  const etcdRows = new EtcdRows();
  for await (const { keys, values } of slicesOf(file, "key", { defer, signal })) {
    for (let i = 0; i < keys.length; i += 1) {
      const key = keys[i] as Uint8Array;
      const value = values[i] as Uint8Array;
      if (counter.takeBump(key, value)) continue;
      const row = etcdRows.fromEtcd(key, value);
      batch.put(row[0], row[1]);
      counter.add(etcdRows.main, value.length);
    }
    if (batch.bytes >= BATCH_BYTES || batch.operations.length >= BATCH_ROWS) {
      yield batch;
      batch = createBatch();
      onRows?.(counter.rows, counter.rowBytes);
    }
  }
  if (counter.rows !== (contents.rows ?? counter.rows)) throw new BackupRefusedError("the file changed while it was read");

  const { formatLevel = 0 } = metadata;
  for (const [key, value] of leaseRowsOf(contents, formatLevel)) {
    batch.put(key, value);
    if (batch.operations.length < BATCH_ROWS) continue;
    yield batch;
    batch = createBatch();
  }
  const alarms = new Alarms();
  for (const alarm of contents.alarms) alarms.activate(alarm, batch);
  for (const [key, value] of authImageRows(contents.auth)) batch.put(key, value);
  const membership = new Membership({ learnersMax: 0, formatLevel });
  for (const member of metadata.members) membership.apply({ action: "add", member, requestId: 0n }, batch);
  for (const id of metadata.removed ?? []) membership.apply({ action: "remove", member: { ...UNNAMED, id }, requestId: 0n }, batch);
  const { askedKey, finishedKey, encode } = compactionMarks;
  if (contents.compactAsked >= 0) batch.put(askedKey, encode(contents.compactAsked));
  if (contents.compactFinished >= 0) batch.put(finishedKey, encode(contents.compactFinished));
  const bump = contents.bump ?? counter.bump;
  if (bump !== NO_BUMP) batch.put(bumpMark.key, bumpMark.encode(bump));
  batch.put(CONF_STATE_KEY, encodeConfState(metadata.confState));
  const text = (key: Uint8Array, value: string): void => batch.put(key, sealRow(key, utf8Bytes(value)));
  if (metadata.clusterVersion !== undefined) text(CLUSTER_VERSION_KEY, metadata.clusterVersion);
  if (metadata.restoredFrom !== undefined) text(RESTORED_FROM_KEY, metadata.restoredFrom);
  if (metadata.generation !== undefined) text(GENERATION_KEY, metadata.generation);
  if (metadata.recovery !== undefined) text(RECOVERY_KEY, JSON.stringify(metadata.recovery));
  if (metadata.downgrade !== undefined) text(DOWNGRADE_KEY, JSON.stringify(metadata.downgrade));
  if (metadata.etcdRules === true) batch.put(...ETCD_RULES_ROW);
  putFirstLink(batch, metadata.position.index, metadata.position.term);
  yield batch;
}

function* leaseRowsOf({ leases, deadlines }: SmallBuckets, formatLevel: number): Generator<BackendRow, void, undefined> {
  for (const lease of leases) yield [leaseRowKey(lease.id), encodeLeaseRow(lease)];
  if (formatLevel >= STORED_DEADLINES) for (const deadline of deadlines) yield deadlineRow(deadline);
}

const UNNAMED: Omit<MemberRecord, "id"> = { name: "", peerUrls: [], clientUrls: [], isLearner: false };
