/**
 * The single message type of etcd's raft library. The encoder writes every scalar field, as etcd
 * 3.6 does. 3.7 omits some zero fields, and 3.5 also writes an empty snapshot. Every version reads
 * all of these forms.
 */
import { ProtoDecodeError } from "../../../api/wire/decode-error.ts";
import { Reader } from "../../../api/wire/reader.ts";
import { Writer } from "../../../api/wire/writer.ts";
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { type LogIndex, type MemberId, NO_MEMBER, type Term } from "../../../base/ids.ts";
import type { SnapshotMetadata } from "../../../raft/index.ts";
import {
  decodeSnapshotMetadata,
  type EtcdEntry,
  encodeSnapshot,
  readCounter,
  readEntry,
  writeEntry,
} from "../../../storage/etcd-compat/files/raft-messages.ts";

/** The message types sent between members. The other types are local. */
export const EtcdType = {
  propose: 2,
  append: 3,
  appendResponse: 4,
  vote: 5,
  voteResponse: 6,
  snapshot: 7,
  heartbeat: 8,
  heartbeatResponse: 9,
  transferLeader: 13,
  timeoutNow: 14,
  readIndex: 15,
  readIndexResponse: 16,
  preVote: 17,
  preVoteResponse: 18,
} as const;

export interface EtcdMessage {
  /** See {@link EtcdType}. */
  readonly type: number;
  readonly to: MemberId;
  readonly from: MemberId;
  readonly term: Term;
  readonly logTerm: Term;
  readonly index: LogIndex;
  readonly entries: readonly EtcdEntry[];
  readonly commit: LogIndex;
  /** `oldStore`: see `SnapshotSource`. What is decoded has an empty one. */
  readonly snapshot: { readonly metadata: SnapshotMetadata; readonly oldStore: Uint8Array } | undefined;
  readonly reject: boolean;
  readonly rejectHint: LogIndex;
  readonly context: Uint8Array;
}

const BYTES = 2;
const NO_ENTRIES: readonly EtcdEntry[] = Object.freeze([]);

/** Everything that is not named is 0 or empty. */
export function etcdMessage(
  type: number,
  { from, to }: { readonly from: MemberId; readonly to: MemberId },
  fields: Partial<EtcdMessage>,
): EtcdMessage {
  return {
    type,
    to,
    from,
    term: fields.term ?? 0,
    logTerm: fields.logTerm ?? 0,
    index: fields.index ?? 0,
    entries: fields.entries ?? NO_ENTRIES,
    commit: fields.commit ?? 0,
    snapshot: fields.snapshot,
    reject: fields.reject ?? false,
    rejectHint: fields.rejectHint ?? 0,
    context: fields.context ?? EMPTY_BYTES,
  };
}

/** etcd's link heartbeat, sent on an idle stream. No real raft message has zero `from` and `to`. */
export const SIGN_OF_LIFE = etcdMessage(EtcdType.heartbeat, { from: NO_MEMBER, to: NO_MEMBER }, {});

export function isSignOfLife({ type, from, to }: EtcdMessage): boolean {
  return type === EtcdType.heartbeat && from === NO_MEMBER && to === NO_MEMBER;
}

export function writeEtcdMessage(writer: Writer, message: EtcdMessage): void {
  const { entries, snapshot, context } = message;
  // The vote field, which etcd uses only in local messages.
  writer.number(13 * 8, 0);
  if (context.length > 0) writer.bytes(12 * 8 + BYTES, context);
  writer.number(11 * 8, message.rejectHint);
  writer.bool(10 * 8, message.reject);
  if (snapshot !== undefined) writer.bytes(9 * 8 + BYTES, encodeSnapshot(snapshot.oldStore, snapshot.metadata));
  writer.number(8 * 8, message.commit);
  for (let i = entries.length - 1; i >= 0; i--) {
    const end = writer.length;
    writeEntry(writer, entries[i] as EtcdEntry);
    writer.close(7 * 8 + BYTES, end);
  }
  writer.number(6 * 8, message.index);
  writer.number(5 * 8, message.logTerm);
  writer.number(4 * 8, message.term);
  writer.bigint(3 * 8, message.from);
  writer.bigint(2 * 8, message.to);
  writer.number(1 * 8, message.type);
}

export function encodeEtcdMessage(message: EtcdMessage): Uint8Array {
  const writer = new Writer(256);
  writeEtcdMessage(writer, message);
  return writer.detach();
}

/** Data of entries and the context are views. @throws ProtoDecodeError */
export function decodeEtcdMessage(bytes: Uint8Array): EtcdMessage {
  const reader = new Reader(bytes);
  const end = bytes.length;
  let type = 0;
  let to = 0n;
  let from = 0n;
  let term = 0;
  let logTerm = 0;
  let index = 0;
  let commit = 0;
  let reject = false;
  let rejectHint = 0;
  let context: Uint8Array = EMPTY_BYTES;
  let snapshot: EtcdMessage["snapshot"];
  const entries: EtcdEntry[] = [];
  while (reader.pos < end) {
    const tag = reader.tag(end);
    switch (tag) {
      case 1 * 8:
        type = reader.int32(end);
        break;
      case 2 * 8:
        to = reader.uint64(end);
        break;
      case 3 * 8:
        from = reader.uint64(end);
        break;
      case 4 * 8:
        term = readCounter(reader, end);
        break;
      case 5 * 8:
        logTerm = readCounter(reader, end);
        break;
      case 6 * 8:
        index = readCounter(reader, end);
        break;
      case 7 * 8 + BYTES: {
        const entryEnd = reader.open(end);
        entries.push(readEntry(reader, entryEnd));
        break;
      }
      case 8 * 8:
        commit = readCounter(reader, end);
        break;
      case 9 * 8 + BYTES: {
        const metadata = decodeSnapshotMetadata(reader.view(end));
        if (metadata.index > 0) snapshot = { metadata, oldStore: EMPTY_BYTES };
        break;
      }
      case 10 * 8:
        reject = reader.bool(end);
        break;
      case 11 * 8:
        rejectHint = readCounter(reader, end);
        break;
      case 12 * 8 + BYTES:
        context = reader.view(end);
        break;
      default:
        reader.skip(tag, end);
    }
  }
  if (type < 0) throw new ProtoDecodeError("invalid-wire-format");
  const ends = { from: from as MemberId, to: to as MemberId };
  return etcdMessage(type, ends, { term, logTerm, index, entries, commit, snapshot, reject, rejectHint, context });
}
