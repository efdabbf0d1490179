/** Chooses the sizes of V8's generations. The old one is the part of the heap that can run out. */
import { lateBuiltin } from "./builtin.ts";
import { memoryBytes, memoryKnownToNode } from "./memory.ts";

const MIB = 1024 ** 2;
/** Node's own choice is close enough up to here, which includes the default quota. */
const SMALL_HEAP_BYTES = 3 * 1024 * MIB;
const GAIN_MIN = 1.25;
const CLIENT_SEMI_SPACE_MIB_MAX = 8;

/** The size that `--max-old-space-size` sets, unless it is 0. The command line has precedence. */
export function chosenHeapBytes(nodeOptions = process.env.NODE_OPTIONS ?? "", execArgv = process.execArgv): number | undefined {
  const flags = [...[nodeOptions, ...execArgv].join(" ").matchAll(/--max[-_]old[-_]space[-_]size=([1-9]\d*)/g)];
  return Number(flags.at(-1)?.[1] ?? 0) * MIB || undefined;
}

export function heapBytes(): number {
  // This includes the young generation, which is negligible unless the old one was made small.
  const { heap_size_limit: whole } = lateBuiltin<typeof import("node:v8")>("node:v8").getHeapStatistics();
  return Math.min(whole, chosenHeapBytes() ?? whole);
}

/**
 * The heap in MiB that a member with this `--quota-backend-bytes` needs, if Node's choice is too
 * small. Node takes half of the memory of the machine or container, but at most 2 to 4 GB.
 *
 * Small keys with leases take about as much heap as quota. The other half of the memory is for the
 * index, caches and buffers. A size that the operator has chosen stays.
 */
export function largerHeapMiB(quotaBackendBytes: number, memory = memoryBytes(), current = heapBytes): number | undefined {
  const wanted = Math.min(memory / 2, quotaBackendBytes < 0 ? Number.POSITIVE_INFINITY : quotaBackendBytes * 1.5);
  if (wanted <= SMALL_HEAP_BYTES || chosenHeapBytes() !== undefined || wanted <= current() * GAIN_MIN) return undefined;
  return Math.floor(wanted / MIB);
}

/**
 * Node's options for a heap that fits a limit which Node has not seen: a setting, or that of an
 * ancestor cgroup. These are the sizes that V8 chooses in a container with that limit.
 */
export function smallerHeapOptions(memory = memoryBytes(), known = memoryKnownToNode()): string | undefined {
  if (memory * GAIN_MIN >= known || memory / 2 > SMALL_HEAP_BYTES || chosenHeapBytes() !== undefined) return undefined;
  const { old, semiSpace } = containerHeapMiB(memory);
  return `--max-old-space-size=${old} --max-semi-space-size=${semiSpace}`;
}

/**
 * The limit of a client thread's young generation, which V8 counts as three semi-spaces. Without
 * it, Node 24 keeps doubling them over minutes of steady load, although the thread's objects live
 * only for one call. `--max-semi-space-size` overrides it, also that of `smallerHeapOptions`.
 */
export function clientThreadYoungMiB(memory = memoryBytes()): number {
  return 3 * Math.min(CLIENT_SEMI_SPACE_MIB_MAX, containerHeapMiB(memory).semiSpace);
}

function containerHeapMiB(memory: number): { old: number; semiSpace: number } {
  const old = Math.max(256, Math.floor(memory / 2 / MIB));
  return { old, semiSpace: old === 256 ? 1 : Math.min(16, Math.floor(old / 128)) };
}
