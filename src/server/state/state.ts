/**
 * The replicated state of one member: everything that applying the log changes, opened from one
 * backend and closed with it. A snapshot from the leader replaces the whole object.
 */

import type { LastRecovery } from "../../api/diagnostics.contract.ts";
import { AUTH_ROWS, AuthStore, CorruptAuthRowError } from "../../auth/index.ts";
import { type CancelSignal, Slicer } from "../../base/async/slicer.ts";
import { inSlices, STEP_ITEMS, type Steps } from "../../base/async/steps.ts";
import { readUint64 } from "../../base/bytes/big-endian.ts";
import { compareBytes, copyBytes, equalBytes, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { LeaseId, LogIndex, MemberId, Term } from "../../base/ids.ts";
import { CorruptLeaseRowError, decodeLeaseRow, LEASE_ROWS, type LeaseRow, Lessor, leaseRowKey } from "../../lease/index.ts";
import { type Attachment, type MvccOptions, MvccStore, type RowTotals } from "../../mvcc/index.ts";
import type { ConfState } from "../../raft/index.ts";
import { type Backend, type BackendBatch, type BackendRange, type BackendRow, sequenceOfLink } from "../../storage/backend/index.ts";
import { ALARM_ROWS, Alarms } from "./alarms.ts";
import { type BackendPosition, BackendWriter, ChainReader, type Digests } from "./backend-writer.ts";
import { BackendBrokenError, openRow, sealRow } from "./checked-row.ts";
import { DEADLINE_ROWS, deadlineRow, deadlineRowKey, decodeDeadlineRow } from "./deadline-rows.ts";
import { decodeRulesEnd, ETCD_RULES_ROW, isOutdated, rulesEndRow } from "./etcd-rules.ts";
import { IN_SYNC_LIST, STORED_DEADLINES } from "./format-level.ts";
import { afterListChange, afterVoterChange, decodeInSyncRow, type InSyncList, idsOf, inSyncRow } from "./in-sync-list.ts";
import { type FoundIndex, findIndex, type IndexPlace, removeIndex } from "./index-file.ts";
import { LinkList } from "./link-list.ts";
import { MEMBER_ROWS, Membership } from "./membership.ts";
import {
  CLUSTER_VERSION_KEY,
  CONF_STATE_KEY,
  DOWNGRADE_KEY,
  ETCD_RULES_END_KEY,
  ETCD_RULES_KEY,
  IN_SYNC_KEY,
  RECOVERY_KEY,
} from "./meta-rows.ts";
import { checkSmallRows, readSmallRows, SmallRowHashes } from "./small-rows.ts";

export interface DowngradeInfo {
  readonly enabled: boolean;
  /** Empty when no downgrade runs. */
  readonly targetVersion: string;
}

export { BackendBrokenError } from "./checked-row.ts";

export interface SavedIndexMark {
  /** The link that ties the index to this store. */
  readonly sequence: number;
  /** `MvccStore.appended` as of the index. */
  readonly appended: RowTotals;
}

export interface StateOptions {
  readonly backend: Backend;
  readonly valueCacheBytes: number;
  readonly responseBytesMax?: number | undefined;
  readonly responsePieceBytes?: number | undefined;
  readonly rangeCacheBytes?: number | undefined;
  /** The location of the saved key index. Without it, every row is read. */
  readonly indexPlace?: IndexPlace | undefined;
  /** Reports why a saved index could not be used. */
  readonly onIndexRefused?: (problem: string) => void;
  /** See `MvccOptions`. */
  readonly hashedBytesMax?: number | undefined;
  readonly onBlockingRead?: (() => void) | undefined;
  readonly learnersMax: number;
  readonly pendingBytesMax?: number | undefined;
  readonly yieldNow: () => Promise<void>;
  /** See `MvccOptions`. */
  readonly nextBackgroundSlice?: (() => Promise<void>) | undefined;
  readonly nowMs: () => number;
  /** Enables batching of backend writes. Without it, every write starts immediately. */
  readonly timer?: Clock["timer"] | undefined;
  readonly onProgress?: (rows: number) => void;
  readonly onBackendFailed: (error: Error) => void;
  readonly onCommitMs?: (milliseconds: number) => void;
}

/** Pending write bytes beyond which applying waits for the backend. */
const PENDING_BYTES_MAX = 64 * 1024 * 1024;
/** The size of an empty store, so that a new member reports a size like etcd's. */
const BASE_SIZE_BYTES = 16_384;

export const EMPTY_CONF_STATE: ConfState = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

/** An open `StateCopy`. */
export interface OpenCopy {
  readonly holdsUp: boolean;
  readonly sentBytes: number | undefined;
  close(reason: Error): void;
}

export class State {
  readonly backend: Backend;
  readonly writer: BackendWriter;
  readonly store: MvccStore;
  readonly lessor: Lessor;
  readonly membership: Membership;
  readonly alarms: Alarms;
  readonly auth: AuthStore;
  readonly copies = new Set<OpenCopy>();
  appliedIndex: LogIndex;
  appliedTerm: Term;
  confState: ConfState;
  /** `3.7.0`; undefined until the leader has decided it. */
  clusterVersion: string | undefined;
  downgrade: DowngradeInfo;
  /** True from the first etcd member until the migration is finished. See `etcd-rules.ts`. */
  etcdRules: boolean;
  #etcdRulesEnd: LogIndex = 0;
  /** Undefined if there is no usable saved key index. */
  savedIndex: SavedIndexMark | undefined;
  /** The link of the index that is being saved. */
  savingSequence: number | undefined;
  lastRecovery: LastRecovery | undefined;
  /** It may be left from a higher format level, so it counts only at its format level. */
  #inSync: InSyncList | undefined;
  readonly #turns: Pick<StateOptions, "nowMs" | "yieldNow">;
  /** Deadline rows that are left from a higher format level. Opening a store must not write to it. */
  #staleDeadlines: LeaseId[] = [];

  private constructor(
    backend: Backend,
    writer: BackendWriter,
    store: MvccStore,
    lessor: Lessor,
    membership: Membership,
    alarms: Alarms,
    auth: AuthStore,
    position: BackendPosition,
    turns: Pick<StateOptions, "nowMs" | "yieldNow">,
    more: {
      confState: ConfState;
      clusterVersion: string | undefined;
      downgrade: DowngradeInfo;
      etcdRules: boolean;
      savedIndex: State["savedIndex"];
    },
  ) {
    this.backend = backend;
    this.writer = writer;
    this.store = store;
    this.lessor = lessor;
    this.membership = membership;
    this.alarms = alarms;
    this.auth = auth;
    this.appliedIndex = position.index;
    this.appliedTerm = position.term;
    this.confState = more.confState;
    membership.follow(more.confState);
    this.clusterVersion = more.clusterVersion;
    this.downgrade = more.downgrade;
    this.etcdRules = more.etcdRules;
    this.savedIndex = more.savedIndex;
    this.#turns = turns;
  }

  /**
   * Reads everything back; takes time in proportion to the keys.
   * @throws BackendBrokenError when the chain of batches has a hole, or a row is altered or
   * missing.
   */
  static async open(options: StateOptions): Promise<State> {
    const { backend } = options;
    backend.onFailure?.(options.onBackendFailed);
    const { store, attachments, end, savedIndex, links } = await openStore(options, (batch, revision, max) =>
      links.removeCompacted(batch, revision, writer.checkpointSequence, max),
    );
    // No closure may refer to these lists. The writer's closures would then keep them for good.
    const { rows, leaseRows, smallRows } = await readOtherRows(backend, end.digests);
    const membership = new Membership({ learnersMax: options.learnersMax });
    membership.load(rowsIn(rows, MEMBER_ROWS));
    const alarms = new Alarms();
    alarms.load(rowsIn(rows, ALARM_ROWS));
    const auth = openAuth(rowsIn(rows, AUTH_ROWS));
    const lessor = new Lessor({
      // The proposer has already applied its own minimum. This one must be equal on all members.
      minTtlSeconds: 1,
    });
    await inSlices(lessor.restoreInSteps(leaseRows, attachments), new Slicer(options));
    store.useLessor(lessor);
    const confState = decodeConfState(rowAt(rows, CONF_STATE_KEY));
    const versionBytes = rowAt(rows, CLUSTER_VERSION_KEY);
    const writer: BackendWriter = new BackendWriter({
      backend,
      position: end.position,
      checkpointSequence: end.checkpointSequence,
      revision: () => store.revision,
      bytesInUse: () => store.bytesInUse,
      rowsDigest: () => store.rowsDigest,
      smallRows,
      links,
      onWritten: (batch) => store.written(batch),
      onFailed: options.onBackendFailed,
      pendingBytesMax: options.pendingBytesMax ?? PENDING_BYTES_MAX,
      nowMs: options.nowMs,
      timer: options.timer,
      ...(options.onCommitMs === undefined ? {} : { onCommitMs: options.onCommitMs }),
    });
    const state: State = new State(backend, writer, store, lessor, membership, alarms, auth, end.position, options, {
      confState,
      clusterVersion: decodeClusterVersion(versionBytes),
      savedIndex,
      downgrade: decodeDowngrade(rowAt(rows, DOWNGRADE_KEY)),
      etcdRules: rowAt(rows, ETCD_RULES_KEY) !== undefined,
    });
    const recovery = rowAt(rows, RECOVERY_KEY);
    state.lastRecovery = recovery && JSON.parse(utf8Text(openRow(RECOVERY_KEY, recovery, "the report of the last recovery")));
    state.#inSync = decodeInSyncRow(rowAt(rows, IN_SYNC_KEY));
    state.#etcdRulesEnd = decodeRulesEnd(rowAt(rows, ETCD_RULES_END_KEY));
    links.isKept = (sequence) => state.#keepsLink(sequence);
    await inSlices(state.#loadDeadlines(rowsIn(rows, DEADLINE_ROWS)), state.slicer());
    return state;
  }

  *#loadDeadlines(rows: readonly BackendRow[]): Steps<void> {
    for (const [at, row] of rows.entries()) {
      const { id, deadlineMs } = decodeDeadlineRow(row);
      if (this.storesDeadlines && this.lessor.exists(id)) this.lessor.storeDeadline(id, deadlineMs);
      else this.#staleDeadlines.push(id);
      if (at % STEP_ITEMS === STEP_ITEMS - 1) yield;
    }
  }

  /** A saved index needs both links of its batch. */
  #keepsLink(sequence: number): boolean {
    return [this.savedIndex?.sequence, this.savingSequence].some((kept) => kept === sequence || kept === sequence + 1);
  }

  /** For work that is cut into slices. */
  slicer(signal?: CancelSignal): Slicer {
    return new Slicer({ ...this.#turns, signal });
  }

  setConfState(confState: ConfState): void {
    const [{ inSync }, before] = [this, this.confState.voters];
    if (inSync !== undefined && idsOf(before).join() !== idsOf(confState.voters).join())
      this.#storeInSync(afterVoterChange(inSync, before, confState.voters));
    this.confState = confState;
    this.membership.follow(confState);
    this.writer.batch.put(CONF_STATE_KEY, encodeConfState(confState));
  }

  setClusterVersion(version: string): void {
    this.clusterVersion = version;
    this.writer.batch.put(CLUSTER_VERSION_KEY, sealRow(CLUSTER_VERSION_KEY, utf8Bytes(version)));
  }

  setDowngrade(info: DowngradeInfo): void {
    this.downgrade = info;
    this.writer.batch.put(DOWNGRADE_KEY, sealRow(DOWNGRADE_KEY, utf8Bytes(JSON.stringify(info))));
  }

  get storesDeadlines(): boolean {
    return this.membership.formatLevel >= STORED_DEADLINES;
  }

  get storesInSync(): boolean {
    return this.membership.formatLevel >= IN_SYNC_LIST;
  }

  get inSync(): InSyncList | undefined {
    return this.storesInSync ? this.#inSync : undefined;
  }

  /** Does nothing if the level was lowered after the entry was proposed. */
  setInSync(list: InSyncList): void {
    if (this.storesInSync) this.#storeInSync(afterListChange(this.#inSync, list, this.confState.voters));
  }

  #storeInSync(list: InSyncList): void {
    this.#inSync = list;
    this.writer.batch.put(...inSyncRow(list));
  }

  /** Also deletes the rows that do not count at that level, or did not at the previous one. */
  setFormatLevel(level: number): void {
    const { batch } = this.writer;
    if (this.#inSync !== undefined && (!this.storesInSync || level < IN_SYNC_LIST)) {
      this.#inSync = undefined;
      batch.delete(IN_SYNC_KEY);
    }
    if (level !== this.membership.formatLevel) this.membership.setFormatLevel(level, batch);
    for (const id of this.#staleDeadlines) if (this.lessor.storedDeadlineMs(id) === undefined) batch.delete(deadlineRowKey(id));
    this.#staleDeadlines = [];
    if (!this.storesDeadlines) for (const id of this.lessor.dropStoredDeadlines()) batch.delete(deadlineRowKey(id));
  }

  /** The lease must exist. Does nothing if the level was lowered after the entry was proposed. */
  storeDeadline(id: LeaseId, deadlineMs: number): void {
    if (!this.storesDeadlines) return;
    this.lessor.storeDeadline(id, deadlineMs);
    this.writer.batch.put(...deadlineRow({ id, deadlineMs }));
  }

  /** Call it before the lessor drops the lease. */
  deleteLeaseRows(id: LeaseId, batch: BackendBatch): void {
    batch.delete(leaseRowKey(id));
    if (this.lessor.storedDeadlineMs(id) !== undefined) batch.delete(deadlineRowKey(id));
  }

  onEtcdMark(mark: LogIndex): void {
    // A single-node cluster migrated from etcd also has marked entries.
    if (this.etcdRules || this.membership.size <= 1 || isOutdated(mark, this.#etcdRulesEnd)) return;
    this.etcdRules = true;
    this.writer.batch.put(...ETCD_RULES_ROW);
    // A member that is taken over from etcd lacks this row, and all must have the same rows.
    if (this.#etcdRulesEnd !== 0) this.writer.batch.delete(ETCD_RULES_END_KEY);
  }

  endEtcdRules(index: LogIndex): void {
    this.etcdRules = false;
    this.#etcdRulesEnd = index;
    this.writer.batch.delete(ETCD_RULES_KEY);
    this.writer.batch.put(...rulesEndRow(index));
  }

  /**
   * The logical size, which the quota limits. Members that have finished the same compactions differ
   * only in `retainedBytes`. See `space/held-history.ts` for `compactedBytes`.
   */
  get sizeInUse(): number {
    return BASE_SIZE_BYTES + this.store.bytesInUse - this.store.compactedBytes - this.store.retainedBytes;
  }

  /** Rewrites the backend without its deleted rows. */
  async defragment(): Promise<void> {
    await this.writer.removeRepeatedLinks();
    await this.backend.defragment();
  }

  /** Writes what is pending and closes the backend. */
  async close(): Promise<void> {
    await this.writer.close();
    await this.backend.close();
  }
}

interface OpenedStore {
  readonly store: MvccStore;
  readonly attachments: Iterable<Attachment>;
  readonly end: ReturnType<ChainReader["end"]>;
  readonly savedIndex: SavedIndexMark | undefined;
  readonly links: LinkList;
}

/** Uses the saved index if possible. After any problem with it, reads all rows instead. */
async function openStore(options: StateOptions, removeLinks: MvccOptions["removeLinks"]): Promise<OpenedStore> {
  const { indexPlace, backend, onIndexRefused } = options;
  let found: FoundIndex | undefined;
  if (indexPlace !== undefined) {
    try {
      found = await findIndex(indexPlace, backend);
      if (found !== undefined) return await readStore(options, removeLinks, found);
    } catch (error) {
      onIndexRefused?.(Error.isError(error) ? error.message : String(error));
      await removeIndex(indexPlace);
    } finally {
      await found?.close();
    }
  }
  return readStore(options, removeLinks, undefined);
}

async function readStore(
  options: StateOptions,
  removeLinks: MvccOptions["removeLinks"],
  found: FoundIndex | undefined,
): Promise<OpenedStore> {
  const links = new LinkList();
  const chain = new ChainReader(found?.links);
  let attachments: Iterable<Attachment> = [];
  const store = await MvccStore.open({
    backend: options.backend,
    saved: found?.saved,
    onAttachments: (all) => {
      attachments = all;
    },
    answerBytesMax: options.responseBytesMax,
    pieceBytes: options.responsePieceBytes,
    cacheBytesMax: options.valueCacheBytes,
    rangeCacheBytesMax: options.rangeCacheBytes,
    yieldNow: options.yieldNow,
    nextBackgroundSlice: options.nextBackgroundSlice,
    nowMs: options.nowMs,
    ...(options.onProgress === undefined ? {} : { onProgress: options.onProgress }),
    onLink: (key, value) => chain.add(key, value),
    onLinkKey: (key) => links.add(readUint64(key, 1), sequenceOfLink(key)),
    removeLinks,
    hashedBytesMax: options.hashedBytesMax,
    onBlockingRead: options.onBlockingRead,
  });
  const end = chain.end();
  if (end.digests !== undefined && end.digests.revisions !== store.rowsDigest) {
    throw new BackendBrokenError(`its revisions are not those that were written up to batch ${end.position.sequence}`);
  }
  const savedIndex = found === undefined ? undefined : { sequence: found.sequence, appended: { rows: 0, bytes: 0 } };
  return { store, attachments, end, savedIndex, links };
}

/**
 * Read immediately, so that no request is served before users and roles are known
 * (test/failure-catalogue.md: BA3).
 */
function openAuth(rows: readonly BackendRow[]): AuthStore {
  try {
    return AuthStore.open(rows);
  } catch (error) {
    if (error instanceof CorruptAuthRowError) throw new BackendBrokenError(error.message);
    throw error;
  }
}

interface OtherRows {
  /** Without those of leases, in order. */
  readonly rows: readonly BackendRow[];
  /** Decoded immediately, because there may be millions and a row takes several times as much. */
  readonly leaseRows: readonly LeaseRow[];
  readonly smallRows: SmallRowHashes;
}

/** Reads the rows that are not revisions. @throws BackendBrokenError */
async function readOtherRows(backend: Backend, digests: Digests | undefined): Promise<OtherRows> {
  const rows: BackendRow[] = [];
  const leaseRows: LeaseRow[] = [];
  const smallRows = new SmallRowHashes();
  const digest = await readSmallRows(backend, (row) => {
    if (compareBytes(row[0], LEASE_ROWS.gte) >= 0 && compareBytes(row[0], LEASE_ROWS.lt) < 0) leaseRows.push(readLease(row));
    else rows.push(row);
    smallRows.set(...row);
  });
  if (digests !== undefined) checkSmallRows(digest, digests.smallRows);
  return { rows, leaseRows, smallRows };
}

function readLease([key, value]: BackendRow): LeaseRow {
  try {
    return decodeLeaseRow(key, value);
  } catch (error) {
    if (error instanceof CorruptLeaseRowError) throw new BackendBrokenError(error.message);
    throw error;
  }
}

function rowAt(rows: readonly BackendRow[], key: Uint8Array): Uint8Array | undefined {
  return rowsIn(rows, { gte: key, lt: Uint8Array.of(...key, 0) })[0]?.[1];
}

/** The part of sorted `rows` that is within the range. */
function rowsIn(rows: readonly BackendRow[], { gte, lt }: BackendRange): BackendRow[] {
  const from = rows.findIndex(([key]) => compareBytes(key, gte) >= 0);
  const to = lt === undefined ? -1 : rows.findIndex(([key]) => compareBytes(key, lt) >= 0);
  return from < 0 ? [] : rows.slice(from, to < 0 ? rows.length : to);
}

/** JSON with decimal ids, and its checksum. */
export function encodeConfState(confState: ConfState): Uint8Array {
  const ids = (list: readonly MemberId[]): string[] => list.map(String);
  const json = JSON.stringify({
    voters: ids(confState.voters),
    votersOutgoing: ids(confState.votersOutgoing),
    learners: ids(confState.learners),
    learnersNext: ids(confState.learnersNext),
    autoLeave: confState.autoLeave,
  });
  return sealRow(CONF_STATE_KEY, utf8Bytes(json));
}

/** What was decoded last: each checkpoint reads the row again, and it hardly ever changes. */
let lastConfState: { readonly row: Uint8Array; readonly confState: ConfState } | undefined;

/** @throws BackendBrokenError when it is not what was written. */
export function decodeConfState(bytes: Uint8Array | undefined): ConfState {
  if (bytes === undefined) return EMPTY_CONF_STATE;
  if (lastConfState === undefined || !equalBytes(lastConfState.row, bytes)) {
    lastConfState = { row: copyBytes(bytes), confState: parseConfState(bytes) };
  }
  return lastConfState.confState;
}

function parseConfState(bytes: Uint8Array): ConfState {
  const parsed = JSON.parse(utf8Text(openRow(CONF_STATE_KEY, bytes, "the configuration of the members"))) as {
    voters: string[];
    votersOutgoing: string[];
    learners: string[];
    learnersNext: string[];
    autoLeave: boolean;
  };
  const ids = (list: string[]): MemberId[] => list.map((id) => BigInt(id) as MemberId);
  return {
    voters: ids(parsed.voters),
    votersOutgoing: ids(parsed.votersOutgoing),
    learners: ids(parsed.learners),
    learnersNext: ids(parsed.learnersNext),
    autoLeave: parsed.autoLeave,
  };
}

/** @throws BackendBrokenError when it is not what was written. */
export function decodeDowngrade(bytes: Uint8Array | undefined): DowngradeInfo {
  if (bytes === undefined) return { enabled: false, targetVersion: "" };
  return JSON.parse(utf8Text(openRow(DOWNGRADE_KEY, bytes, "the state of the downgrade"))) as DowngradeInfo;
}

/**
 * Undefined until the leader has decided it. @throws BackendBrokenError when it is not what was
 * written.
 */
export function decodeClusterVersion(bytes: Uint8Array | undefined): string | undefined {
  return bytes === undefined ? undefined : utf8Text(openRow(CLUSTER_VERSION_KEY, bytes, "the version of the cluster"));
}
