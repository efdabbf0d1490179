/**
 * In stores written by earlier builds, two versions of a row may be split across adjacent tables
 * (level.ts). That is harmless until a compaction moves only one of the tables. LevelDB reports the
 * first and last key of each table, and rewriting such a row supersedes both versions.
 */
import { latin1Bytes } from "../../../base/bytes/bytes.ts";

const LEVEL = /^--- level (\d+) ---$/;
/** Number and size, then the first and the last key, each with its sequence number and kind. */
const TABLE = /^ \d+:\d+\['(.*)' @ \d+ : \d \.\. '(.*)' @ \d+ : \d\]$/;
const ESCAPED = /\\x([0-9a-f]{2})/g;

/** The keys of rows split across two tables, from LevelDB's property `leveldb.sstables`. */
export function splitRows(tables: string): Uint8Array[] {
  const keys: Uint8Array[] = [];
  let isSorted = false;
  let last: string | undefined;
  for (const line of tables.split("\n")) {
    const level = LEVEL.exec(line)?.[1];
    if (level !== undefined) {
      // Level 0 is safe, because its tables are always searched newest first.
      isSorted = level !== "0";
      last = undefined;
    }
    const table = TABLE.exec(line);
    if (!isSorted || table === null) continue;
    if (table[1] === last) keys.push(keyOf(table[1] as string));
    last = table[2];
  }
  return keys;
}

/**
 * Unprintable bytes appear as `\x0a`. A key that contains such text literally is misread as another
 * key, and rewriting that one is harmless.
 */
function keyOf(text: string): Uint8Array {
  return latin1Bytes(text.replace(ESCAPED, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))));
}
