/**
 * When V8 collects the garbage of its whole heap. It does so when what was allocated since the last time has reached a share of the heap, and counts the memory outside
 * of it, where all keys and values are. A member with little in its heap so looks through all of it for every 200 changes of objects of 8 KB, which took a quarter of its
 * processor time. Room for garbage that does not follow from the heap's size makes that rare.
 */
import { lateBuiltin } from "../base/builtin-system.ts";
import { memoryBytes } from "../base/memory-system.ts";

/** Between two collections, at least, where there is much memory; else that share of it. */
const ROOM_BYTES_MAX = 64 * 1024 * 1024;
const ROOM_SHARE = 16;
/** There is always as much in the heap. */
const HEAP_BYTES_MIN = 8 * 1024 * 1024;
/** Below this V8 needs no help: it lets a heap grow by about as much. */
const PERCENT_MIN = 60;
const LOOK_MS = 10_000;

/** How much a heap may grow between two collections, in percent; 0 leaves it to V8. */
export function growingPercent(heapBytes: number, memory: number): number {
  const roomBytes = Math.min(ROOM_BYTES_MAX, memory / ROOM_SHARE);
  const percent = Math.round((roomBytes * 100) / Math.max(heapBytes, HEAP_BYTES_MIN));
  return percent < PERCENT_MIN ? 0 : percent;
}

/** For a process that is a member and nothing else. */
export function collectRarely(): void {
  const v8 = lateBuiltin<typeof import("node:v8")>("node:v8");
  // V8 takes calls that wait for the disk for what lives long, and makes the next ones in the old generation, where they keep all that they point to: ten times as many full collections.
  v8.setFlagsFromString("--no-allocation-site-pretenuring");
  // Little survives, and waiting for helpers that have no processor takes longer than copying it.
  v8.setFlagsFromString("--no-parallel-scavenge");
  const memory = memoryBytes();
  let set = 0;
  const look = (): void => {
    const percent = growingPercent(v8.getHeapStatistics().used_heap_size, memory);
    // V8 reads it when it has collected. Small changes are not worth a call.
    if (percent === set || Math.abs(percent - set) < set / 10) return;
    set = percent;
    v8.setFlagsFromString(`--heap-growing-percent=${percent}`);
  };
  look();
  setInterval(look, LOOK_MS).unref();
}
