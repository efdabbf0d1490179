/**
 * etcd and earlier releases accept data without a reserve (`footprint.ts`). Charging it afterwards
 * would stop the writes of a cluster that has only been upgraded, taken over or restored.
 *
 * Invariant: the exemption is decided once, when a member first serves its data, and never grows.
 * It is stored in the identity file and sent to admitted members, so neither restarts nor deploys
 * renew it. After a restore or `member add`, the data's origin is unknown, and the member decides
 * again. Memory that is really in use is never exempt.
 */
import { type MemoryAmount, type MemoryGauge, NO_MEMORY } from "../../base/memory-gauge.ts";
import type { MemberBase } from "../member/parts.ts";
import { type Footprint, footprintOf } from "./footprint.ts";
import { shareOf, usageText, WARNING_SHARE } from "./pressure.ts";

/** The exemption ends below this share of the limit, which leaves space for caches and history. */
const END_SHARE = 0.5;
const NEGLIGIBLE_BYTES = 1024 ** 2;
const SAMPLE_MS = 1000;

export class ReserveExemption {
  readonly #member: MemberBase;
  #sampledMs = Number.NEGATIVE_INFINITY;
  #hasWarned = false;

  constructor(member: MemberBase) {
    this.#member = member;
  }

  get isActive(): boolean {
    return !isNegligible(this.#member.booted.identity?.exemptReserve ?? NO_MEMORY);
  }

  /** The footprint without the exempt part of its reserve. */
  charged(): Footprint {
    const { held, retained, reserve } = this.#footprint();
    const exempt = this.#member.booted.identity?.exemptReserve ?? NO_MEMORY;
    const rest = (kind: keyof MemoryAmount): number => Math.max(0, reserve[kind] - exempt[kind]);
    return { held, retained, reserve: { heapBytes: rest("heapBytes"), bufferBytes: rest("bufferBytes") } };
  }

  /** Call this only once the member has applied its log. */
  update(gauge: MemoryGauge): void {
    const { identity } = this.#member.booted;
    if (identity === undefined) return;
    if (identity.exemptReserve === undefined) {
      const { reserve } = this.#footprint();
      identity.setExemptReserve(isNegligible(reserve) ? NO_MEMORY : reserve);
    }
    if (!this.isActive) return;
    const { clock, logger } = this.#member.deps;
    if (clock.monotonicMs() - this.#sampledMs < SAMPLE_MS) return;
    this.#sampledMs = clock.monotonicMs();
    const reading = gauge.read(this.#footprint().reserve);
    if (shareOf(reading) < END_SHARE) identity.setExemptReserve(NO_MEMORY);
    else if (shareOf(reading) >= WARNING_SHARE && !this.#hasWarned) {
      this.#hasWarned = true;
      logger.warn(
        { "usage-with-reserve": usageText(reading), advice: "give the process more memory; until then, delete large ranges in parts" },
        "the existing data leaves little memory for deleting it",
      );
    }
  }

  #footprint(): Footprint {
    return footprintOf(this.#member.state, this.#member.config.inMemory);
  }
}

function isNegligible({ heapBytes, bufferBytes }: MemoryAmount): boolean {
  return heapBytes + bufferBytes < NEGLIGIBLE_BYTES;
}
