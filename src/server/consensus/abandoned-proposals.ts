/**
 * Keeps the reservation of a proposal whose caller is gone, until it is applied or cannot be any more.
 *
 * A forwarded proposal can be lost without a leader change, and then nothing reports its end. So the
 * member later proposes a marker. A connection delivers in order, and the marker follows a request
 * timeout after the proposal. Once the marker is applied, the proposal counts as applied or lost.
 */
import type { Clock, Timer } from "../../base/clock.ts";
import type { Term } from "../../base/ids.ts";
import type { Reservation } from "./raft-request.ts";

const CHECK_MS = 1000;

interface Abandoned {
  readonly reservation: Reservation;
  readonly term: Term;
  readonly sinceMs: number;
}

export class AbandonedProposals {
  readonly #clock: Clock;
  readonly #requestTimeoutMs: number;
  readonly #proposeMarker: () => Promise<unknown>;
  readonly #byId = new Map<bigint, Abandoned>();
  /** Set until the check that it starts has ended. */
  #timer: Timer | undefined;

  constructor(clock: Clock, requestTimeoutMs: number, proposeMarker: () => Promise<unknown>) {
    this.#clock = clock;
    this.#requestTimeoutMs = requestTimeoutMs;
    this.#proposeMarker = proposeMarker;
  }

  add(id: bigint, term: Term, reservation: Reservation): void {
    reservation.retain();
    this.#byId.set(id, { reservation, term, sinceMs: this.#clock.monotonicMs() });
    this.#timer ??= this.#clock.timer(CHECK_MS, () => void this.#check());
  }

  release(id: bigint): void {
    if (this.#byId.size === 0) return;
    this.#byId.get(id)?.reservation.release();
    this.#byId.delete(id);
  }

  releaseBefore(term: Term): void {
    for (const [id, one] of this.#byId) if (one.term < term) this.release(id);
  }

  stop(): void {
    this.#timer?.cancel();
    this.releaseBefore(Number.POSITIVE_INFINITY);
  }

  async #check(): Promise<void> {
    const beforeMs = this.#clock.monotonicMs() - this.#requestTimeoutMs;
    const old = [...this.#byId].filter(([, { sinceMs }]) => sinceMs <= beforeMs);
    if (old.length > 0) {
      const [marker] = await Promise.allSettled([this.#proposeMarker()]);
      if (marker.status === "fulfilled") for (const [id] of old) this.release(id);
    }
    this.#timer = this.#byId.size > 0 ? this.#clock.timer(CHECK_MS, () => void this.#check()) : undefined;
  }
}
