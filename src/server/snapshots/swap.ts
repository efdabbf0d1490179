/**
 * Replaces a member's store with a received one. A crash at any point leaves either the old store
 * or the new one, and the next start can tell which (test/failure-catalogue.md: BS4,
 * BS5). The entries in `<data>/member/snap` are:
 *
 *   db                    the store
 *   db.incoming-<index>   the new store while it is built; a leftover unless db.switch exists
 *   db.switch             the durable decision that db.incoming-<index> is complete and becomes db
 *   db.retired-<index>    the old store, until it is deleted
 *
 * The caller's steps:
 *   1. Call prepareIncoming, open a backend there, fill it, checkpoint it and close it.
 *   2. Call prepareSwap, which does everything that may fail or needs disk space. dropIncoming can
 *      still undo it. Then call decideSwap, after which the new store may be adopted at any time.
 *   3. Make the WAL's snapshot record durable.
 *   4. Close the old store, call finishSwap and open db.
 *
 * Every start calls finishSwap before it opens the store. If `isWanted` reports whether the WAL has
 * the snapshot record, the WAL and the store always match. A caller that does step 4 before step 3
 * may restart with a store that is ahead of its WAL, or with a WAL of another history below the
 * store's index. It must then compare the terms and discard such a WAL.
 */
import { assert } from "../../base/assert.ts";
import { crc32, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Disk } from "../../base/disk.ts";
import type { LogIndex } from "../../base/ids.ts";
import { SnapshotSwapError } from "./errors.ts";

const STORE = "db";
export const SWITCH_MARKER = "db.switch";
const MARKER_TMP = "db.switch.tmp";
const INCOMING = /^db\.incoming-([0-9a-f]{16})$/;
const RETIRED = /^db\.retired-[0-9a-f]{16}$/;

function hexIndex(index: LogIndex): string {
  return index.toString(16).padStart(16, "0");
}

function incomingName(index: LogIndex): string {
  return `db.incoming-${hexIndex(index)}`;
}

function retiredName(index: LogIndex): string {
  return `db.retired-${hexIndex(index)}`;
}

/**
 * Path for the new store; removes earlier attempts. Must not be called while a decided swap is
 * unfinished.
 */
export async function prepareIncoming(disk: Disk, directory: string, index: LogIndex): Promise<string> {
  const names = (await disk.list(directory)) ?? [];
  assert(!names.includes(SWITCH_MARKER), "a decided swap is finished before the next one begins");
  await removeLeftovers(disk, directory, names);
  return `${directory}/${incomingName(index)}`;
}

/**
 * Writes the decision file under a temporary name. The incoming store must be complete, closed, and
 * durable through its own checkpoint.
 */
export async function prepareSwap(disk: Disk, directory: string, index: LogIndex): Promise<void> {
  const incoming = `${directory}/${incomingName(index)}`;
  const names = await disk.list(incoming);
  assert(names !== undefined && names.length > 0, "the incoming store is there");
  await disk.syncDirectory(incoming);
  const file = await disk.open(`${directory}/${MARKER_TMP}`, { create: true });
  try {
    await file.truncate(0);
    await file.write(0, encodeMarker(index));
    await file.sync();
  } finally {
    await file.close();
  }
  await disk.syncDirectory(directory);
}

/** After `prepareSwap`: makes the decision durable. */
export async function decideSwap(disk: Disk, directory: string): Promise<void> {
  await disk.rename(`${directory}/${MARKER_TMP}`, `${directory}/${SWITCH_MARKER}`);
  await disk.syncDirectory(directory);
}

/** Deletes the closed incoming store. Must not be called after `decideSwap`. */
export async function dropIncoming(disk: Disk, directory: string, index: LogIndex): Promise<void> {
  await disk.removeTree(`${directory}/${incomingName(index)}`);
  await disk.remove(`${directory}/${MARKER_TMP}`);
}

export type SwapOutcome =
  /** Nothing was decided; left-overs are gone. */
  | { readonly type: "none" }
  /** `db` is the new store now. */
  | { readonly type: "finished"; readonly index: LogIndex }
  /** `db` is the old store still, the new one is gone. */
  | { readonly type: "discarded"; readonly index: LogIndex };

