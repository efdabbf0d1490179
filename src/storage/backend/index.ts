/** The store interface, its implementations, and the locks of its directories. */
export type {
  Backend,
  BackendBatch,
  BackendIterator,
  BackendOperation,
  BackendRange,
  BackendRow,
  RowVisitor,
} from "./backend.ts";
export { createBatch } from "./batch.ts";
export { type DirectoryLock, lockDirectories, lockForReading, type MemberDirectories } from "./directory-lock.ts";
export {
  BackendClosedError,
  BackendCorruptError,
  BackendFailedError,
  BackendReadError,
  DataDirectoryLockedError,
  DirectoryLostError,
  isReadFault,
} from "./errors.ts";
export { type FileLocks, systemFileLocks } from "./file-lock.ts";
export { MemoryBackend, MemoryStorage } from "./memory.ts";
export { FORMAT_3_KEY, isLinkKey, isWrittenOnce, linkKey, RowSpace, sequenceOfLink } from "./row-spaces.ts";
export { copyAllRows, slicesOf } from "./slices.ts";
export { openCopy, openScratchStore, openStoreDirectory, recoverCopy } from "./store-directory.ts";
