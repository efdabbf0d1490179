/**
 * Divides the memory of the machine or container among a member's caches and queues. The stored
 * data gets the rest, which `server/space/memory-monitor.ts` enforces.
 */
import { MESSAGE_BYTES_MAX } from "../base/net/message-limits.ts";
import { DATA_SHARE, usableBytes } from "../base/system/memory.ts";
import type { ServerConfig } from "../server/config/config.ts";

const MIB = 1024 ** 2;

export interface MemoryBudget extends Pick<ServerConfig, "valueCacheBytes" | "rangeCacheBytes" | "limits"> {
  readonly limitBytes: number;
  /** The capacity of the pool for bytes in flight. */
  readonly poolBytes: number;
}

export function memoryBudget(memory: number): MemoryBudget {
  const share = (parts: number, mebibytesMax: number): number => Math.min(mebibytesMax * MIB, Math.floor(usableBytes(memory) / parts));
  return {
    limitBytes: memory,
    poolBytes: Math.round(usableBytes(memory) * (1 - DATA_SHARE)),
    valueCacheBytes: share(16, 64),
    rangeCacheBytes: share(16, 256),
    limits: {
      logBytesMax: share(12, 256),
      unappliedBytesMax: share(8, 128),
      uncommittedBytesMax: share(4, 64),
      pendingBytesMax: share(16, 64),
      recentEventsBytesMax: share(32, 8),
      watcherBytesMax: share(4, 2048),
      responseBytesMax: Math.min(MESSAGE_BYTES_MAX, share(2, 2048)),
      // A power of two, like the buffers that hold the pieces.
      responsePieceBytes: Math.max(MIB / 4, 2 ** Math.floor(Math.log2(share(512, 1)))),
    },
  };
}
