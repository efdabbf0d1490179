/**
 * The raft messages stored in etcd's files: entries, hard state and configuration. A missing field
 * is 0. The encoder writes every scalar field, as etcd 3.5 and 3.6 do, and 3.7 reads that too.
 */
import { ProtoDecodeError } from "../../../api/wire/decode-error.ts";
import { Reader } from "../../../api/wire/reader.ts";
import { Writer } from "../../../api/wire/writer.ts";
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { compareIds, type LogIndex, type MemberId, type Term } from "../../../base/ids.ts";
import type { ConfState, HardState, SnapshotMetadata } from "../../../raft/entry.ts";
import { bytesOf, counterOf, fieldsOf, idOf } from "./fields.ts";

/**
 * An entry as etcd's log has it. The data of a configuration change is a {@link EtcdConfChange}.
 */
export interface EtcdEntry {
  readonly type: "normal" | "conf-change";
  readonly term: Term;
  readonly index: LogIndex;
  readonly data: Uint8Array;
}

/** Always a single change. The member's other attributes are JSON in `context`. */
export interface EtcdConfChange {
  /** The request id, which the proposer waits on. */
  readonly id: bigint;
  readonly kind: "add-voter" | "remove" | "update" | "add-learner";
  readonly memberId: MemberId;
  readonly context: Uint8Array;
}

const BYTES = 2;
const ENTRY_TYPES = ["normal", "conf-change"] as const;
const CHANGE_KINDS = ["add-voter", "remove", "update", "add-learner"] as const;

/**
 * @throws ProtoDecodeError, also for an entry that etcd never writes (a joint configuration change)
 */
export function decodeEntry(bytes: Uint8Array): EtcdEntry {
  const entry = readEntry(new Reader(bytes), bytes.length);
  if (entry.index === 0 || entry.term === 0) throw new ProtoDecodeError("invalid-wire-format");
  return entry;
}

/**
 * An entry that ends at `end`. One that is only proposed has no place yet: its term and index are
 * 0. `data` is a view. @throws ProtoDecodeError
 */
export function readEntry(reader: Reader, end: number): EtcdEntry {
  let type: EtcdEntry["type"] | undefined = "normal";
  let term = 0;
  let index = 0;
  let data: Uint8Array = EMPTY_BYTES;
  while (reader.pos < end) {
    const tag = reader.tag(end);
    if (tag === 1 * 8) type = ENTRY_TYPES[reader.counterUnsigned(end)];
    else if (tag === 2 * 8) term = readCounter(reader, end);
    else if (tag === 3 * 8) index = readCounter(reader, end);
    else if (tag === 4 * 8 + BYTES) data = reader.view(end);
    else reader.skip(tag, end);
  }
  if (type === undefined) throw new ProtoDecodeError("invalid-wire-format");
  return { type, term, index, data };
}

/** A term or index. These count from 1, so they never reach 2^53. @throws ProtoDecodeError */
export function readCounter(reader: Reader, end: number): number {
  const value = reader.counterUnsigned(end);
  // The reader saturates at this value.
  if (value === Number.MAX_SAFE_INTEGER) throw new ProtoDecodeError("invalid-wire-format");
  return value;
}

/** Writes no tag or length. The writer works backwards, so the caller writes those next. */
export function writeEntry(writer: Writer, { type, term, index, data }: EtcdEntry): void {
  if (data.length > 0) writer.bytes(4 * 8 + BYTES, data);
  writer.number(3 * 8, index);
  writer.number(2 * 8, term);
  writer.number(1 * 8, ENTRY_TYPES.indexOf(type));
}

/** @throws ProtoDecodeError */
export function decodeHardState(bytes: Uint8Array): HardState {
  let term = 0;
  let vote = 0n;
  let commit = 0;
  for (const { number, value } of fieldsOf(bytes)) {
    if (number === 1) term = counterOf(value);
    else if (number === 2) vote = idOf(value);
    else if (number === 3) commit = counterOf(value);
  }
  return { term, vote: vote as MemberId, commit };
}

export function encodeHardState({ term, vote, commit }: HardState): Uint8Array {
  const writer = new Writer(64);
  writer.number(3 * 8, commit);
  writer.bigint(2 * 8, vote);
  writer.number(1 * 8, term);
  return writer.copy();
}

