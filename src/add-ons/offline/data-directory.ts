/**
 * Offline operations on a data directory: hashing, backing up and defragmenting the store, and
 * inspecting the WAL. The caller must hold the directory lock.
 */
import type * as api from "../../api/index.ts";
import { decodeMemberChange } from "../../api/member-change.ts";
import { latin1Text } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { Disk } from "../../base/disk.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { hexId, type Revision } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { hasUnfinishedCompaction, type RevisionHash } from "../../mvcc/index.ts";
import { decodeConfChange, type Entry } from "../../raft/index.ts";
import { decodeRaftRequest, type RaftRequest } from "../../server/consensus/raft-request.ts";
import type { Identity } from "../../server/directory/identity-file.ts";
import { isPartialStore, partialStoreText } from "../../server/directory/mixed-data.ts";
import { otherHistoryText } from "../../server/failures/advice.ts";
import { SWITCH_MARKER } from "../../server/snapshots/swap.ts";
import { eraseIndex } from "../../server/state/index-file.ts";
import { openState } from "../../server/state/open-state.ts";
import type { State } from "../../server/state/state.ts";
import type { Backend } from "../../storage/backend/index.ts";
import type { BoltSource } from "../../storage/etcd-compat/bolt/index.ts";
import { LOCK_NAME, Wal, type WalContents } from "../../storage/wal/index.ts";
import { saveBackup } from "./save-backup.ts";

export interface OfflineStoreOptions {
  /** The store itself: `<data directory>/member/snap/db`. */
  readonly directory: string;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly openBackend: (directory: string) => Promise<Backend>;
  readonly defer: (fn: () => void) => void;
}

/** There is no store in the directory, or none that may be used. */
export class StoreUnusableError extends EtcdError {
  constructor(message: string, options?: { cause?: unknown }) {
    super("store-unusable", GrpcCode.FailedPrecondition, message, options);
    this.name = "StoreUnusableError";
  }
}

/** @throws StoreUnusableError if a check has returned a message */
export function rejectWith(message: string | undefined): void {
  if (message !== undefined) throw new StoreUnusableError(message);
}

/**
 * etcd cannot detect another history, so it would serve this member's data.
 * @throws StoreUnusableError
 */
export function rejectForked(known: Identity | undefined): void {
  if (known?.fork !== undefined) throw new StoreUnusableError(otherHistoryText(known.fork, known.memberId));
}

/**
 * What a store's directory always holds. Looked for first, because opening makes a store where
 * there is none.
 */
const STORE_MARK = "CURRENT";

/** @throws StoreUnusableError unless the directory holds a store that a member would use */
export async function requireStore({ directory, disk }: OfflineStoreOptions): Promise<void> {
  if (!(await disk.exists(`${directory}/${STORE_MARK}`))) throw new StoreUnusableError(`${directory} holds no store`);
  if (await disk.exists(`${directory}/../${SWITCH_MARKER}`)) {
    throw new StoreUnusableError(`${directory} is about to be replaced by a snapshot of the leader; start the member once`);
  }
}

/** @throws StoreUnusableError, DataDirectoryLockedError, the backend's error */
async function openStore(options: OfflineStoreOptions): Promise<Backend> {
  await requireStore(options);
  return options.openBackend(options.directory);
}

async function withState<T>(options: OfflineStoreOptions, work: (state: State) => Promise<T>): Promise<T> {
  const state = await openState(options, await openStore(options));
  try {
    if (isPartialStore(state)) rejectWith(partialStoreText(options.directory));
    return await work(state);
  } finally {
    await state.close();
  }
}

/**
 * HashKV of the store, as of what it holds: the log may be ahead of it. 0 is the newest revision.
 * @throws StoreUnusableError, CompactedError, FutureRevisionError; BackendBrokenError and its like
 * for a damaged store
 */
export function storeHashKv(options: OfflineStoreOptions, revision: Revision): Promise<RevisionHash> {
  return withState(options, ({ store }) => store.hashByRevision(revision));
}

/** A file that is there until it is removed. */
export interface StoreBackup extends BoltSource {
  remove(): Promise<void>;
}

/**
 * Writes the store as a temporary backup file without a digest, for tools that need random access.
 * `tag` (`[0-9a-z]{1,32}`) makes its name unique. The member removes leftovers at startup.
 * @throws as storeHashKv
 */
export function storeBackup(options: OfflineStoreOptions, tag: string): Promise<StoreBackup> {
  const { disk, directory } = options;
  return withState(options, async (state) => {
    const path = `${directory}/../${state.appliedIndex.toString(16).padStart(16, "0")}-${tag}.snap.out.tmp`;
    const file = await disk.open(path, { create: true });
    const remove = async (): Promise<void> => {
      await file.close();
      await disk.remove(path);
    };
    try {
      const sizeBytes = await saveBackup(state, file, options);
      return { sizeBytes, read: (position, length) => file.read(position, Math.max(0, Math.min(length, sizeBytes - position))), remove };
    } catch (error) {
      await remove();
      throw error;
    }
  });
}

