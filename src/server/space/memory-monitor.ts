/**
 * Decides whether a member is short of memory.
 *
 * Invariant: a member can delete, compact, back up and restart on whatever it has accepted. The
 * memory that this will take therefore counts as used (`footprint.ts`), except for data that the
 * member has inherited (`reserve-exemption.ts`).
 *
 * A reading may include garbage, and an idle process never collects it. So a reading above the
 * limit is only a suspicion until a forced collection confirms it, and more collections follow
 * until it falls. They block the thread, so they become rarer while the store does not shrink.
 */
import type { Clock } from "../../base/clock.ts";
import type { MemoryAmount, MemoryGauge, MemoryReading } from "../../base/memory-gauge.ts";
import type { Footprint } from "./footprint.ts";
import { shareOf, type Usage, usageOf } from "./pressure.ts";

const SAMPLE_MS = 50;
/** Forced collections take at most 1/20 of the time. */
const PAUSES_APART = 20;
const RETRY_MS_MIN = 1000;
const RETRY_MS_MAX = 600_000;
/** A shortage ends below this share of the limit, and a store has shrunk below it. */
const RELIEF_SHARE = 0.9;
/**
 * Rejecting writes cannot help if the store accounts for less than this share of the limit. The
 * memory then belongs to clients' requests.
 */
const STORE_SHARE_MIN = 0.1;
/** A program may keep its own heap nearly full for good, and that must not stop the cluster. */
const SHARED_STORE_SHARE_MIN = 0.25;
/** With spare capacity, separators and prefixes, long keys take up to this multiple of their size. */
const RETAINED_FACTOR = 4;
/**
 * At most this share of the limit counts as free for retained deletions, which is within the
 * gauge's headroom. Leases and users do not advance the revision, so they can use all of it.
 */
const CREDIT_SHARE_MAX = 0.2;

export interface MemoryMonitorOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly gauge: MemoryGauge;
  footprint(): Footprint;
  /** A forced collection has ended. */
  onCollected(): void;
}

export class MemoryMonitor {
  verdict: "enough" | "suspect" | "short" = "enough";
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
    const reading = this.#read();
    const usage = usageOf(reading.usedBytes, reading.limitBytes);
    if (this.verdict === "short") return { ...usage, level: "full" };
    if (!this.#concernsStore(reading)) return { ...usage, level: "ok" };
    return usage.level === "full" ? { ...usage, level: "high" } : usage;
  }

  /** Cheap enough to call after each applied batch of entries. */
  update(): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - this.#sampledMs < SAMPLE_MS || this.#isCollecting) return;
    this.#sampledMs = nowMs;
    if (!this.#sample()) return;
    const { atMs, pauseMs, storeBytes } = this.#collected;
    if (this.#storeBytes < storeBytes * RELIEF_SHARE) this.#retryMs = 0;
    const mayCollect = nowMs - atMs >= Math.max(this.#retryMs, pauseMs * PAUSES_APART);
    // A second suspicion so soon after the first is confirmation enough.
    if (this.verdict === "enough") this.verdict = mayCollect ? "suspect" : "short";
    if (mayCollect) void this.#collect(nowMs);
  }

  /** Returns true if the reading is too high. Otherwise it sets the verdict. */
  #sample(): boolean {
    const reading = this.#read();
    this.#reading = this.#concernsStore(reading) ? reading : undefined;
    // Waiting for more relief would be in vain while only a write can bring it.
    const awaitsRelief = this.verdict === "short" && this.#options.footprint().retained.bufferBytes === 0;
    if (this.#reading !== undefined && shareOf(reading) >= (awaitsRelief ? RELIEF_SHARE : 1)) return true;
    this.verdict = "enough";
    this.#retryMs = 0;
    return false;
  }

  async #collect(startMs: number): Promise<void> {
    const { clock, gauge } = this.#options;
    this.#isCollecting = true;
    await gauge.collect();
    this.#isCollecting = false;
    const atMs = clock.monotonicMs();
    this.#collected = { atMs, pauseMs: atMs - startMs, storeBytes: this.#storeBytes };
    this.#retryMs = Math.min(RETRY_MS_MAX, Math.max(RETRY_MS_MIN, 2 * this.#retryMs));
    if (this.#sample()) this.verdict = "short";
    this.#options.onCollected();
  }

  #read(): MemoryReading {
    const { reserve, retained } = this.#options.footprint();
    const reading = this.#options.gauge.read(reserve);
    const creditBytes = Math.min(RETAINED_FACTOR * (retained.heapBytes + retained.bufferBytes), reading.limitBytes * CREDIT_SHARE_MAX);
    return { ...reading, usedBytes: Math.max(0, Math.round(reading.usedBytes - creditBytes)) };
  }

  #concernsStore({ kind, limitBytes }: MemoryReading): boolean {
    if (!this.#options.gauge.isShared) return this.#storeBytes >= limitBytes * STORE_SHARE_MIN;
    return (kind === "heap" ? this.#charged("heapBytes") : this.#storeBytes) >= limitBytes * SHARED_STORE_SHARE_MIN;
  }

  get #storeBytes(): number {
    return this.#charged("heapBytes") + this.#charged("bufferBytes");
  }

  #charged(kind: keyof MemoryAmount): number {
    const { held, retained, reserve } = this.#options.footprint();
    return held[kind] - retained[kind] + reserve[kind];
  }
}
