/**
 * Measures a member's memory for `memory-policy.ts`, and runs the collections that it plans.
 *
 * A reading may include garbage, and an idle process never collects it. Forced collections block
 * the thread, so they become rarer while the store keeps its size.
 */
import type { Clock } from "../../base/clock.ts";
import type { MemoryGauge, MemoryReading } from "../../base/memory-gauge.ts";
import type { Footprint } from "./footprint.ts";
import { concernsStore, type MemoryPlan, memoryPlan, NO_ACTION, RELIEF_SHARE } from "./memory-policy.ts";
import { shareOf, type Usage, usageOf } from "./pressure.ts";

const SAMPLE_MS = 50;
/** Forced collections take at most 1/20 of the time, unless the store grows. */
const PAUSES_APART = 20;
const RETRY_MS_MIN = 1000;
const RETRY_MS_MAX = 600_000;
/** The store grows by at most this share of the limit on a reading that may be too high. */
const GROWTH_SHARE_MAX = 0.01;
/** The count of retained deletions may be too low, and too little credit would block writes for good. */
const RETAINED_FACTOR = 2;
/**
 * At most this share of the limit counts as free for retained deletions, which is within the
 * gauge's headroom. Leases and users do not advance the revision, so they can use all of it.
 */
const CREDIT_SHARE_MAX = 0.2;

export interface MemoryMonitorOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly gauge: MemoryGauge;
  footprint(): Footprint;
  isLeader(): boolean;
  /** A forced collection has ended. */
  onCollected(): void;
}

interface Sample {
  readonly reading: MemoryReading;
  readonly storeBytes: number;
  readonly retainsDeletions: boolean;
}

export class MemoryMonitor {
  plan: MemoryPlan = NO_ACTION;
  readonly #options: MemoryMonitorOptions;
  #reading: MemoryReading | undefined;
  #sampledMs = Number.NEGATIVE_INFINITY;
  #isCollecting = false;
  #collected = { atMs: Number.NEGATIVE_INFINITY, pauseMs: 0, storeBytes: 0 };
  #retryMs = 0;

  constructor(options: MemoryMonitorOptions) {
    this.#options = options;
  }

  /** The last sample. Undefined if there is none, or if the store's part in it is negligible. */
  get reading(): MemoryReading | undefined {
    return this.#reading;
  }

  /** Takes a new sample. */
  usage(): Usage {
    const { reading, storeBytes } = this.#sample();
    const usage = { ...usageOf(reading.usedBytes, reading.limitBytes), reservedBytes: reading.reservedBytes };
    if (this.plan.writes === "reject") return { ...usage, level: "full" };
    if (!concernsStore(storeBytes / reading.limitBytes)) return { ...usage, level: "ok" };
    return usage.level === "full" ? { ...usage, level: "high" } : usage;
  }

  /** Cheap enough to call after each applied batch of entries. */
  update(): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - this.#sampledMs < SAMPLE_MS || this.#isCollecting) return;
    this.#sampledMs = nowMs;
    const sample = this.#sample();
    this.#decide(sample, this.#options.gauge.isShared, this.#mayCollect(sample, nowMs));
    if (this.plan.collects) void this.#collect(nowMs);
  }

  #mayCollect({ reading, storeBytes }: Sample, nowMs: number): boolean {
    const last = this.#collected;
    const isRejecting = this.plan.writes === "reject";
    if (!isRejecting && storeBytes - last.storeBytes >= reading.limitBytes * GROWTH_SHARE_MAX) return true;
    if (!isRejecting || storeBytes < last.storeBytes * RELIEF_SHARE) this.#retryMs = 0;
    return nowMs - last.atMs >= Math.max(this.#retryMs, last.pauseMs * PAUSES_APART);
  }

  #decide({ reading, storeBytes, retainsDeletions }: Sample, isExact: boolean, mayCollect: boolean): void {
    const storeShare = storeBytes / reading.limitBytes;
    const isLeader = this.#options.isLeader();
    this.#reading = concernsStore(storeShare) ? reading : undefined;
    this.plan = memoryPlan({ share: shareOf(reading), storeShare, isExact, mayCollect, isLeader, retainsDeletions }, this.plan);
  }

  async #collect(startMs: number): Promise<void> {
    const { clock, gauge } = this.#options;
    this.#isCollecting = true;
    await gauge.collect();
    this.#isCollecting = false;
    const atMs = clock.monotonicMs();
    const sample = this.#sample();
    this.#collected = { atMs, pauseMs: atMs - startMs, storeBytes: sample.storeBytes };
    this.#retryMs = Math.min(RETRY_MS_MAX, Math.max(RETRY_MS_MIN, 2 * this.#retryMs));
    this.#decide(sample, true, false);
    this.#options.onCollected();
  }

  #sample(): Sample {
    const footprint = this.#options.footprint();
    const reading = this.#options.gauge.read(footprint);
    const retainedBytes = footprint.retained.heapBytes + footprint.retained.bufferBytes;
    const creditBytes = Math.min(RETAINED_FACTOR * retainedBytes, reading.limitBytes * CREDIT_SHARE_MAX);
    return {
      reading: { ...reading, usedBytes: Math.max(0, Math.round(reading.usedBytes - creditBytes)) },
      storeBytes: footprint.stored.heapBytes + footprint.stored.bufferBytes - retainedBytes,
      retainsDeletions: retainedBytes > 0,
    };
  }
}
