/**
 * Receives a snapshot from an etcd member. A bbolt file cannot be parsed as a stream, so it is
 * spooled to disk and then read.
 */
import type { MemberRecord } from "../../api/member-change.ts";
import type { Clock } from "../../base/clock.ts";
import type { Disk } from "../../base/disk.ts";
import { hexId } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { ConfState, SnapshotMetadata } from "../../raft/index.ts";
import { BoltFile, sourceOf } from "../../storage/etcd-compat/bolt/index.ts";
import { readContents } from "./database-contents.ts";
import { SnapshotCorruptError } from "./errors.ts";
import { readClusterMetadata, withMembers } from "./etcd-metadata.ts";
import type { IncomingStore } from "./incoming-store.ts";
import { fillStore } from "./new-store.ts";

export interface EtcdStateOptions {
  readonly disk: Disk;
  /** The directory of the live store. */
  readonly directory: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly defer: (fn: () => void) => void;
  readonly signal: AbortSignal;
  /** The members that the receiver knows, for records that the database lacks. */
  readonly knownMembers: readonly MemberRecord[];
  readonly openStore: (index: number, sizeBytes: number) => Promise<IncomingStore>;
}

export const ETCD_SPOOL = "etcd.part";

/**
 * Rejects with SnapshotCorruptError or other errors of damage, with NoRoomError, the disk's or the
 * stream's error: nothing is left then.
 */
export async function takeEtcdState(
  chunks: AsyncIterable<Uint8Array>,
  expected: SnapshotMetadata,
  options: EtcdStateOptions,
): Promise<{ readonly store: IncomingStore; readonly sizeBytes: number }> {
  const { disk, directory, signal, openStore } = options;
  const path = `${directory}/${ETCD_SPOOL}`;
  await disk.remove(path);
  const file = await disk.open(path, { create: true });
  try {
    let sizeBytes = 0;
    for await (const chunk of chunks) {
      signal.throwIfAborted();
      await file.write(sizeBytes, chunk);
      sizeBytes += chunk.length;
    }
    const database = await BoltFile.open(sourceOf(file, sizeBytes));
    const { metadata } = await readClusterMetadata(database);
    const { index, term } = metadata.position;
    if (index !== expected.index || term !== expected.term)
      throw new SnapshotCorruptError(
        `it is of entry ${index} of term ${term}, but entry ${expected.index} of term ${expected.term} was announced`,
      );
    const members = membersOf(expected.confState, [...metadata.members, ...options.knownMembers]);
    const contents = await readContents(database, options);
    const store = await openStore(index, contents.rowBytes);
    try {
      await fillStore(
        store.backend,
        { file: database, contents, metadata: { ...withMembers(metadata, members), etcdRules: true } },
        options,
      );
      return { store, sizeBytes };
    } catch (error) {
      await store.remove();
      throw error;
    }
  } finally {
    await file.close();
    await disk.remove(path);
  }
}

/**
 * The leader's configuration decides: the database of an etcd before 3.7 may list other members.
 * @throws SnapshotCorruptError
 */
function membersOf({ voters, learners }: ConfState, stored: readonly MemberRecord[]): MemberRecord[] {
  return [...voters, ...learners].map((id) => {
    const record = stored.find((member) => member.id === id);
    if (record === undefined) throw new SnapshotCorruptError(`its database has no record of member ${hexId(id)}`);
    return { ...record, isLearner: learners.includes(id) };
  });
}
