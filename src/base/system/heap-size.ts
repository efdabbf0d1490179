/** Chooses the sizes of V8's generations. The old one is the part of the heap that can run out. */
import { lateBuiltin } from "./builtin.ts";
import { memoryBytes, memoryKnownToNode } from "./memory.ts";
import { nodeOptions } from "./node-options.ts";

const MIB = 1024 ** 2;
/** Node's own choice is close enough up to here, which includes the default quota. */
const SMALL_HEAP_BYTES = 3 * 1024 * MIB;
const GAIN_MIN = 1.25;
const CLIENT_SEMI_SPACE_MIB_MAX = 8;

const HEAP_OPTION = /--(max[-_](?:old[-_]space[-_]size(?:[-_]percentage)?|heap[-_]size|semi[-_]space[-_]size))[= ]+"?([\d.]+)/g;

type HeapOption = "max-old-space-size" | "max-old-space-size-percentage" | "max-heap-size" | "max-semi-space-size";

/** The last value of each option that sizes the heap. V8 reads 0 as no choice. */
export function heapOptions(options = nodeOptions()): Partial<Record<HeapOption, number>> {
  const found = Array.from(options.matchAll(HEAP_OPTION), ([, name = "", value]) => [name.replaceAll("_", "-"), Number(value)]);
  return Object.fromEntries(found.filter(([, value]) => value !== 0));
}

function isHeapChosen(): boolean {
  return Object.keys(heapOptions()).some((name) => name !== "max-semi-space-size");
}

/**
 * The limit of this thread's old generation, which holds all data. V8 reports only the sum of both
 * generations, so this repeats its rules for the young one. The tests compare them with V8's.
 */
export function heapBytes(): number {
  const { heap_size_limit: whole } = lateBuiltin<typeof import("node:v8")>("node:v8").getHeapStatistics();
  const options = heapOptions();
  const knownMiB = memoryKnownToNode() / MIB;
  const percentage = options["max-old-space-size-percentage"];
  const oldMiB = percentage === undefined ? options["max-old-space-size"] : Math.floor((knownMiB * percentage) / 100);
  if (oldMiB !== undefined) return Math.min(whole, oldMiB * MIB);
  const wholeMiB = options["max-heap-size"];
  const { maxYoungGenerationSizeMb: threadMiB } =
    lateBuiltin<typeof import("node:worker_threads")>("node:worker_threads").resourceLimits ?? {};
  const byNode = threadMiB === undefined ? knownMiB / 128 : threadMiB / 3;
  const semiSpaceMiB = options["max-semi-space-size"] ?? Math.min(32, Math.max(2, wholeMiB === undefined ? byNode : wholeMiB / 32));
  // The young generation is three semi-spaces, whose size V8 rounds up to a power of two.
  return whole - 3 * 2 ** Math.ceil(Math.log2(semiSpaceMiB)) * MIB;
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
  if (wanted <= SMALL_HEAP_BYTES || isHeapChosen() || wanted <= current() * GAIN_MIN) return undefined;
  return Math.floor(wanted / MIB);
}

/**
 * Node's options for a heap that fits a limit which Node has not seen: a setting, or that of an
 * ancestor cgroup. These are the sizes that V8 chooses in a container with that limit.
 */
export function smallerHeapOptions(memory = memoryBytes(), known = memoryKnownToNode()): string | undefined {
  if (memory * GAIN_MIN >= known || memory / 2 > SMALL_HEAP_BYTES || isHeapChosen()) return undefined;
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
