export interface MemoryAmount {
  readonly heapBytes: number;
  /** Outside the JavaScript heap. */
  readonly bufferBytes: number;
}

export const NO_MEMORY: MemoryAmount = { heapBytes: 0, bufferBytes: 0 };

export interface MemoryReading {
  /** Memory that survived the last full garbage collection, plus the reserve. */
  readonly usedBytes: number;
  /** The most that can be in use while the process still has headroom to work and to restart. */
  readonly limitBytes: number;
  /** Which of the two limits is closer. */
  readonly kind: "heap" | "process";
  /** Rises with each full garbage collection. */
  readonly collections: number;
}

/** Measures the memory of the thread that runs a member. */
export interface MemoryGauge {
  /** True if the program that embeds the member runs on the same heap. */
  readonly isShared: boolean;
  /** `reserve` counts as used. */
  read(reserve: MemoryAmount): MemoryReading;
  /** Runs a full garbage collection, which blocks the thread. Never rejects. */
  collect(): Promise<void>;
}
