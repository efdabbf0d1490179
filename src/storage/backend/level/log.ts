/** The record format of LevelDB's logs and of its manifest: doc/log_format.md of LevelDB. */
import { concatBytes } from "../../../base/bytes/bytes.ts";
import { maskedSum, uint32 } from "./format.ts";

const BLOCK_BYTES = 32_768;
const HEADER_BYTES = 7;
/** Kinds of fragments. Those in the middle of a record are 3. */
const WHOLE = 1;
const FIRST = 2;
const LAST = 4;

/** The intact records of a file, and `undefined` wherever damaged or torn bytes are skipped. */
export function* logRecords(bytes: Uint8Array): Generator<Uint8Array | undefined> {
  let parts: Uint8Array[] = [];
  for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
    const left = BLOCK_BYTES - (at % BLOCK_BYTES);
    if (left < HEADER_BYTES) {
      at += left;
      continue;
    }
    const length = (bytes[at + 4] as number) | ((bytes[at + 5] as number) << 8);
    const kind = bytes[at + 6] as number;
    const end = at + HEADER_BYTES + length;
    if (end > Math.min(at + left, bytes.length) || kind === 0 || maskedSum(bytes, at + 6, end) !== uint32(bytes, at)) {
      // Only the next block is known to begin with a fragment.
      parts = [];
      at += left;
      yield undefined;
      continue;
    }
    const begins = kind === WHOLE || kind === FIRST;
    if (begins) parts = [];
    if (begins || parts.length > 0) parts.push(bytes.subarray(at + HEADER_BYTES, end));
    if (parts.length > 0 && (kind === WHOLE || kind === LAST)) {
      yield concatBytes(parts);
      parts = [];
    }
    at = end;
  }
}
