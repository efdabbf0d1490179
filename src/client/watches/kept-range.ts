import { copyBytes } from "../../base/bytes/bytes.ts";
import type { KeyRange } from "../values/coding.ts";

/**
 * A copy for an object that outlives a call. Node cuts short Buffers from shared slabs of 64 KiB,
 * so an encoded key would keep its whole slab alive.
 */
export function keptRange({ key, rangeEnd }: KeyRange): KeyRange {
  return { key: copyBytes(key), rangeEnd: copyBytes(rangeEnd) };
}
