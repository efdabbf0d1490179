/** The JSON values that recipes keep for themselves, whatever the client's codec is. */
import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { EtcdClient } from "../client.ts";

/** A client with text keys and undecoded values. */
export type RecordClient = EtcdClient<Uint8Array, string>;

export function encodeRecord(record: object): Uint8Array {
  return utf8Bytes(JSON.stringify(record));
}

/** Returns no fields if another program has overwritten the value with something else. */
export function decodeRecord<T>(value: Uint8Array): Partial<T> {
  try {
    return Object(JSON.parse(utf8Text(value))) as Partial<T>;
  } catch {
    return {};
  }
}
