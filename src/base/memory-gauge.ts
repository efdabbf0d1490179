export interface MemoryAmount {
  readonly heapBytes: number;
  /** Outside the JavaScript heap. */
  readonly bufferBytes: number;
}

/** A member's own count of its memory. */
export interface OwnMemory {
  /** The key index, leases and users. */
  readonly stored: MemoryAmount;
  /** These two do not count as used, because they give way to the data. */
  readonly cacheBytes: number;
  readonly inFlightBytes: number;
}

export interface MemoryReading {
  readonly usedBytes: number;
  /** The most that can be in use while the process still has headroom to work and to restart. */
  readonly limitBytes: number;
  /** The part of `usedBytes` that is only set aside, for memory that is not counted. */
  readonly reservedBytes?: number;
  /** Which of the two limits is closer. */
  readonly kind: "heap" | "process";
  /** Rises whenever a reading can show memory that has been freed. */
  readonly collections: number;
}

export interface MemoryGauge {
  /** True if the member runs on a program's heap. Readings then come from the member's own count. */
  readonly isShared: boolean;
  read(own: OwnMemory): MemoryReading;
  /** Runs a full garbage collection, which blocks the thread. Never rejects. */
  collect(): Promise<void>;
}
