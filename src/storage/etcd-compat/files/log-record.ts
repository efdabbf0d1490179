/**
 * Records of etcd's write-ahead log (etcd-compat/formats.md, "Data of etcd"). In front of
 * each is its length in 8 bytes, little-endian: the lower 56 bits count the message; if that is no
 * multiple of 8, the highest byte is 0x80 + the number of zeros that follow it. Checksums are
 * CRC-32C over the data of all records so far.
 */
import { ProtoDecodeError } from "../../../api/wire/decode-error.ts";
import { Reader } from "../../../api/wire/reader.ts";
import { Writer } from "../../../api/wire/writer.ts";
import { concatBytes, EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { crc32c } from "../../../base/bytes/crc32c.ts";
import type { ClusterId, MemberId } from "../../../base/ids.ts";
import { fieldsOf, idOf } from "./fields.ts";

export const LENGTH_BYTES = 8;

/** `crc` begins each file and repeats the sum so far. */
export const RecordType = { metadata: 1, entry: 2, state: 3, crc: 4, snapshot: 5 } as const;

export interface LogRecord {
  readonly type: number;
  readonly crc: number;
  readonly data: Uint8Array;
}

/** Decodes a record's length field. A `length` of 0 marks the end of the log. */
export function decodeLength(bytes: Uint8Array): { readonly length: number; readonly padding: number } {
  const view = new DataView(bytes.buffer, bytes.byteOffset, LENGTH_BYTES);
  const high = view.getUint32(4, true);
  const padding = high >= 0x80000000 ? (high >>> 24) & 7 : 0;
  return { length: (high & 0xffffff) * 2 ** 32 + view.getUint32(0, true), padding };
}

/** @throws ProtoDecodeError */
export function decodeRecord(bytes: Uint8Array): LogRecord {
  let type = 0;
  let crc = 0;
  let data: Uint8Array = EMPTY_BYTES;
  const reader = new Reader(bytes);
  const end = bytes.length;
  while (reader.pos < end) {
    const tag = reader.tag(end);
    if (tag === 1 * 8) type = reader.counterUnsigned(end);
    else if (tag === 2 * 8) crc = reader.counterUnsigned(end);
    else if (tag === 3 * 8 + 2) data = reader.view(end);
    // A known field with another wire type is damage.
    else if (tag >>> 3 <= 3) throw new ProtoDecodeError("invalid-wire-format");
    else reader.skip(tag, end);
  }
  if (crc > 0xffffffff) throw new ProtoDecodeError("invalid-wire-format");
  return { type, crc, data };
}

/** Writes consecutive records from the start of a log. */
export class RecordWriter {
  readonly #parts: Uint8Array[] = [];
  #crc = 0;

  constructor() {
    this.#put(RecordType.crc, undefined);
  }

  add(type: number, data: Uint8Array): void {
    this.#crc = crc32c(data, this.#crc);
    this.#put(type, data);
  }

  bytes(): Uint8Array {
    return concatBytes(this.#parts);
  }

  #put(type: number, data: Uint8Array | undefined): void {
    const writer = new Writer();
    if (data !== undefined) writer.bytes(3 * 8 + 2, data);
    writer.number(2 * 8, this.#crc);
    writer.number(1 * 8, type);
    const { length } = writer;
    const padding = (8 - (length % 8)) % 8;
    const framed = new Uint8Array(LENGTH_BYTES + length + padding);
    new DataView(framed.buffer).setUint32(0, length, true);
    if (padding > 0) framed[7] = 0x80 | padding;
    framed.set(writer.view(), LENGTH_BYTES);
    this.#parts.push(framed);
  }
}

/** Whose log it is. */
export interface LogOwner {
  readonly memberId: MemberId;
  readonly clusterId: ClusterId;
}

/** @throws ProtoDecodeError */
export function decodeOwner(bytes: Uint8Array): LogOwner {
  let memberId = 0n;
  let clusterId = 0n;
  for (const { number, value } of fieldsOf(bytes)) {
    if (number === 1) memberId = idOf(value);
    else if (number === 2) clusterId = idOf(value);
  }
  return { memberId: memberId as MemberId, clusterId: clusterId as ClusterId };
}

export function encodeOwner({ memberId, clusterId }: LogOwner): Uint8Array {
  const writer = new Writer(64);
  writer.bigint(2 * 8, clusterId);
  writer.bigint(1 * 8, memberId);
  return writer.copy();
}
