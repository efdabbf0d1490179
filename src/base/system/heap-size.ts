/** The size of V8's old generation, which is the part of the heap that can run out. */
import { lateBuiltin } from "./builtin.ts";

const MIB = 1024 ** 2;

/** The size that `--max-old-space-size` sets, or undefined. The command line has precedence. */
export function chosenHeapBytes(nodeOptions = process.env.NODE_OPTIONS ?? "", execArgv = process.execArgv): number | undefined {
  const flags = [...[nodeOptions, ...execArgv].join(" ").matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)];
  return Number(flags.at(-1)?.[1] ?? 0) * MIB || undefined;
}

export function heapBytes(): number {
  // This includes the young generation, which is negligible unless the old one was made small.
  const { heap_size_limit: whole } = lateBuiltin<typeof import("node:v8")>("node:v8").getHeapStatistics();
  return Math.min(whole, chosenHeapBytes() ?? whole);
}

/**
 * The heap for a store of `quotaBytes` in a process that may use `memory`. History of small values
 * takes about as much heap as quota. The other half of the memory is for keys, caches and buffers.
 */
export function wantedHeapBytes(memory: number, quotaBytes: number): number {
  return Math.floor(Math.min(memory / 2, quotaBytes * 1.5));
}
