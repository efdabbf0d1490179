/**
 * Measures live memory. V8's figures include garbage, which can fill half of the remaining heap, so
 * this takes the lowest figures seen since the last full collection.
 */
import type { MemoryAmount, MemoryGauge, MemoryReading } from "../memory-gauge.ts";
import { lateBuiltin } from "./builtin.ts";
import { collectGarbage } from "./collect-garbage.ts";
import { heapBytes } from "./heap-size.ts";
import { memoryBytes, usableBytes } from "./memory.ts";

/** From 80 % on, V8 aborts the process after a few collections that free little. */
const HEAP_SHARE = 0.7;
/** The rest is for garbage, fragmentation and a second copy of the index during a snapshot. */
const PROCESS_SHARE = 0.8;

export class SystemMemoryGauge implements MemoryGauge {
  readonly isShared: boolean;
  #limits: { readonly heap: number; readonly process: number } | undefined;
  #heapBytes = Number.POSITIVE_INFINITY;
  #externalBytes = Number.POSITIVE_INFINITY;
  #collections = 0;
  /** Only a full collection finalizes an object. The registry ends with this gauge. */
  readonly #registry = new FinalizationRegistry<undefined>(() => {
    this.#registry.register({}, undefined);
    this.#onCollected();
  });

  constructor({ isShared }: Pick<MemoryGauge, "isShared">) {
    this.isShared = isShared;
    this.#registry.register({}, undefined);
  }

  read(reserve: MemoryAmount): MemoryReading {
    this.#sample();
    this.#limits ??= {
      heap: Math.floor(heapBytes() * HEAP_SHARE),
      process: Math.floor(usableBytes(memoryBytes()) * PROCESS_SHARE),
    };
    const limits = this.#limits;
    const collections = this.#collections;
    const heap = this.#heapBytes + reserve.heapBytes;
    const total = heap + this.#externalBytes + reserve.bufferBytes;
    return heap / limits.heap >= total / limits.process
      ? { kind: "heap", usedBytes: heap, limitBytes: limits.heap, collections }
      : { kind: "process", usedBytes: total, limitBytes: limits.process, collections };
  }

  async collect(): Promise<void> {
    if (await collectGarbage()) this.#onCollected();
  }

  #onCollected(): void {
    this.#collections += 1;
    this.#heapBytes = Number.POSITIVE_INFINITY;
    this.#externalBytes = Number.POSITIVE_INFINITY;
    this.#sample();
  }

  #sample(): void {
    const v8 = lateBuiltin<typeof import("node:v8")>("node:v8");
    const old = v8.getHeapSpaceStatistics().filter((space) => !space.space_name.startsWith("new_"));
    const used = old.reduce((bytes, space) => bytes + space.space_used_size, 0);
    this.#heapBytes = Math.min(this.#heapBytes, used);
    this.#externalBytes = Math.min(this.#externalBytes, v8.getHeapStatistics().external_memory);
  }
}
