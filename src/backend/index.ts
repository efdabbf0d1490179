export type { Backend, BackendBatch, BackendIterator, BackendOperation, BackendRange, BackendRow } from "./backend.ts";
export { createBatch } from "./batch.ts";
export { type DirectoryLock, lockDirectories, lockForReading, type MemberDirectories } from "./directory-lock.ts";
export {
  BackendClosedError,
  BackendCorruptError,
  BackendFailedError,
  BackendReadError,
  DataDirectoryLockedError,
  DirectoryLostError,
} from "./errors.ts";
export { type FileLocks, systemFileLocks } from "./file-lock.ts";
export { LevelBackend, type LevelBackendOptions } from "./level.ts";
export { openCopy, recoverCopy } from "./level-copy.ts";
export { MemoryBackend, MemoryStorage } from "./memory.ts";
export { isLinkKey, isWrittenOnce, linkKey, RowSpace, sequenceOfLink } from "./row-spaces.ts";
