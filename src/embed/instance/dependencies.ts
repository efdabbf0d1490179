/**
 * Supplies a server instance with the system's clock, disk, locks and store, or the injected ones.
 */

import type { Disk } from "../../base/disk.ts";
import { systemClock } from "../../base/system/clock.ts";
import { systemDisk } from "../../base/system/disk.ts";
import { SystemMemoryGauge } from "../../base/system/memory-gauge.ts";
import { realTimers } from "../../base/system/timers.ts";
import type { ResolvedConfig } from "../../config/config.ts";
import type { ServerDependencies } from "../../server/index.ts";
import { MemoryBackend, openStoreDirectory } from "../../storage/backend/index.ts";
import { lockForMember } from "../../storage/backend/lock-wait.ts";
import type { EmbedContext } from "./context.ts";
import { closeFilesToOthers } from "./private-files.ts";

export function serverDependencies(context: EmbedContext, lockTimeoutMs: number): ServerDependencies {
  const { server: config, injected } = context.config;
  const { passwords } = injected;
  const realClock = systemClock();
  return {
    clock: context.clock.background ?? context.clock,
    realMs: () => realClock.monotonicMs(),
    realWallMs: context.ownsHeap ? undefined : () => context.clock.wallMs() - (context.clock.fakedMs?.() ?? 0),
    random: context.random,
    disk: context.disk,
    logger: context.logger,
    lockDirectories: (directories) =>
      lockForMember(directories, context.logger, { clock: context.clock, timeoutMs: lockTimeoutMs, signal: context.signal }),
    openBackend: async (directory, guard) => {
      if (config.inMemory) return new MemoryBackend();
      const backend = await openStoreDirectory(directory, {
        guard,
        upgrade: context.logger,
        segmentBytes: segmentBytesFor(config.quotaBackendBytes),
        onDiskRead: (ms) => context.metrics.diskReadSeconds.observe(ms / 1000),
      });
      await closeFilesToOthers(directory);
      return backend;
    },
    defer: deferOf(context.config),
    // Shared by all instances, so it is closed only after the last one.
    ...(passwords === undefined
      ? {}
      : {
          passwords: {
            hash: (password, salt, signal) => passwords.hash(password, salt, signal),
            verify: (password, hash, signal) => passwords.verify(password, hash, signal),
            close: () => Promise.resolve(),
          },
        }),
    memory: new SystemMemoryGauge({ isShared: !context.ownsHeap, memoryBytes: context.config.memory.limitBytes }),
    pool: context.pool,
    scheduler: context.scheduler,
    tokens: context.tokens,
  };
}

/** The store's own sizes begin at 4 MiB. With those, a small quota would not bound the disk space. */
function segmentBytesFor(quotaBytes: number): number | undefined {
  return quotaBytes > 0 && quotaBytes < 64 * 1024 ** 2 ? Math.max(256 * 1024, Math.floor(quotaBytes / 16)) : undefined;
}

export function deferOf({ injected }: ResolvedConfig): ServerDependencies["defer"] {
  return injected.defer ?? ((fn) => void realTimers.setImmediate(fn));
}

export function diskOf({ server, injected }: ResolvedConfig): Disk {
  const disk = injected.disk ?? systemDisk();
  return server.unsafeNoFsync ? withoutSync(disk) : disk;
}

/** `--unsafe-no-fsync`: a power failure may lose what was acknowledged. */
function withoutSync(disk: Disk): Disk {
  const nothing = (): Promise<void> => Promise.resolve();
  return {
    ...disk,
    syncDirectory: nothing,
    async open(path, options) {
      const file = await disk.open(path, options);
      return {
        read: (position, length, isUrgent) => file.read(position, length, isUrgent),
        readNow: file.readNow?.bind(file),
        readCached: file.readCached?.bind(file),
        write: (position, bytes) => file.write(position, bytes),
        writeNow: (position, bytes) => file.writeNow(position, bytes),
        sync: nothing,
        syncNow: () => undefined,
        sizeBytes: () => file.sizeBytes(),
        truncate: (sizeBytes) => file.truncate(sizeBytes),
        close: () => file.close(),
      };
    },
  };
}