/** @throws ProtoDecodeError, also for a joint configuration, which etcd never has */
export function decodeConfState(bytes: Uint8Array): ConfState {
  const voters: MemberId[] = [];
  const learners: MemberId[] = [];
  for (const { number, value } of fieldsOf(bytes)) {
    if (number === 1) voters.push(idOf(value) as MemberId);
    else if (number === 2) learners.push(idOf(value) as MemberId);
    else if (number === 3 || number === 4) throw new ProtoDecodeError("invalid-wire-format");
  }
  return { voters: voters.sort(compareIds), votersOutgoing: [], learners: learners.sort(compareIds), learnersNext: [], autoLeave: false };
}

export function encodeConfState(confState: ConfState): Uint8Array {
  const { voters, learners, votersOutgoing, learnersNext, autoLeave } = confState;
  const writer = new Writer(256);
  writer.bool(5 * 8, autoLeave);
  for (const [number, ids] of [
    [4, learnersNext],
    [3, votersOutgoing],
    [2, learners],
    [1, voters],
  ] as const) {
    for (const id of [...ids].reverse()) writer.bigint(number * 8, id);
  }
  return writer.copy();
}

/** A snapshot as the log records it. */
export interface SnapshotRecord {
  readonly index: LogIndex;
  readonly term: Term;
  /** etcd 3.4 and older did not record it. */
  readonly confState: ConfState | undefined;
}

/** @throws ProtoDecodeError */
export function decodeSnapshotRecord(bytes: Uint8Array): SnapshotRecord {
  let index = 0;
  let term = 0;
  let confState: ConfState | undefined;
  for (const { number, value } of fieldsOf(bytes)) {
    if (number === 1) index = counterOf(value);
    else if (number === 2) term = counterOf(value);
    else if (number === 3) confState = decodeConfState(bytesOf(value));
  }
  return { index, term, confState };
}

export function encodeSnapshotRecord({ index, term, confState }: SnapshotMetadata): Uint8Array {
  const writer = new Writer(256);
  writer.bytes(3 * 8 + BYTES, encodeConfState(confState));
  writer.number(2 * 8, term);
  writer.number(1 * 8, index);
  return writer.copy();
}

/** A snapshot as its file has it: `data` is the old store of version 2, as JSON. */
export function encodeSnapshot(data: Uint8Array, { index, term, confState }: SnapshotMetadata): Uint8Array {
  const writer = new Writer(4096);
  const end = writer.length;
  writer.number(3 * 8, term);
  writer.number(2 * 8, index);
  writer.bytes(1 * 8 + BYTES, encodeConfState(confState));
  writer.close(2 * 8 + BYTES, end);
  writer.bytes(1 * 8 + BYTES, data);
  return writer.copy();
}

/** What a snapshot holds, without its `data`. @throws ProtoDecodeError */
export function decodeSnapshotMetadata(bytes: Uint8Array): SnapshotMetadata {
  let index = 0;
  let term = 0;
  let confState: ConfState = decodeConfState(EMPTY_BYTES);
  for (const snapshot of fieldsOf(bytes)) {
    if (snapshot.number !== 2) continue;
    for (const { number, value } of fieldsOf(bytesOf(snapshot.value))) {
      if (number === 1) confState = decodeConfState(bytesOf(value));
      else if (number === 2) index = counterOf(value);
      else if (number === 3) term = counterOf(value);
    }
  }
  return { index, term, confState };
}

/** `data` of a snapshot. @throws ProtoDecodeError */
export function snapshotData(bytes: Uint8Array): Uint8Array {
  let data: Uint8Array = EMPTY_BYTES;
  for (const { number, value } of fieldsOf(bytes)) if (number === 1) data = bytesOf(value);
  return data;
}

/** The data of a configuration change. @throws ProtoDecodeError */
export function decodeConfChange(bytes: Uint8Array): EtcdConfChange {
  let id = 0n;
  let kind: EtcdConfChange["kind"] | undefined = "add-voter";
  let memberId = 0n;
  let context: Uint8Array = EMPTY_BYTES;
  for (const { number, value } of fieldsOf(bytes)) {
    if (number === 1) id = idOf(value);
    else if (number === 2) kind = CHANGE_KINDS[counterOf(value)];
    else if (number === 3) memberId = idOf(value);
    else if (number === 4) context = bytesOf(value);
  }
  if (kind === undefined || memberId === 0n) throw new ProtoDecodeError("invalid-wire-format");
  return { id, kind, memberId: memberId as MemberId, context };
}

export function encodeConfChange({ id, kind, memberId, context }: EtcdConfChange): Uint8Array {
  const writer = new Writer(64 + context.length);
  if (context.length > 0) writer.bytes(4 * 8 + BYTES, context);
  writer.bigint(3 * 8, memberId);
  writer.number(2 * 8, CHANGE_KINDS.indexOf(kind));
  writer.bigint(1 * 8, id);
  return writer.copy();
}
