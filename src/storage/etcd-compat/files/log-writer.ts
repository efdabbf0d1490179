/**
 * Writes a complete etcd WAL: its owner, hard state, starting snapshot and the entries after that.
 */
import { Writer } from "../../../api/wire/writer.ts";
import type { HardState, SnapshotMetadata } from "../../../raft/entry.ts";
import { segmentName } from "../../wal/segment.ts";
import { encodeOwner, type LogOwner, RecordType, RecordWriter } from "./log-record.ts";
import { type EtcdEntry, encodeHardState, encodeSnapshotRecord, writeEntry } from "./raft-messages.ts";

/** The first file of a log. Its index is below that of any snapshot. */
export const FIRST_SEGMENT = segmentName(0, 0);

export interface FirstSegment {
  readonly owner: LogOwner;
  readonly hardState: HardState;
  readonly snapshot: SnapshotMetadata;
  /** The contiguous entries after the snapshot. */
  readonly entries: readonly EtcdEntry[];
}

export function encodeFirstSegment({ owner, hardState, snapshot, entries }: FirstSegment): Uint8Array {
  const records = new RecordWriter();
  records.add(RecordType.metadata, encodeOwner(owner));
  // Each log of etcd begins with this one.
  const beginning: SnapshotMetadata = { ...snapshot, index: 0, term: 0, confState: { ...snapshot.confState, voters: [], learners: [] } };
  records.add(RecordType.snapshot, encodeSnapshotRecord(beginning));
  records.add(RecordType.snapshot, encodeSnapshotRecord(snapshot));
  for (const entry of entries) records.add(RecordType.entry, entryBytes(entry));
  records.add(RecordType.state, encodeHardState(hardState));
  return records.bytes();
}

function entryBytes(entry: EtcdEntry): Uint8Array {
  const writer = new Writer(entry.data.length + 64);
  writeEntry(writer, entry);
  return writer.copy();
}
