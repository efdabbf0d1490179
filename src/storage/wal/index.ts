/** The write-ahead log (WAL), its salvage reader, and small files that are replaced atomically. */
export {
  WalClosedError,
  WalCorruptError,
  type WalDamage,
  WalExistsError,
  WalFailedError,
  WalMissingError,
  WalVersionError,
} from "./errors.ts";
export { type LogHole, type LogPiece, type LogPieces, loadEntries, type PlacedEntry, readPieces } from "./pieces.ts";
export { LOCK_NAME } from "./segment.ts";
export { readSnapshotFile, writeSnapshotFile } from "./snapshot-file.ts";
export { SpillFile } from "./spill-file.ts";
export {
  Wal,
  type WalAppend,
  type WalContents,
  type WalCreateOptions,
  type WalMetadata,
  type WalOptions,
  type WriteAheadLog,
} from "./wal.ts";
