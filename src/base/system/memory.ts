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
