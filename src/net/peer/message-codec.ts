/**
 * Raft messages and the other contents of peer frames as MessagePack records. The records' fields
 * and numbers are fixed by the protocol version and never negotiated inside the stream, so both
 * sides decode without state. Layout: docs/internals/peer-protocol.md, "Peer frames".
 *
 * Decoding checks every type and range (see pack-reader.ts), so that a malformed message ends as a
 * {@link PeerFrameError} and never reaches raft (failure catalogue BR22, I14).
 */
import { assert, unreachable } from "../../base/assert.ts";
import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { GrpcCode } from "../../base/errors.ts";
import { EtcdError } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import type { ConfState, Entry, EntryType, Message, SnapshotRequest } from "../../raft/index.ts";
import { errorFields, PeerFrameError } from "./errors.ts";
import { PackReader } from "./pack-reader.ts";
import { PackWriter } from "./pack-writer.ts";
import type { PeerRequestKind, SnapshotInfo } from "./transport.ts";

/**
 * Record numbers of protocol version 1; their fields are listed in docs/internals/peer-protocol.md.
 */
const Wire = {
  voteRequest: 0,
  voteResponse: 1,
  appendRequest: 2,
  appendResponse: 3,
  heartbeat: 4,
  heartbeatResponse: 5,
  snapshot: 6,
  propose: 7,
  readIndexRequest: 8,
  readIndexResponse: 9,
  transferLeader: 10,
  timeoutNow: 11,
  request: 12,
  error: 13,
  snapshotOffer: 14,
} as const;

const RECORD_OF: Readonly<Record<Message["type"], number>> = {
  "vote-request": Wire.voteRequest,
  "vote-response": Wire.voteResponse,
  "append-request": Wire.appendRequest,
  "append-response": Wire.appendResponse,
  heartbeat: Wire.heartbeat,
  "heartbeat-response": Wire.heartbeatResponse,
  snapshot: Wire.snapshot,
  propose: Wire.propose,
  "read-index-request": Wire.readIndexRequest,
  "read-index-response": Wire.readIndexResponse,
  "transfer-leader": Wire.transferLeader,
  "timeout-now": Wire.timeoutNow,
};

/** One shared writer suffices, because it never overwrites its results. */
const writer = new PackWriter();

const ENTRY_TYPES: readonly EntryType[] = ["normal", "conf-change"];

function entryTypeNumber(type: EntryType): number {
  return type === "normal" ? 0 : 1;
}

function entryTypeOf(number: number): EntryType {
  const type = ENTRY_TYPES[number];
  if (type === undefined) throw new PeerFrameError("unknown entry type");
  return type;
}

/** Never send a number that the peer would reject: it would close the connection on every retry. */
function counter(value: number): number {
  assert(Number.isSafeInteger(value) && value >= 0, "counter is not a non-negative safe integer");
  return value;
}

const ID_MAX = 0xffff_ffff_ffff_ffffn;

function id(value: bigint): bigint {
  assert(value >= 0n && value <= ID_MAX, "id is not an unsigned 64-bit integer");
  return value;
}

const MESSAGE_BYTES_BASE = 128;
const ENTRY_BYTES_BASE = 32;
const ARRAY_HEAD_BYTES_MAX = 5;
/** Upper bound for the fixed-size fields of records other than messages. */
const SMALL_BYTES_MAX = 64;

/** Upper bound of the encoded size of a message, without walking its bytes. */
export function messageBytesMax(message: Message): number {
  let bytes = MESSAGE_BYTES_BASE;
  if (message.type === "append-request" || message.type === "propose") {
    const { entries } = message;
    for (let i = 0; i < entries.length; i++) bytes += ENTRY_BYTES_BASE + (entries[i] as { data: Uint8Array }).data.length;
  } else if (message.type === "snapshot") {
    const { voters, votersOutgoing, learners, learnersNext } = message.snapshot.metadata.confState;
    bytes += 9 * (voters.length + votersOutgoing.length + learners.length + learnersNext.length);
  }
  return bytes;
}

