/**
 * Starts the handlers of a process one after another.
 *
 * A claimed batch would otherwise start in one event-loop iteration. Handlers that compute would
 * then delay the keep-alive by the sum of their times. Here each starts with freshly renewed leases
 * if its predecessors took long, so only a single handler that blocks for the TTL loses them.
 */

import type { Clock } from "../../base/clock.ts";
import { nextIteration } from "../clock.ts";
import { despiteOutages } from "../concurrency/outages.ts";
import { Deadline } from "../deadline.ts";
import type { Lease } from "../leases/lease.ts";

/** After the handlers have computed for this long, the event loop runs. */
const SLICE_MS = 100;
/** A handler may compute after it has awaited settled promises, so it gets this head start. */
const MICROTASKS_PER_START = 32;
const FRESH_SHARE = 0.9;
/** The handlers may have blocked an embedded leader, so a keep-alive may need an election. */
const RENEW_MS = 10_000;

export class StartQueue {
  /** The leases of all workers in the process. */
  readonly leases = new Set<Lease>();
  /** Pending while handlers start back to back. Work that waits for it is done once for all. */
  burst: Promise<void> | undefined;
  readonly #clock: Clock;
  readonly #starts: (() => void)[] = [];
  #isDraining = false;
  #computedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when the caller may call its handler. */
  wait(): Promise<void> {
    return new Promise((resolve) => {
      this.#starts.push(resolve);
      if (!this.#isDraining) void this.#drain();
    });
  }

  async #drain(): Promise<void> {
    this.#isDraining = true;
    while (this.#starts.length > 0) {
      if (this.#computedMs >= SLICE_MS) await this.#renewLeases();
      this.burst = this.#startSlice();
      await this.burst;
      this.burst = undefined;
    }
    this.#isDraining = false;
  }

  async #startSlice(): Promise<void> {
    while (this.#starts.length > 0 && this.#computedMs < SLICE_MS) {
      const startedMs = this.#clock.monotonicMs();
      this.#starts.shift()?.();
      for (let left = MICROTASKS_PER_START; left > 0; left -= 1) await undefined;
      this.#computedMs += this.#clock.monotonicMs() - startedMs;
    }
  }

  /** A lease reports its own loss, so errors can be ignored here. */
  async #renewLeases(): Promise<void> {
    await nextIteration(this.#clock);
    const stale = [...this.leases].filter(({ safeForMs, ttlSeconds }) => safeForMs < FRESH_SHARE * 1000 * ttlSeconds);
    const deadline = new Deadline(this.#clock, RENEW_MS, undefined);
    const { signal } = deadline;
    await Promise.allSettled(stale.map((lease) => despiteOutages(this.#clock, signal, () => lease.renew({ signal }))));
    deadline.done();
    this.#computedMs = 0;
  }
}