/**
 * Carries out a decided swap from wherever it was interrupted, or takes it back when `isWanted`
 * says so (default: wanted). No store of the directory may be open. Idempotent. Rejects with
 * {@link SnapshotSwapError} when the directory makes no sense; then nothing was changed.
 */
export async function finishSwap(
  disk: Disk,
  directory: string,
  options: { isWanted?: (index: LogIndex) => boolean } = {},
): Promise<SwapOutcome> {
  const names = (await disk.list(directory)) ?? [];
  if (!names.includes(SWITCH_MARKER)) {
    await removeLeftovers(disk, directory, names);
    return { type: "none" };
  }
  const index = await readMarker(disk, `${directory}/${SWITCH_MARKER}`);
  const store = `${directory}/${STORE}`;
  const incoming = `${directory}/${incomingName(index)}`;
  const retired = `${directory}/${retiredName(index)}`;
  const hasStore = names.includes(STORE);
  const hasIncoming = names.includes(incomingName(index));
  const hasRetired = names.includes(retiredName(index));
  // Without the incoming store the swap had happened already.
  const wanted = !hasIncoming || options.isWanted === undefined || options.isWanted(index);
  if (wanted) {
    if (!hasStore && !hasIncoming) throw new SnapshotSwapError(`neither ${STORE} nor ${incomingName(index)} exists`);
    if (hasIncoming) {
      if (hasStore) {
        await disk.removeTree(retired);
        await disk.rename(store, retired);
        await disk.syncDirectory(directory);
      }
      await disk.rename(incoming, store);
    }
  } else if (!hasStore && hasRetired) {
    await disk.rename(retired, store);
  }
  // This also covers a rename by a process that was killed before its fsync.
  await disk.syncDirectory(directory);
  await disk.remove(`${directory}/${SWITCH_MARKER}`);
  await disk.syncDirectory(directory);
  await removeLeftovers(disk, directory, (await disk.list(directory)) ?? []);
  return { type: wanted ? "finished" : "discarded", index };
}

/** Removes only names that match exactly, because the directory may hold other files. */
async function removeLeftovers(disk: Disk, directory: string, names: readonly string[]): Promise<void> {
  for (const name of names) {
    if (name === MARKER_TMP) await disk.remove(`${directory}/${name}`);
    else if (INCOMING.test(name) || RETIRED.test(name)) await disk.removeTree(`${directory}/${name}`);
  }
}

/** One line of text and its checksum, so that an operator can read it. */
function encodeMarker(index: LogIndex): Uint8Array {
  const line = `holdfast switch to ${incomingName(index)}\n`;
  return utf8Bytes(`${line}${crc32(utf8Bytes(line)).toString(16).padStart(8, "0")}\n`);
}

async function readMarker(disk: Disk, path: string): Promise<LogIndex> {
  const file = await disk.open(path);
  let text: string;
  try {
    text = utf8Text(await file.read(0, 4096));
  } finally {
    await file.close();
  }
  const index = /^holdfast switch to db\.incoming-([0-9a-f]{16})\n[0-9a-f]{8}\n$/.exec(text)?.[1];
  if (index === undefined) throw new SnapshotSwapError(`${SWITCH_MARKER} is malformed`);
  const value = Number.parseInt(index, 16);
  // The file was fsynced before it was renamed, so no crash explains a mismatch.
  if (!Number.isSafeInteger(value) || utf8Text(encodeMarker(value)) !== text) throw new SnapshotSwapError(`${SWITCH_MARKER} is damaged`);
  return value;
}

/**
 * Temporary files that a crash can leave: a partly received etcd database (`etcd.part`) and, from
 * earlier builds, outgoing (`....snap.out.tmp`) and incoming (`....part`) snapshots.
 */
const SPOOLS = [/^etcd\.part$/, /^[0-9a-f]{16}-[0-9a-z]{1,32}\.snap\.out\.tmp$/, /^[0-9a-f]{16}-[0-9a-f]{64}\.part$/];

export async function removeSpools(disk: Disk, directory: string): Promise<void> {
  for (const name of (await disk.list(directory)) ?? []) {
    if (SPOOLS.some((spool) => spool.test(name))) await disk.remove(`${directory}/${name}`);
  }
}