function writeMessage(message: Message): void {
  writer.record(RECORD_OF[message.type]);
  writer.id(id(message.from));
  writer.id(id(message.to));
  writer.counter(counter(message.term));
  switch (message.type) {
    case "vote-request":
      writer.flag(message.pre);
      writer.counter(counter(message.lastIndex));
      writer.counter(counter(message.lastTerm));
      writer.counter(counter(message.commit));
      writer.counter(counter(message.commitTerm));
      writer.flag(message.transfer);
      return;
    case "vote-response":
      writer.flag(message.pre);
      writer.flag(message.granted);
      writer.counter(counter(message.commit));
      writer.counter(counter(message.commitTerm));
      return;
    case "append-request":
      writer.counter(counter(message.prevIndex));
      writer.counter(counter(message.prevTerm));
      writer.counter(counter(message.commit));
      writeEntries(message.entries, message.prevIndex);
      return;
    case "append-response":
      writer.flag(message.rejected);
      writer.counter(counter(message.index));
      writer.counter(counter(message.hintIndex));
      writer.counter(counter(message.hintTerm));
      return;
    case "heartbeat":
      writer.counter(counter(message.commit));
      writer.counter(counter(message.round));
      return;
    case "heartbeat-response":
      writer.counter(counter(message.round));
      return;
    case "snapshot":
      writeSnapshot(message);
      return;
    case "propose":
      writer.array(message.entries.length * 2);
      for (const entry of message.entries) {
        writer.counter(entryTypeNumber(entry.type));
        writer.bytes(entry.data);
      }
      return;
    case "read-index-request":
      writer.id(id(message.context));
      return;
    case "read-index-response":
      writer.id(id(message.context));
      writer.counter(counter(message.index));
      return;
    case "transfer-leader":
      writer.id(id(message.transferee));
      return;
    case "timeout-now":
      return;
    default:
      unreachable(message, "message type");
  }
}

/**
 * Flat triples of type, term and data. The index is not sent: the first entry follows prevIndex,
 * and so on.
 */
function writeEntries(entries: readonly Entry[], prevIndex: number): void {
  writer.array(entries.length * 3);
  let expected = prevIndex;
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i] as Entry;
    expected++;
    assert(entry.index === expected, "entries of an append are not contiguous");
    writer.counter(entryTypeNumber(entry.type));
    writer.counter(counter(entry.term));
    writer.bytes(entry.data);
  }
}

function writeSnapshot(message: SnapshotRequest): void {
  const { index, term, confState } = message.snapshot.metadata;
  writer.counter(counter(index));
  writer.counter(counter(term));
  writeIds(confState.voters);
  writeIds(confState.votersOutgoing);
  writeIds(confState.learners);
  writeIds(confState.learnersNext);
  writer.flag(confState.autoLeave);
}

function writeIds(ids: readonly bigint[]): void {
  writer.array(ids.length);
  for (const one of ids) writer.id(id(one));
}

/**
 * The body of a message frame: an array of records. `headerBytes` are left free in front for the
 * frame's header.
 */
export function encodeMessages(messages: readonly Message[], headerBytes = 0): Uint8Array {
  writer.start(messagesBytesMax(messages), headerBytes);
  writeMessages(messages);
  return writer.finish();
}

/** Like `encodeMessages`, in `memory`, which has space for the header and `messagesBytesMax`. */
export function encodeMessagesIn(memory: Uint8Array, messages: readonly Message[], headerBytes: number): Uint8Array {
  return writer.writeIn(memory, headerBytes, () => writeMessages(messages));
}

export function messagesBytesMax(messages: readonly Message[]): number {
  let bytesMax = ARRAY_HEAD_BYTES_MAX;
  for (let i = 0; i < messages.length; i++) bytesMax += messageBytesMax(messages[i] as Message);
  return bytesMax;
}

function writeMessages(messages: readonly Message[]): void {
  writer.array(messages.length);
  for (let i = 0; i < messages.length; i++) writeMessage(messages[i] as Message);
}

/**
 * Throws {@link PeerFrameError} when any message of the frame is malformed; then none of them may
 * be used.
 */
export function decodeMessages(body: Uint8Array): Message[] {
  const reader = new PackReader(body);
  const count = reader.arrayLength();
  const messages: Message[] = [];
  for (let i = 0; i < count; i++) messages.push(readMessage(reader));
  reader.end();
  return messages;
}

