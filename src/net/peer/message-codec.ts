/**
 * Raft messages and the other contents of peer frames as MessagePack records. The records' fields
 * and numbers are fixed by the protocol version and never negotiated inside the stream, so both
 * sides decode without state. Layout: src/net/peer/protocol.md, "Peer frames".
 *
 * msgpackr encodes them. Decoding is our own, and checks every type and range (see pack-reader.ts),
 * so that a malformed message ends as a {@link PeerFrameError} and never reaches raft (failure
 * catalogue BR22, I14).
 */
// This entry is a copy without the native addon, and without the extensions that a program adds.
import { Packr, RESET_BUFFER_MODE } from "msgpackr/index-no-eval";
import { assert, unreachable } from "../../base/assert.ts";
import { concatBytes, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { GrpcCode } from "../../base/errors.ts";
import { EtcdError } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import type { ConfState, Entry, EntryType, Message, SnapshotRequest } from "../../raft/index.ts";
import { errorFields, PeerFrameError } from "./errors.ts";
import { PackReader } from "./pack-reader.ts";
import type { PeerRequestKind, SnapshotInfo } from "./transport.ts";

const HEAD = ["from", "to", "term"];

/**
 * The records of protocol version 1, in the order of their numbers. msgpackr finds each by its
 * fields.
 */
const RECORDS = {
  voteRequest: [...HEAD, "pre", "lastIndex", "lastTerm", "commit", "commitTerm", "transfer"],
  voteResponse: [...HEAD, "pre", "granted", "commit", "commitTerm"],
  appendRequest: [...HEAD, "prevIndex", "prevTerm", "commit", "entries"],
  appendResponse: [...HEAD, "rejected", "index", "hintIndex", "hintTerm"],
  heartbeat: [...HEAD, "commit", "round"],
  heartbeatResponse: [...HEAD, "round"],
  snapshot: [...HEAD, "index", "indexTerm", "voters", "votersOutgoing", "learners", "learnersNext", "autoLeave"],
  propose: [...HEAD, "entries"],
  readIndexRequest: [...HEAD, "context"],
  readIndexResponse: [...HEAD, "context", "index"],
  transferLeader: [...HEAD, "transferee"],
  timeoutNow: HEAD,
  request: ["sequence", "kind", "body"],
  error: ["sequence", "code", "reason", "message"],
  snapshotOffer: ["id", "sizeBytes", "message"],
};

const Wire = Object.fromEntries(Object.keys(RECORDS).map((name, number) => [name, number])) as Record<keyof typeof RECORDS, number>;
const packr = new Packr({ structures: Object.values(RECORDS) });

const ENTRY_TYPES: readonly EntryType[] = ["normal", "conf-change"];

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

/** The fields must be those of `RECORDS`, in their order. */
function recordOf(message: Message): object {
  const [from, to, term] = [id(message.from), id(message.to), counter(message.term)];
  switch (message.type) {
    case "vote-request": {
      const { pre, transfer } = message;
      const [lastIndex, lastTerm, commit, commitTerm] = [message.lastIndex, message.lastTerm, message.commit, message.commitTerm].map(
        counter,
      );
      return { from, to, term, pre, lastIndex, lastTerm, commit, commitTerm, transfer };
    }
    case "vote-response": {
      const { pre, granted, commit, commitTerm } = message;
      return { from, to, term, pre, granted, commit: counter(commit), commitTerm: counter(commitTerm) };
    }
    case "append-request": {
      const { prevIndex, prevTerm, commit } = message;
      const entries = flatEntries(message.entries, prevIndex);
      return { from, to, term, prevIndex: counter(prevIndex), prevTerm: counter(prevTerm), commit: counter(commit), entries };
    }
    case "append-response": {
      const { rejected, index, hintIndex, hintTerm } = message;
      return { from, to, term, rejected, index: counter(index), hintIndex: counter(hintIndex), hintTerm: counter(hintTerm) };
    }
    case "heartbeat":
      return { from, to, term, commit: counter(message.commit), round: counter(message.round) };
    case "heartbeat-response":
      return { from, to, term, round: counter(message.round) };
    case "snapshot": {
      const { index, term: indexTerm, confState: conf } = message.snapshot.metadata;
      const [voters, votersOutgoing, learners, learnersNext] = [conf.voters, conf.votersOutgoing, conf.learners, conf.learnersNext].map(
        (ids) => ids.map(id),
      );
      const position = { index: counter(index), indexTerm: counter(indexTerm) };
      return { from, to, term, ...position, voters, votersOutgoing, learners, learnersNext, autoLeave: conf.autoLeave };
    }
    case "propose": {
      const entries: unknown[] = [];
      for (const { type, data } of message.entries) entries.push(ENTRY_TYPES.indexOf(type), data);
      return { from, to, term, entries };
    }
    case "read-index-request":
      return { from, to, term, context: id(message.context) };
    case "read-index-response":
      return { from, to, term, context: id(message.context), index: counter(message.index) };
    case "transfer-leader":
      return { from, to, term, transferee: id(message.transferee) };
    case "timeout-now":
      return { from, to, term };
    default:
      return unreachable(message, "message type");
  }
}

/**
 * Triples of type, term and data. The index is not sent: the first entry follows prevIndex, and so
 * on.
 */
function flatEntries(entries: readonly Entry[], prevIndex: number): unknown[] {
  const flat: unknown[] = [];
  let expected = prevIndex;
  for (const { index, type, term, data } of entries) {
    expected += 1;
    assert(index === expected, "entries of an append are not contiguous");
    flat.push(ENTRY_TYPES.indexOf(type), counter(term), data);
  }
  return flat;
}

/** The result is in msgpackr's shared buffer. Copy it immediately. */
function pack(value: object): Uint8Array {
  return packr.pack(value, RESET_BUFFER_MODE);
}

function encode(value: object, headerBytes: number): Uint8Array {
  return concatBytes([new Uint8Array(headerBytes), pack(value)]);
}

/**
 * The body of a message frame: an array of records. `headerBytes` are left free in front for the
 * frame's header.
 */
export function encodeMessages(messages: readonly Message[], headerBytes = 0): Uint8Array {
  return encode(messages.map(recordOf), headerBytes);
}

/** Like `encodeMessages`, in `memory`, which has space for the header and `messagesBytesMax`. */
export function encodeMessagesIn(memory: Uint8Array, messages: readonly Message[], headerBytes: number): Uint8Array {
  const body = pack(messages.map(recordOf));
  memory.set(body, headerBytes);
  return memory.subarray(0, headerBytes + body.length);
}

export function messagesBytesMax(messages: readonly Message[]): number {
  let bytesMax = ARRAY_HEAD_BYTES_MAX;
  for (let i = 0; i < messages.length; i++) bytesMax += messageBytesMax(messages[i] as Message);
  return bytesMax;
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
  return encode({ sequence: counter(sequence), kind: REQUEST_KINDS.indexOf(kind), body }, headerBytes);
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
  return encode({ sequence: counter(sequence), code: counter(code), reason: errorText(reason), message: errorText(message) }, headerBytes);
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
  return encode({ id: name, sizeBytes: counter(info.sizeBytes), message: recordOf(message) }, headerBytes);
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
