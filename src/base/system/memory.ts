import { totalmem } from "node:os";
import { cgroupMemoryLimit } from "./cgroup.ts";

/** Node's code and stacks, which V8 does not report. */
const RUNTIME_BYTES = 48 * 1024 ** 2;
export const MEMORY_BYTES_MIN = 2 * RUNTIME_BYTES;
/** The stored data and the caches may take this share of the usable memory. */
export const DATA_SHARE = 0.8;

let chosenBytes: number | undefined;
let cgroupBytes: number | undefined;

/** The memory from which Node has sized its heap. It sees only the process's own cgroup. */
export function memoryKnownToNode(): number {
  // 0: no limit.
  return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
}

/** How much memory this process may use: the least of the machine and its cgroups. */
export function memoryBytes(): number {
  cgroupBytes ??= cgroupMemoryLimit();
  return chosenBytes ?? Math.min(memoryKnownToNode(), cgroupBytes);
}

/** For a process that is a member and nothing else. Its threads and its heap then follow too. */
export function limitProcessMemory(bytes: number): void {
  chosenBytes = bytes;
}

/** The part of `memory` that is left for the heap and buffers. */
export function usableBytes(memory: number): number {
  return Math.max(memory - RUNTIME_BYTES, RUNTIME_BYTES);
}

/**
 * A worker thread and its garbage take up to 40 MB, which the memory gauge does not see and a forced
 * collection does not free. A process of less than 384 MiB has no space for that.
 */
export function hasMemoryForWorker(): boolean {
  return memoryBytes() >= 384 * 1024 ** 2;
}
