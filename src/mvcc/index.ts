/** The multi-version key-value store. */

export { OBJECT_COPIES } from "./answer-budget.ts";
export { ExecutionFailedError, RowCorruptError } from "./errors.ts";
export { hasUnfinishedCompaction } from "./history/compaction.ts";
export { compactionMarks, EtcdRows, parseRevisionKey, REVISION_ROWS, revisionKey } from "./history/etcd-form.ts";
export type { HistoryLimits, HistoryPage } from "./history/history.ts";
export type { HistorySize } from "./history/history-sizes.ts";
export type { HistoryView } from "./history/history-view.ts";
export type { RevisionSlice, RevisionViewInterface } from "./history/revision-view.ts";
export { weightOfKeys } from "./key-index/key-weight.ts";
export type { ChangedTogether, DeletedKey, KnownChange } from "./key-index/known-changes.ts";
export type { RowTotals } from "./open.ts";
export { checkDeleteRange, checkPut, checkRange, checkTxn, TXN_DEPTH_MAX } from "./requests/checks.ts";
export { type AnyRead, BYTES_PER_KEY, costOf, returnsMany } from "./requests/estimates.ts";
export type { Write, WriteRequest } from "./requests/prefetch.ts";
export { isEncodable, type RangeCursor } from "./requests/range-cursor.ts";
export { bumpMark, NO_BUMP } from "./rows/bump-mark.ts";
export { HistoryHash, type RevisionHash } from "./rows/hash.ts";
export type { RevisionPosition } from "./rows/revision.ts";
export { ROW_KEY_BYTES } from "./rows/revision.ts";
export { isStoredPair, plainPair } from "./rows/row.ts";
export { RowList } from "./rows/row-list.ts";
export type { RowLoad } from "./rows/rows.ts";
export { type SavedIndex, SavedIndexError } from "./saved-index.ts";
export { MvccStore, type MvccStoreInterface } from "./store.ts";
export type { StoreBrowser } from "./store-browser.ts";
export type {
  Attachment,
  ExecutedEvent,
  LeaseView,
  ManyEvents,
  MvccEvent,
  MvccOptions,
  Prepared,
  ReadOptions,
  WriteOutcome,
} from "./types.ts";
export type { PrefixMeter } from "./usage/prefix-meters.ts";
export type { Usage } from "./usage/usage-report.ts";
