import { totalmem } from "node:os";

/**
 * How much memory this process may use: what the machine has, or the container (cgroup v1 and v2)
 * if that is less.
 */
export function memoryBytes(): number {
  const machine = totalmem();
  // 0 or more than there is: no limit.
  const limit = process.constrainedMemory();
  return limit > 0 && limit < machine ? limit : machine;
}

/** Node's code and stacks, which V8 does not report. */
const RUNTIME_BYTES = 48 * 1024 ** 2;

/** The part of `memory` that is left for the heap and buffers. */
export function usableBytes(memory: number): number {
  return Math.max(memory - RUNTIME_BYTES, RUNTIME_BYTES);
}
