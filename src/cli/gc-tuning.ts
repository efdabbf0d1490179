/**
 * Sizes V8's two generations by the member's load. It forces no collection. Without the first two
 * rules, a small member takes much more memory than etcd (`npm run bench -- everyday`).
 *
 * - Any steady load or short burst would grow the young generation, which rarely shrinks again.
 * - Under a light load, V8 would let 64 MB of unused buffers accumulate, and the C library would
 *   keep their pages.
 * - V8 runs a full collection when allocations since the last reach a share of the heap size, and
 *   it counts off-heap memory, which holds all keys and values. With a small heap, 8 KB writes
 *   would cause ten a second. A fixed allowance makes those collections rare.
 */

import { lateBuiltin } from "../base/system/builtin.ts";
import { readResidentBytes, returnFreePages } from "../base/system/garbage-collector.ts";
import { heapBytes as heapLimitBytes } from "../base/system/heap-size.ts";
import { memoryBytes } from "../base/system/memory.ts";

/** The allowance between two collections is this many bytes, or at most 1/ROOM_SHARE of memory. */
const ROOM_BYTES_MAX = 64 * 1024 * 1024;
const ROOM_SHARE = 16;
/** The heap is never smaller than this. */
const HEAP_BYTES_MIN = 8 * 1024 * 1024;
/** Below this V8 needs no help: it lets a heap grow by about as much. */
const PERCENT_MIN = 60;
const LOOK_MS = 500;
/** In a larger process, 64 MB of garbage matter less than the time that it takes to avoid them. */
const SMALL_PROCESS_BYTES_MAX = 256 * 1024 * 1024;
/** A member that uses less of a CPU can afford frequent collections, and stays smaller with them. */
const QUIET = { cpuShare: 0.15, loopShare: 0.5, busyMsMax: 1500, percent: 10 };
/** A young generation of more than `bytes` is enough, until a member has been busy for `busyMs`. */
const YOUNG = { bytes: 3 * 1024 * 1024, busyMs: 15_000 };
/**
 * Once the young generation exceeds the free heap, V8 runs only full collections. On Node 24 it can
 * grow this large between two samples, whatever `--max-old-space-size` is.
 */
const YOUNG_BYTES_MAX = 128 * 1024 * 1024;
/**
 * Free pages are returned after each `quietMs` without load, and soon after a burst that has made
 * the process grow. That blocks the thread, but in a small process only for milliseconds.
 */
const TRIM = { quietMs: 60_000, afterBurstMs: 5000, burstBytes: 32 * 1024 * 1024 };

/** A member that is starved of CPU uses little of it too, but its event loop is rarely idle. */
export function isQuietLoad(cpuShare: number, loopShare: number): boolean {
  return cpuShare < QUIET.cpuShare && loopShare < QUIET.loopShare;
}

export function mayYoungGrow(capacityBytes: number, busyMs: number, freeHeapBytes: number): boolean {
  return (busyMs >= YOUNG.busyMs && freeHeapBytes >= YOUNG_BYTES_MAX) || (busyMs > 0 && capacityBytes <= YOUNG.bytes);
}

/** How much a heap may grow between two collections, in percent; 0 leaves it to V8. */
export function growingPercent(heapBytes: number, memory: number): number {
  const roomBytes = Math.min(ROOM_BYTES_MAX, memory / ROOM_SHARE);
  const percent = Math.round((roomBytes * 100) / Math.max(heapBytes, HEAP_BYTES_MIN));
  return percent < PERCENT_MIN ? 0 : percent;
}

/** A member without a lasting load trades CPU time for memory, if it is small or short of memory. */
export function collectsOften(busyMs: number, residentBytes: number, memory: number): boolean {
  return busyMs < QUIET.busyMsMax && (residentBytes <= SMALL_PROCESS_BYTES_MAX || residentBytes > memory / 2);
}

type V8 = typeof import("node:v8");

/**
 * For a process that is a member and nothing else. Call it after the start, because V8 rejects
 * precompiled code once a flag has changed.
 */
export function tuneCollections(): void {
  // Bun reports a V8 version, but rejects its flags.
  if (process.versions.bun !== undefined) return;
  const v8 = lateBuiltin<V8>("node:v8");
  const memory = memoryBytes();
  const limitBytes = heapLimitBytes();
  const setYoungFactor = flagSetter(v8, "--semi-space-growth-factor", 2);
  const setOldPercent = flagSetter(v8, "--heap-growing-percent", 0);
  let cpu = process.cpuUsage();
  let loop = performance.eventLoopUtilization();
  let busyMs = 0;
  let quietMs = 0;
  let sinceBusyMs = 0;
  let trimmedBytes = readResidentBytes() ?? 0;
  setInterval(() => {
    const { user, system } = process.cpuUsage(cpu);
    cpu = process.cpuUsage();
    const cpuShare = (user + system) / 1000 / LOOK_MS;
    const isQuiet = isQuietLoad(cpuShare, performance.eventLoopUtilization(loop).utilization);
    loop = performance.eventLoopUtilization();
    busyMs = isQuiet ? 0 : busyMs + LOOK_MS;
    const usedBytes = v8.getHeapStatistics().used_heap_size;
    setYoungFactor(mayYoungGrow(youngBytes(v8), busyMs, limitBytes - usedBytes) ? 2 : 1);
    const residentBytes = readResidentBytes() ?? Number.POSITIVE_INFINITY;
    const percentMax = collectsOften(busyMs, residentBytes, memory) ? QUIET.percent : Number.POSITIVE_INFINITY;
    setOldPercent(Math.min(percentMax, growingPercent(usedBytes, memory)));
    sinceBusyMs = isQuiet ? sinceBusyMs + LOOK_MS : 0;
    if (!isQuiet) return;
    quietMs += LOOK_MS;
    const isPeriodic = quietMs % TRIM.quietMs === 0;
    if (!isPeriodic && sinceBusyMs !== TRIM.afterBurstMs) return;
    if (residentBytes > SMALL_PROCESS_BYTES_MAX || (!isPeriodic && residentBytes < trimmedBytes + TRIM.burstBytes)) return;
    returnFreePages();
    trimmedBytes = readResidentBytes() ?? 0;
  }, LOOK_MS).unref();
}

/** V8 reads these flags when it has collected. Small changes are not worth a call. */
function flagSetter(v8: V8, flag: string, standard: number): (value: number) => void {
  let current = standard;
  return (value) => {
    if (Math.abs(value - current) <= current / 10) return;
    current = value;
    v8.setFlagsFromString(`${flag}=${value}`);
  };
}

function youngBytes(v8: V8): number {
  const young = v8.getHeapSpaceStatistics().find((space) => space.space_name === "new_space");
  return young === undefined ? 0 : young.space_used_size + young.space_available_size;
}
