/** Small protobuf messages field by field, for the few kinds that only etcd's files have. */
import { ProtoDecodeError } from "../../../api/wire/decode-error.ts";
import { Reader } from "../../../api/wire/reader.ts";

export interface Field {
  readonly number: number;
  /**
   * A number as it is on the wire, or a view of bytes; undefined for the wire types that none of
   * these messages has.
   */
  readonly value: bigint | Uint8Array | undefined;
}

/** @throws ProtoDecodeError */
export function* fieldsOf(bytes: Uint8Array): Generator<Field, void, undefined> {
  const reader = new Reader(bytes);
  const end = bytes.length;
  while (reader.pos < end) {
    const tag = reader.tag(end);
    const number = tag >>> 3;
    if ((tag & 7) === 0) yield { number, value: reader.uint64(end) };
    else if ((tag & 7) === 2) yield { number, value: reader.view(end) };
    else {
      reader.skip(tag, end);
      yield { number, value: undefined };
    }
  }
}

/** Terms and indexes count from 1, so they never reach 2^53. @throws ProtoDecodeError */
export function counterOf(value: Field["value"]): number {
  const number = Number(idOf(value));
  if (!Number.isSafeInteger(number)) throw new ProtoDecodeError("invalid-wire-format");
  return number;
}

/** @throws ProtoDecodeError */
export function idOf(value: Field["value"]): bigint {
  if (typeof value !== "bigint") throw new ProtoDecodeError("invalid-wire-format");
  return value;
}

/** @throws ProtoDecodeError */
export function bytesOf(value: Field["value"]): Uint8Array {
  if (!(value instanceof Uint8Array)) throw new ProtoDecodeError("invalid-wire-format");
  return value;
}
