/**
 * Finds the states in a data directory: the store, and leftovers of snapshot installation, healing
 * and snapshot transfers.
 */

import { ProtoDecodeError } from "../../../api/index.ts";
import { InvariantError } from "../../../base/assert.ts";
import type { Clock } from "../../../base/clock.ts";
import type { Disk } from "../../../base/disk.ts";
import { EtcdError } from "../../../base/errors.ts";
import { isDamage } from "../../../server/failures/damage.ts";
import { SnapshotCorruptError } from "../../../server/snapshots/errors.ts";
import { type SnapshotHeader, SnapshotReader } from "../../../server/snapshots/format.ts";
import { putFirstLink } from "../../../server/state/backend-writer.ts";
import { openState } from "../../../server/state/open-state.ts";
import type { State } from "../../../server/state/state.ts";
import { type Backend, createBatch, isReadFault } from "../../../storage/backend/index.ts";

/** Scratch stores. Changes to them never affect the member's directory. */
export interface Scratch {
  /**
   * A copy of the store in that directory. @throws the backend's errors, including corruption
   */
  copyOf(directory: string): Promise<Backend>;
  /**
   * What is left of a store that `copyOf` rejects or that cannot be read to its end: rows may be
   * missing, and deleted rows may reappear.
   */
  recoveredFrom(directory: string): Promise<Backend>;
  empty(): Promise<Backend>;
}

export interface StateSources {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly defer: (fn: () => void) => void;
  readonly scratch: Scratch;
}

const STORE = /^db(\.incoming-[0-9a-f]{16}|\.retired-[0-9a-f]{16})?$/;
const STATE_FILE = /\.(part|snap\.out\.tmp)$/;
const READ_BYTES = 128 * 1024;
/** Its magic, the frame of the first block, and the longest one. */
const HEADER_BYTES_MAX = 65 * 1024;

/** Paths of the stores and of the state snapshots below `directories`. */
export async function findStates(disk: Disk, directories: readonly string[]): Promise<{ stores: string[]; files: string[] }> {
  const stores: string[] = [];
  const files: string[] = [];
  for (const directory of directories) {
    for (const name of (await disk.list(directory)) ?? []) {
      if (STORE.test(name)) stores.push(`${directory}/${name}`);
      else if (STATE_FILE.test(name)) files.push(`${directory}/${name}`);
    }
  }
  return { stores, files };
}

/** True for data that is corrupt or unreadable, as opposed to a full disk. The report names it. */
export function isUnusable(error: unknown): error is Error {
  if (isDamage(error) || isReadFault(error) || error instanceof SnapshotCorruptError) return true;
  // Rows whose checksums match but whose contents are invalid.
  return error instanceof InvariantError || error instanceof SyntaxError || error instanceof ProtoDecodeError;
}

/**
 * The beginning of a state snapshot says which state it is; undefined for other files, and for one
 * that is cut off or damaged there.
 */
export async function stateHeader(disk: Disk, path: string): Promise<SnapshotHeader | undefined> {
  const file = await disk.open(path);
  const reader = new SnapshotReader();
  try {
    reader.push(await file.read(0, HEADER_BYTES_MAX));
  } catch (error) {
    if (!EtcdError.is(error)) throw error;
  } finally {
    await file.close();
  }
  return reader.header;
}

/**
 * The state in that file. @throws SnapshotCorruptError unless all of it is there and as it was
 * written
 */
export async function stateOfFile(sources: StateSources, path: string): Promise<State> {
  const backend = await sources.scratch.empty();
  const file = await sources.disk.open(path);
  try {
    let batch = createBatch();
    const reader = new SnapshotReader({
      rows: (rows) => {
        for (const [key, value] of rows) batch.put(key, value);
      },
    });
    const size = await file.sizeBytes();
    for (let at = 0; at < size; at += READ_BYTES) {
      reader.push(await file.read(at, READ_BYTES));
      await backend.write(batch);
      batch = createBatch();
    }
    const { header } = reader.end();
    putFirstLink(batch, header.index, header.term);
    await backend.write(batch);
  } catch (error) {
    await backend.close();
    throw error;
  } finally {
    await file.close();
  }
  return openState(sources, backend);
}
