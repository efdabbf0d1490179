/**
 * Values of the rows: a checksum (4 bytes, big endian), then the KeyValue message exactly as etcd
 * stores it (fields in order of their numbers, zero fields left out; of a deletion only the key),
 * so that it can be copied into responses and HashKV is the same.
 *
 * The checksum is CRC-32 over the message, seeded with the position of the row, so that a row that
 * came back from another place does not pass either (test/failure-catalogue.md: BW16,
 * BW21).
 */
import type { KeyValue } from "../../api/index.ts";
import { readUint32, writeUint32 } from "../../base/bytes/big-endian.ts";
import { type ByteArena, SLAB_PIECE_MAX } from "../../base/bytes/byte-arena.ts";
import { crc32, crc32In, EMPTY_BYTES, type KeyString, keyStringIn } from "../../base/bytes/bytes.ts";
import { NO_LEASE } from "../../base/ids.ts";
import { RowCorruptError } from "../errors.ts";

/** Bytes of the checksum in front of the message. */
export const CHECKSUM_BYTES = 4;

const TAG_KEY = 10;
const TAG_CREATE = 16;
const TAG_MOD = 24;
const TAG_VERSION = 32;
const TAG_VALUE = 42;
const TAG_LEASE = 48;

const TWO_7 = 128;
const TWO_28 = 268435456;
const TWO_32 = 0x100000000;

function seedOf(main: number, sub: number, tombstone: boolean): number {
  const mixed = Math.imul(Math.floor(main / TWO_32) + 1, 0x9e3779b1) ^ (main >>> 0) ^ Math.imul(sub + 1, 0x85ebca6b);
  return (tombstone ? ~mixed : mixed) >>> 0;
}

function sizeOfNumber(value: number): number {
  if (value < TWO_28) return value < 0x80 ? 1 : value < 0x4000 ? 2 : value < 0x200000 ? 3 : 4;
  return 4 + sizeOfNumber(Math.floor(value / TWO_28));
}

/** Writes a varint and returns where it ends. */
function writeNumber(bytes: Uint8Array, at: number, value: number): number {
  let to = at;
  let rest = value;
  while (rest >= TWO_28) {
    bytes[to] = (rest % TWO_7) | 0x80;
    rest = Math.floor(rest / TWO_7);
    to += 1;
  }
  let small = rest | 0;
  while (small >= TWO_7) {
    bytes[to] = small | 0x80;
    small >>>= 7;
    to += 1;
  }
  bytes[to] = small;
  return to + 1;
}

/** Splits a lease ID into two 32-bit halves, because every step of bigint arithmetic allocates. */
const leaseHalves = new DataView(new ArrayBuffer(8));

/** The length of a KeyValue's last field. */
export function leaseFieldBytes(lease: bigint): number {
  if (lease === NO_LEASE) return 0;
  leaseHalves.setBigInt64(0, lease);
  const high = leaseHalves.getInt32(0);
  const bits = high === 0 ? 32 - Math.clz32(leaseHalves.getInt32(4)) : 64 - Math.clz32(high);
  return 1 + Math.ceil(bits / 7);
}

/** Writes a KeyValue's last field, and returns where it ends. */
export function writeLeaseField(bytes: Uint8Array, at: number, lease: bigint): number {
  if (lease === NO_LEASE) return at;
  leaseHalves.setBigInt64(0, lease);
  let high = leaseHalves.getInt32(0);
  let low = leaseHalves.getInt32(4);
  bytes[at] = TAG_LEASE;
  let to = at + 1;
  for (; high !== 0 || low >>> 7 !== 0; to += 1) {
    bytes[to] = low | 0x80;
    low = (low >>> 7) | (high << 25);
    high >>>= 7;
  }
  bytes[to] = low;
  return to + 1;
}

/**
 * The store's internal form of a key-value: the location of its encoded message, and its numeric
 * fields. The views that a KeyValue needs are created on first read, because they cost more than
 * most values and most writes are not read soon. It deliberately differs from a plain KeyValue
 * object, which is what responses contain.
 */
export class StoredPair implements KeyValue {
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
  readonly #bytes: Uint8Array;
  readonly #from: number;
  readonly #to: number;
  readonly #keyFrom: number;
  readonly #keyTo: number;
  readonly #valueFrom: number;
  readonly #valueTo: number;
  #kv: KeyValue | undefined = undefined;

