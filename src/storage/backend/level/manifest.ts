/** Which files belong to a LevelDB store. The format is that of db/version_edit.cc of LevelDB. */
import { Cursor } from "./format.ts";
import { logRecords } from "./log.ts";

/** Sizes in bytes, by the number in the file's name. */
export type LiveTables = ReadonlyMap<number, number>;

export interface Manifest {
  readonly tables: LiveTables;
  /** Of the oldest log whose rows are not in tables yet; 0 before the first log. */
  readonly logNumber: number;
}

const Tag = {
  comparator: 1,
  logNumber: 2,
  nextFile: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedTable: 6,
  newTable: 7,
  previousLog: 9,
} as const;

/** Of a closed store. Undefined when it is damaged; a torn last record is what a crash leaves. */
export function parseManifest(bytes: Uint8Array): Manifest | undefined {
  const tables = new Map<number, number>();
  let logNumber: number | undefined;
  let isTorn = false;
  for (const record of logRecords(bytes)) {
    if (record === undefined) {
      isTorn = true;
      continue;
    }
    if (isTorn) return undefined;
    // A record lists its deleted tables first, so a table that moves to another level stays.
    for (const edit = new Cursor(record); edit.at < record.length;) {
      const tag = edit.number();
      if (tag === Tag.comparator) {
        edit.take(edit.number());
        continue;
      }
      // For the last three kinds, a level.
      const value = edit.number();
      if (tag === Tag.logNumber) logNumber = value;
      else if (tag === Tag.compactPointer) edit.take(edit.number());
      else if (tag === Tag.deletedTable) tables.delete(edit.number());
      else if (tag === Tag.newTable) {
        tables.set(edit.number(), edit.number());
        // Its first and its last key.
        edit.take(edit.number());
        edit.take(edit.number());
      } else if (tag !== Tag.nextFile && tag !== Tag.lastSequence && tag !== Tag.previousLog) return undefined;
    }
  }
  return logNumber === undefined ? undefined : { tables, logNumber };
}

/** Of an open store, from LevelDB's property `leveldb.sstables`. */
export function parseLiveTables(property: string): LiveTables {
  return new Map(Array.from(property.matchAll(/^ (\d+):(\d+)\[/gm), ([, number, size]) => [Number(number), Number(size)]));
}