function readMessage(reader: PackReader): Message {
  const record = reader.record();
  if (record > Wire.timeoutNow) throw new PeerFrameError("not a message record");
  const from = memberId(reader);
  const to = memberId(reader);
  const term = reader.counter();
  switch (record) {
    case Wire.voteRequest: {
      const pre = reader.flag();
      const lastIndex = reader.counter();
      const lastTerm = reader.counter();
      const commit = reader.counter();
      const commitTerm = reader.counter();
      return { type: "vote-request", from, to, term, pre, lastIndex, lastTerm, commit, commitTerm, transfer: reader.flag() };
    }
    case Wire.voteResponse: {
      const pre = reader.flag();
      const granted = reader.flag();
      const commit = reader.counter();
      return { type: "vote-response", from, to, term, pre, granted, commit, commitTerm: reader.counter() };
    }
    case Wire.appendRequest: {
      const prevIndex = reader.counter();
      const prevTerm = reader.counter();
      const commit = reader.counter();
      if (prevTerm > term) throw new PeerFrameError("previous entry of a later term than its leader's");
      return {
        type: "append-request",
        from,
        to,
        term,
        prevIndex,
        prevTerm,
        commit,
        entries: readEntries(reader, prevIndex, prevTerm, term),
      };
    }
    case Wire.appendResponse: {
      const rejected = reader.flag();
      const index = reader.counter();
      const hintIndex = reader.counter();
      return { type: "append-response", from, to, term, rejected, index, hintIndex, hintTerm: reader.counter() };
    }
    case Wire.heartbeat: {
      const commit = reader.counter();
      return { type: "heartbeat", from, to, term, commit, round: reader.counter() };
    }
    case Wire.heartbeatResponse:
      return { type: "heartbeat-response", from, to, term, round: reader.counter() };
    case Wire.snapshot:
      return readSnapshot(reader, from, to, term);
    case Wire.propose: {
      const values = reader.arrayLength();
      if (values % 2 !== 0) throw new PeerFrameError("odd proposal list");
      const entries: { type: EntryType; data: Uint8Array }[] = [];
      for (let i = 0; i < values; i += 2) {
        const type = entryTypeOf(reader.counter());
        entries.push({ type, data: reader.bytes() });
      }
      return { type: "propose", from, to, term, entries };
    }
    case Wire.readIndexRequest:
      return { type: "read-index-request", from, to, term, context: reader.id() };
    case Wire.readIndexResponse: {
      const context = reader.id();
      return { type: "read-index-response", from, to, term, context, index: reader.counter() };
    }
    case Wire.transferLeader:
      return { type: "transfer-leader", from, to, term, transferee: memberId(reader) };
    case Wire.timeoutNow:
      return { type: "timeout-now", from, to, term };
    default:
      throw new PeerFrameError("not a message record");
  }
}

function memberId(reader: PackReader): MemberId {
  const value = reader.id();
  if (value === 0n) throw new PeerFrameError("member id 0");
  return value as MemberId;
}

/** Terms never decrease along a log (I5) and never pass the leader's. */
function readEntries(reader: PackReader, prevIndex: number, prevTerm: number, leaderTerm: number): Entry[] {
  const values = reader.arrayLength();
  if (values % 3 !== 0) throw new PeerFrameError("entry list not in triples");
  if (prevIndex + values / 3 > Number.MAX_SAFE_INTEGER) throw new PeerFrameError("index out of range");
  const entries: Entry[] = [];
  let termMin = Math.max(prevTerm, 1);
  for (let i = 0, index = prevIndex + 1; i < values; i += 3, index++) {
    const type = entryTypeOf(reader.counter());
    const term = reader.counter();
    if (term < termMin || term > leaderTerm) throw new PeerFrameError("entry terms out of order");
    termMin = term;
    entries.push({ term, index, type, data: reader.bytes() });
  }
  return entries;
}

function readSnapshot(reader: PackReader, from: MemberId, to: MemberId, term: number): SnapshotRequest {
  const index = reader.counter();
  const indexTerm = reader.counter();
  if (index === 0 || indexTerm === 0 || indexTerm > term) throw new PeerFrameError("snapshot position out of range");
  const voters = memberIds(reader);
  const votersOutgoing = memberIds(reader);
  const learners = memberIds(reader);
  const learnersNext = memberIds(reader);
  const confState: ConfState = { voters, votersOutgoing, learners, learnersNext, autoLeave: reader.flag() };
  return { type: "snapshot", from, to, term, snapshot: { metadata: { index, term: indexTerm, confState } } };
}

