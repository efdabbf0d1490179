/**
 * Reports a member's memory against its limits.
 *
 * A member with a heap of its own is measured. V8's figures include garbage, which can fill half of
 * the remaining heap, so this takes the lowest figures seen since the last full collection. On a
 * program's heap those figures say little about the member, so its own count applies. Its client
 * also keeps objects there, which only V8's own collections reveal.
 */
import type { MemoryAmount, MemoryGauge, MemoryReading, OwnMemory } from "../memory-gauge.ts";
import { lateBuiltin } from "./builtin.ts";
import { collectGarbage } from "./garbage-collector.ts";
import { heapBytes } from "./heap-size.ts";
import { DATA_SHARE, usableBytes } from "./memory.ts";

/** From 80 % on, V8 aborts the process after a few collections that free little. */
const HEAP_SHARE = 0.7;
/** What a count omits: the member's code and, as a share of the limit, the Raft log. */
const UNCOUNTED = { heapBytes: 12 * 1024 ** 2, share: 0.1 };
/** A client's objects, such as its leases, take at most this many times the member's count. */
const CLIENT_FACTOR_MAX = 2;

export class SystemMemoryGauge implements MemoryGauge {
  readonly isShared: boolean;
  readonly #processLimit: number;
  #heapLimit: number | undefined;
  #heapBytes = Number.POSITIVE_INFINITY;
  /** Without the caches. */
  #externalBytes = Number.POSITIVE_INFINITY;
  /** With the caches, at a collection since the last reading. */
  #collectedExternalBytes = Number.POSITIVE_INFINITY;
  #cacheBytes = 0;
  #collections = 0;
  /** What survived the last full collection besides the member. Undefined until the next reading. */
  #otherBytes: number | undefined = 0;
  /**
   * Only a full collection finalizes a symbol, because V8 allocates it in the old generation. On Node
   * 26, a minor one would finalize an object. The registry ends with this gauge.
   */
  readonly #registry = new FinalizationRegistry<undefined>(() => {
    this.#registry.register(Symbol(), undefined);
    this.#onCollected();
  });

  constructor({ isShared, memoryBytes }: { readonly isShared: boolean; readonly memoryBytes: number }) {
    this.isShared = isShared;
    this.#processLimit = Math.floor(usableBytes(memoryBytes) * DATA_SHARE);
    this.#registry.register(Symbol(), undefined);
  }

  read(own: OwnMemory): MemoryReading {
    this.#heapLimit ??= Math.floor(heapBytes() * HEAP_SHARE);
    const { heap, total } = this.isShared ? this.#count(own.stored) : this.#measure(own);
    const collections = this.#collections;
    const reservedBytes = this.isShared ? Math.floor(this.#processLimit * UNCOUNTED.share) : 0;
    return heap / this.#heapLimit >= (total + reservedBytes) / this.#processLimit
      ? { kind: "heap", usedBytes: heap, limitBytes: this.#heapLimit, collections }
      : { kind: "process", usedBytes: total + reservedBytes, limitBytes: this.#processLimit, reservedBytes, collections };
  }

  async collect(): Promise<void> {
    if (await collectGarbage()) this.#onCollected();
  }

  #count(stored: MemoryAmount): { heap: number; total: number } {
    this.#collections += 1;
    const heap = UNCOUNTED.heapBytes + stored.heapBytes;
    this.#otherBytes ??= Math.max(0, this.#heapBytes - heap);
    const clientBytes = Math.min(this.#otherBytes, CLIENT_FACTOR_MAX * stored.heapBytes);
    return { heap: heap + clientBytes, total: heap + stored.bufferBytes };
  }

  #measure({ stored, cacheBytes, inFlightBytes }: OwnMemory): { heap: number; total: number } {
    // The caches may have shrunk just before a collection, or have grown since.
    const collected = this.#collectedExternalBytes - Math.min(this.#cacheBytes, cacheBytes);
    this.#externalBytes = Math.min(this.#externalBytes, collected, this.#sample() - cacheBytes);
    this.#collectedExternalBytes = Number.POSITIVE_INFINITY;
    this.#cacheBytes = cacheBytes;
    // Work takes its bytes from the pool before it allocates them, so the deduction has a floor.
    const without = (measured: number, counted: number): number => Math.max(measured - inFlightBytes, Math.min(measured, counted));
    return {
      heap: without(this.#heapBytes, stored.heapBytes),
      total: without(this.#heapBytes + this.#externalBytes, stored.heapBytes + stored.bufferBytes),
    };
  }

  #onCollected(): void {
    this.#collections += 1;
    this.#otherBytes = undefined;
    this.#heapBytes = Number.POSITIVE_INFINITY;
    this.#externalBytes = Number.POSITIVE_INFINITY;
    this.#collectedExternalBytes = this.#sample();
  }

  /** Samples the heap, and returns the size of the buffers. */
  #sample(): number {
    const v8 = lateBuiltin<typeof import("node:v8")>("node:v8");
    const old = v8.getHeapSpaceStatistics().filter((space) => !space.space_name.startsWith("new_"));
    const used = old.reduce((bytes, space) => bytes + space.space_used_size, 0);
    this.#heapBytes = Math.min(this.#heapBytes, used);
    return v8.getHeapStatistics().external_memory;
  }
}
