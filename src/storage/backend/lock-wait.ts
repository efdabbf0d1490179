/**
 * Waits for a locked data directory, because a member may start while its previous process is still
 * shutting down.
 */

import { pauseUnlessAborted } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { type DirectoryLock, lockDirectories, type MemberDirectories } from "./directory-lock.ts";
import { DataDirectoryLockedError } from "./errors.ts";
import { systemFileLocks } from "./file-lock.ts";

export interface LockWait {
  readonly clock: Clock;
  /** 0 means do not wait. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Called once, when there is something to wait for. */
  readonly onWait?: (error: DataDirectoryLockedError) => void;
}

const RETRY_MS = 100;

/**
 * Calls `open` until it finds the directories free. @throws DataDirectoryLockedError when the time
 * is up; the signal's reason; what `open` throws else
 */
export async function whenUnlocked<T>(open: () => Promise<T>, { clock, timeoutMs, signal, onWait }: LockWait): Promise<T> {
  const deadline = clock.monotonicMs() + timeoutMs;
  for (let tries = 0; ; tries += 1) {
    try {
      return await open();
    } catch (error) {
      if (!(error instanceof DataDirectoryLockedError) || clock.monotonicMs() >= deadline) throw error;
      if (tries === 0) onWait?.(error);
    }
    await pauseUnlessAborted(clock, RETRY_MS, signal);
    signal?.throwIfAborted();
  }
}

/** For a member that starts. @throws as {@link whenUnlocked} */
export async function lockForMember(
  directories: MemberDirectories,
  logger: Logger,
  wait: Omit<LockWait, "onWait">,
): Promise<DirectoryLock> {
  const files = systemFileLocks();
  if (files === undefined) {
    logger.warn(
      { platform: process.platform, arch: process.arch },
      "fs-native-extensions has no file locks for this machine; the member ends when this process closes a copy of its lock",
    );
  }
  let waited = false;
  const lock = await whenUnlocked(() => lockDirectories(directories, files), {
    ...wait,
    onWait: (error) => {
      waited = true;
      logger.warn({ lock: error.directory, "timeout-ms": wait.timeoutMs }, "another process uses the data directory; waiting for its end");
    },
  });
  if (waited) logger.info({ "data-dir": directories.data }, "the other process has left the data directory");
  return lock;
}