/** Ascending without duplicates. */
function memberIds(reader: PackReader): MemberId[] {
  const count = reader.arrayLength();
  const ids: MemberId[] = [];
  let last = 0n;
  for (let i = 0; i < count; i++) {
    const next = memberId(reader);
    if (next <= last) throw new PeerFrameError("member ids out of order");
    last = next;
    ids.push(next);
  }
  return ids;
}

/** Numbers on the wire; never reuse one. */
const REQUEST_KINDS: readonly PeerRequestKind[] = [
  "lease-renew",
  "lease-time-to-live",
  "member-promote",
  "hash-kv",
  "status",
  "progress-reset",
  "autopilot",
  "vitals",
  "join",
];

export function encodeRequest(sequence: number, kind: PeerRequestKind, body: Uint8Array, headerBytes = 0): Uint8Array {
  writer.start(SMALL_BYTES_MAX + body.length, headerBytes);
  writer.record(Wire.request);
  writer.counter(counter(sequence));
  writer.counter(REQUEST_KINDS.indexOf(kind));
  writer.bytes(body);
  return writer.finish();
}

/** `kind` is undefined when this build does not know it (a newer member sent it). */
export function decodeRequest(body: Uint8Array): { sequence: number; kind: PeerRequestKind | undefined; body: Uint8Array } {
  const reader = new PackReader(body);
  if (reader.record() !== Wire.request) throw new PeerFrameError("request record expected");
  const sequence = reader.counter();
  const kind = REQUEST_KINDS[reader.counter()];
  const bytes = reader.bytes();
  reader.end();
  return { sequence, kind, body: bytes };
}

/** Longest error text that travels, in UTF-8 bytes. */
const ERROR_TEXT_BYTES_MAX = 8192;

export function encodeError(sequence: number, error: unknown, headerBytes = 0): Uint8Array {
  const { reason, code, message } = errorFields(error);
  const reasonText = errorText(reason);
  const messageText = errorText(message);
  writer.start(SMALL_BYTES_MAX + reasonText.length + messageText.length, headerBytes);
  writer.record(Wire.error);
  writer.counter(counter(sequence));
  writer.counter(counter(code));
  writer.bytes(reasonText);
  writer.bytes(messageText);
  return writer.finish();
}

function errorText(text: string): Uint8Array {
  return utf8Bytes(text).subarray(0, ERROR_TEXT_BYTES_MAX);
}

export function decodeError(body: Uint8Array): { sequence: number; error: EtcdError } {
  const reader = new PackReader(body);
  if (reader.record() !== Wire.error) throw new PeerFrameError("error record expected");
  const sequence = reader.counter();
  const code = reader.counter();
  if (code < 1 || code > 16) throw new PeerFrameError("unknown error code");
  const reason = utf8Text(reader.bytes());
  const message = utf8Text(reader.bytes());
  reader.end();
  return { sequence, error: new EtcdError(reason, code as GrpcCode, message) };
}

const SNAPSHOT_ID_BYTES_MAX = 255;

export function encodeSnapshotOffer(info: SnapshotInfo, message: SnapshotRequest, headerBytes = 0): Uint8Array {
  const name = utf8Bytes(info.id);
  assert(name.length > 0 && name.length <= SNAPSHOT_ID_BYTES_MAX, "snapshot id is not 1 to 255 bytes long");
  writer.start(SMALL_BYTES_MAX + name.length + messageBytesMax(message), headerBytes);
  writer.record(Wire.snapshotOffer);
  writer.bytes(name);
  writer.counter(counter(info.sizeBytes));
  writeMessage(message);
  return writer.finish();
}

export function decodeSnapshotOffer(body: Uint8Array): { info: SnapshotInfo; message: SnapshotRequest } {
  const reader = new PackReader(body);
  if (reader.record() !== Wire.snapshotOffer) throw new PeerFrameError("snapshot offer expected");
  const name = reader.bytes();
  if (name.length === 0 || name.length > SNAPSHOT_ID_BYTES_MAX) throw new PeerFrameError("snapshot id out of range");
  const sizeBytes = reader.counter();
  const message = readMessage(reader);
  if (message.type !== "snapshot") throw new PeerFrameError("a snapshot offer carries another message");
  reader.end();
  return { info: { id: utf8Text(name), sizeBytes }, message };
}