  /**
   * The message is `bytes[from, to)`; the other places are inside it. Without a value, `valueFrom`
   * is `valueTo`.
   */
  constructor(
    bytes: Uint8Array,
    from: number,
    to: number,
    keyFrom: number,
    keyTo: number,
    valueFrom: number,
    valueTo: number,
    createRevision: number,
    modRevision: number,
    version: number,
    lease: bigint,
  ) {
    this.createRevision = createRevision;
    this.modRevision = modRevision;
    this.version = version;
    this.lease = lease;
    this.#bytes = bytes;
    this.#from = from;
    this.#to = to;
    this.#keyFrom = keyFrom;
    this.#keyTo = keyTo;
    this.#valueFrom = valueFrom;
    this.#valueTo = valueTo;
  }

  get wireLength(): number {
    return this.#to - this.#from;
  }

  get wireBytes(): Uint8Array {
    return view(this.#bytes, this.#from, this.#to);
  }

  get keyBytes(): Uint8Array {
    return view(this.#bytes, this.#keyFrom, this.#keyTo);
  }

  get keyString(): KeyString {
    return keyStringIn(this.#bytes, this.#keyFrom, this.#keyTo);
  }

  get valueBytes(): Uint8Array {
    return this.#valueFrom === this.#valueTo ? EMPTY_BYTES : view(this.#bytes, this.#valueFrom, this.#valueTo);
  }

  // The KeyValue fields as prototype getters, for responses too large to build a message per key.

  get key(): Uint8Array {
    return this.keyBytes;
  }

  get value(): Uint8Array {
    return this.valueBytes;
  }

  get wire(): Uint8Array {
    return this.wireBytes;
  }

  /** The message for a response, cached because reads repeat. Callers must not modify it. */
  get keyValue(): KeyValue {
    this.#kv ??= this.toKeyValue();
    return this.#kv;
  }

  /** A new message, including its wire form. Its fields are views of this object's memory. */
  toKeyValue(): KeyValue {
    return {
      key: this.keyBytes,
      createRevision: this.createRevision,
      modRevision: this.modRevision,
      version: this.version,
      value: this.valueBytes,
      lease: this.lease,
      wire: this.wireBytes,
    };
  }

  /**
   * A copy in memory of the arena. A large pair that has its buffer to itself is returned as it is.
   */
  unslabbed(arena: ByteArena): StoredPair {
    const size = this.wireLength;
    if (size > SLAB_PIECE_MAX && this.#bytes.buffer.byteLength <= size + CHECKSUM_BYTES) return this;
    arena.reserve(size);
    const { bytes, offset } = arena;
    bytes.set(this.wireBytes, offset);
    const moved = offset - this.#from;
    return new StoredPair(
      bytes,
      offset,
      offset + size,
      this.#keyFrom + moved,
      this.#keyTo + moved,
      this.#valueFrom + moved,
      this.#valueTo + moved,
      this.createRevision,
      this.modRevision,
      this.version,
      this.lease,
    );
  }
}

export interface PutRow {
  readonly row: Uint8Array;
  /** The message in it. */
  readonly wire: Uint8Array;
  readonly pair: StoredPair;
}

/** A view; Uint8Array even where the memory is a platform buffer. */
function view(bytes: Uint8Array, from: number, to: number): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset + from, to - from);
}

/** Writes at `from` the checksum of the message that follows it and ends at `to`. */
function writeChecksum(bytes: Uint8Array, from: number, to: number, seed: number): void {
  writeUint32(bytes, from, crc32In(bytes, from + CHECKSUM_BYTES, to, seed));
}

/** Encodes a put. Copies `key` and `value`; the result lives in the arena. */
export function encodePut(
  arena: ByteArena,
  key: Uint8Array,
  createRevision: number,
  main: number,
  sub: number,
  version: number,
  value: Uint8Array,
  lease: bigint,
): PutRow {
  const keyLength = key.length;
  const valueLength = value.length;
  let size = CHECKSUM_BYTES + keyOnlyBytes(keyLength, createRevision, main, version);
  if (valueLength > 0) size += 1 + sizeOfNumber(valueLength) + valueLength;
  size += leaseFieldBytes(lease);
  arena.reserve(size);
  const { bytes, offset } = arena;
  const start = offset + CHECKSUM_BYTES;
  const keyAt = writeKeyHead(bytes, start, keyLength);
  bytes.set(key, keyAt);
  let at = writeRevisions(bytes, keyAt + keyLength, createRevision, main, version);
  if (valueLength > 0) {
    bytes[at] = TAG_VALUE;
    at = writeNumber(bytes, at + 1, valueLength);
    bytes.set(value, at);
    at += valueLength;
  }
  const valueEnd = at;
  at = writeLeaseField(bytes, at, lease);
  const wire = arena.view(start, at);
  writeUint32(bytes, offset, crc32(wire, seedOf(main, sub, false)));
  return {
    row: arena.view(offset, at),
    wire,
    pair: new StoredPair(
      bytes,
      start,
      at,
      keyAt,
      keyAt + keyLength,
      valueEnd - valueLength,
      valueEnd,
      createRevision,
      main,
      version,
      lease,
    ),
  };
}

/** The length of a KeyValue without a value and a lease. */
export function keyOnlyBytes(keyLength: number, create: number, main: number, version: number): number {
  return 4 + sizeOfNumber(keyLength) + keyLength + sizeOfNumber(create) + sizeOfNumber(main) + sizeOfNumber(version);
}

/** Writes the start of a KeyValue, and returns where its key belongs. */
export function writeKeyHead(bytes: Uint8Array, start: number, keyLength: number): number {
  bytes[start] = TAG_KEY;
  return writeNumber(bytes, start + 1, keyLength);
}

/** Writes the fields between the key and the value, and returns where they end. */
export function writeRevisions(bytes: Uint8Array, keyEnd: number, create: number, main: number, version: number): number {
  let at = keyEnd;
  bytes[at] = TAG_CREATE;
  at = writeNumber(bytes, at + 1, create);
  bytes[at] = TAG_MOD;
  at = writeNumber(bytes, at + 1, main);
  bytes[at] = TAG_VERSION;
  return writeNumber(bytes, at + 1, version);
}

/** Builds a row from an already encoded message. Copies it into the arena without validating it. */
export function sealRow(arena: ByteArena, wire: Uint8Array, main: number, sub: number, tombstone: boolean): Uint8Array {
  const row = arena.take(CHECKSUM_BYTES + wire.length);
  row.set(wire, CHECKSUM_BYTES);
  writeChecksum(row, 0, row.length, seedOf(main, sub, tombstone));
  return row;
}

/** How long the row of a deletion is. */
export function tombstoneBytes(key: Pick<KeyString, "length">): number {
  return CHECKSUM_BYTES + 1 + sizeOfNumber(key.length) + key.length;
}

/** True for a pair as the store keeps it. */
export function isStoredPair(kv: KeyValue): kv is StoredPair {
  return kv instanceof StoredPair;
}

/** The same as a plain object. */
export function plainPair(kv: KeyValue): KeyValue {
  return isStoredPair(kv) ? kv.toKeyValue() : kv;
}

/** Encodes a deletion, in the arena. One char of `key` is one byte. */
export function encodeTombstone(arena: ByteArena, key: KeyString, main: number, sub: number): Uint8Array {
  const length = key.length;
  arena.reserve(tombstoneBytes(key));
  const { bytes, offset } = arena;
  const start = offset + CHECKSUM_BYTES;
  bytes[start] = TAG_KEY;
  const keyAt = writeNumber(bytes, start + 1, length);
  for (let i = 0; i < length; i += 1) bytes[keyAt + i] = key.charCodeAt(i);
  const end = keyAt + length;
  writeChecksum(bytes, offset, end, seedOf(main, sub, true));
  return arena.view(offset, end);
}

/** The message of a deletion, as stored and hashed. */
export function tombstoneWire(key: Uint8Array): Uint8Array {
  const head = 1 + sizeOfNumber(key.length);
  const wire = new Uint8Array(head + key.length);
  wire[0] = TAG_KEY;
  writeNumber(wire, 1, key.length);
  wire.set(key, head);
  return wire;
}

/**
 * Reads rows that came back from the backend. Strict: anything but what `encodePut` and
 * `encodeTombstone` write is corruption. The fields of the reader hold the last row ("registers"),
 * because a scan of millions of rows makes no objects that it does not keep.
 */
export class RowReader {
  /** The key's offsets in the row. */
  keyFrom = 0;
  keyTo = 0;
  create = 0;
  version = 0;
  valueFrom = 0;
  valueTo = 0;
  lease: bigint = NO_LEASE;

  #at = 0;

  /** Checks and takes apart the value of the row at that position. @throws RowCorruptError */
  read(row: Uint8Array, main: number, sub: number, tombstone: boolean): void {
    if (row.length < CHECKSUM_BYTES + 3) this.#fail(main, sub, "is too short");
    this.readApart(readUint32(row, 0), row, CHECKSUM_BYTES, row.length, main, sub, tombstone);
  }

  /** Like `read`, for a row whose message is `bytes[from, to)`. @throws RowCorruptError */
  readApart(checksum: number, bytes: Uint8Array, from: number, to: number, main: number, sub: number, tombstone: boolean): void {
    if (crc32In(bytes, from, to, seedOf(main, sub, tombstone)) !== checksum) this.#fail(main, sub, "has a wrong checksum");
    this.readMessage(bytes, from, to, main, sub, tombstone);
  }

  /**
   * The same for the message in `row[from, end)`, without a checksum in front of it. @throws
   * RowCorruptError
   */
  readMessage(row: Uint8Array, from: number, end: number, main: number, sub: number, tombstone: boolean): void {
    this.#at = from;
    if (row[this.#at] !== TAG_KEY) this.#fail(main, sub, "has no key");
    this.#at += 1;
    const keyLength = this.#number(row);
    this.keyFrom = this.#at;
    this.keyTo = this.#at + keyLength;
    this.#at = this.keyTo;
    this.create = 0;
    this.version = 0;
    this.valueFrom = 0;
    this.valueTo = 0;
    this.lease = NO_LEASE;
    if (keyLength === 0 || this.keyTo > end) this.#fail(main, sub, "has no key");
    if (tombstone) {
      if (this.#at !== end) this.#fail(main, sub, "is a deletion with a value");
      return;
    }
    this.create = this.#field(row, TAG_CREATE);
    const modRevision = this.#field(row, TAG_MOD);
    this.version = this.#field(row, TAG_VERSION);
    if (modRevision !== main || this.create === 0 || this.create > main || this.version === 0)
      this.#fail(main, sub, "is not the row of its position");
    // Another message may follow this one, so check against `end`.
    if (this.#at < end && row[this.#at] === TAG_VALUE) {
      this.#at += 1;
      const length = this.#number(row);
      if (length === 0) this.#fail(main, sub, "has an odd value");
      this.valueFrom = this.#at;
      this.valueTo = this.#at + length;
      this.#at = this.valueTo;
    }
    if (this.#at < end && row[this.#at] === TAG_LEASE) {
      this.#at += 1;
      this.lease = this.#readLease(row);
    }
    if (this.#at !== end) this.#fail(main, sub, "does not end where it should");
  }

  keyString(row: Uint8Array): KeyString {
    return keyStringIn(row, this.keyFrom, this.keyTo);
  }

  /**
   * The pair of the row that was read last, whose message is `row[from, to)`. It keeps `row` alive.
   */
  pair(row: Uint8Array, main: number, from: number = CHECKSUM_BYTES, to: number = row.length): StoredPair {
    const { keyFrom, keyTo, valueFrom, valueTo, create, version, lease } = this;
    return new StoredPair(row, from, to, keyFrom, keyTo, valueFrom, valueTo, create, main, version, lease);
  }

  #fail(main: number, sub: number, problem: string): never {
    throw new RowCorruptError({ main, sub, problem });
  }

  #field(row: Uint8Array, tag: number): number {
    if (row[this.#at] !== tag) return 0;
    this.#at += 1;
    return this.#number(row);
  }

  /** A varint below 2^53; 0, which no caller accepts, if it is none. */
  #number(row: Uint8Array): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 8; i += 1) {
      const byte = row[this.#at];
      if (byte === undefined) return 0;
      this.#at += 1;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value <= Number.MAX_SAFE_INTEGER ? value : 0;
      scale *= TWO_7;
    }
    return 0;
  }

  #readLease(row: Uint8Array): bigint {
    let value = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const byte = row[this.#at];
      if (byte === undefined) break;
      this.#at += 1;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return BigInt.asIntN(64, value);
    }
    this.#at = -1;
    return NO_LEASE;
  }
}

/** Reads the key from a row's value without verifying the checksum. */
export function keyIn(row: Uint8Array): KeyString {
  let at = CHECKSUM_BYTES + 1;
  let length = 0;
  for (let scale = 1; at < row.length; scale *= TWO_7) {
    const byte = row[at] as number;
    at += 1;
    length += (byte & 0x7f) * scale;
    if (byte < 0x80) break;
  }
  return keyStringIn(row, at, Math.min(at + length, row.length));
}