const COMPACTION_SLICE_ROWS = 10_000;

export interface Defragmented {
  readonly beforeBytes: number;
  readonly afterBytes: number;
}

/** Erases what a member's defragmentation would. @throws as storeHashKv, BackendSpaceError */
export async function defragmentStore(options: OfflineStoreOptions): Promise<Defragmented> {
  const backend = await openStore(options);
  try {
    const beforeBytes = await backend.sizeBytes();
    // The member may have stopped during a compaction.
    if (await hasUnfinishedCompaction(backend)) {
      const { store, writer } = await openState(options, backend);
      while (store.compactionPending) {
        await store.compactSlice(() => writer.batch, COMPACTION_SLICE_ROWS);
        await writer.flushed();
      }
    }
    await backend.defragment();
    await eraseIndex(options);
    await backend.checkpoint();
    return { beforeBytes, afterBytes: await backend.sizeBytes() };
  } finally {
    await backend.close();
  }
}

// -- the log --

export interface WalInspection extends WalContents {
  readonly directory: string;
  /** Files of the directory, in order, with their sizes. */
  readonly files: readonly { readonly name: string; readonly bytes: number }[];
}

/**
 * Reads and checks a whole log without changing it. @throws WalMissingError, WalCorruptError, the
 * disk's error
 */
export async function inspectWal(options: {
  readonly disk: Disk;
  readonly directory: string;
  readonly logger: Logger;
}): Promise<WalInspection> {
  const { disk, directory } = options;
  const contents = await Wal.read(options);
  const files: { name: string; bytes: number }[] = [];
  for (const name of (await disk.list(directory)) ?? []) {
    if (name === LOCK_NAME) continue;
    const file = await disk.open(`${directory}/${name}`);
    files.push({ name, bytes: await file.sizeBytes() });
    await file.close();
  }
  return { ...contents, directory, files };
}

/** Describes an entry in one line. Values are shown as their length, and secrets are omitted. */
export function describeEntry(entry: Entry): string {
  if (entry.data.byteLength === 0) return "";
  try {
    return entry.type === "conf-change" ? describeConfChange(entry.data) : describeRequest(decodeRaftRequest(entry.data));
  } catch (error) {
    if (!EtcdError.is(error) && !Error.isError(error)) throw error;
    return `unknown (${error.message})`;
  }
}

function describeConfChange(data: Uint8Array): string {
  const decoded = decodeConfChange(data);
  if (Error.isError(decoded)) throw decoded;
  const change = decodeMemberChange(decoded.context);
  const parts = decoded.steps.map((step) => `method=${step.kind} id=${hexId(step.memberId)}`);
  if (change !== undefined) parts.push(`member=${change.action}`, ...change.member.peerUrls.map((url) => `peer-url=${url}`));
  return parts.join(" ");
}

function describeRequest(request: RaftRequest): string {
  const who = request.username === "" ? "" : ` user=${JSON.stringify(request.username)}`;
  return `${request.kind}${detailsOf(request)}${who}`;
}

function detailsOf(request: RaftRequest): string {
  switch (request.kind) {
    case "put": {
      const { key, value, lease } = request.body;
      return ` key=${text(key)} value-bytes=${value.byteLength}${lease === 0n ? "" : ` lease=${hexId(lease)}`}`;
    }
    case "delete-range":
      return rangeText(request.body);
    case "txn":
      return ` compares=${request.body.compare.length} success=${request.body.success.length} failure=${request.body.failure.length}`;
    case "compaction":
      return ` revision=${request.body.revision}`;
    case "lease-grant":
      return ` id=${hexId(request.body.id)} ttl=${request.body.ttl}`;
    case "lease-revoke":
      return ` id=${hexId(request.body.id)}`;
    case "lease-checkpoint":
      return ` leases=${request.body.checkpoints.length}`;
    case "cluster-version-set":
      return ` version=${request.body.ver}`;
    default:
      return "";
  }
}

function rangeText({ key, rangeEnd }: Pick<api.DeleteRangeRequest, "key" | "rangeEnd">): string {
  return ` key=${text(key)}${rangeEnd.byteLength === 0 ? "" : ` range-end=${text(rangeEnd)}`}`;
}

/** Bytes that are no printable ASCII as escapes. */
function text(bytes: Uint8Array): string {
  return JSON.stringify(latin1Text(bytes)).replace(/[^\x20-\x7e]/g, (byte) => `\\u${byte.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
