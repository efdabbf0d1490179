/**
 * Stops this member after its removal from the cluster.
 *
 * The other members must first learn that the removal is committed. A removed leader may be the
 * only member that knows, and until the others do, they may need its vote. It therefore keeps
 * running for a bounded time.
 */

import type { Timers } from "../../base/async/timers.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";

const GRACE_MS = 1000;
/** How long a removed leader waits for another member to learn of the removal. */
const WAIT_MS = 300_000;

export interface OwnRemovalOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly electionMs: number;
  leave(): void;
}

export class OwnRemoval {
  readonly #options: OwnRemovalOptions;
  #sinceMs: number | undefined;
  #known = false;
  #hasLeft = false;

  constructor(options: OwnRemovalOptions) {
    this.#options = options;
  }

  /** Another member knows of the removal, and the last grace period has not ended. */
  get isLeaving(): boolean {
    return this.#known && !this.#hasLeft;
  }

  /** `isKnown` is true if another member reported the removal or is the leader. */
  onRemoved(isKnown: boolean): void {
    this.#known ||= isKnown;
    if (this.#sinceMs !== undefined) return;
    this.#sinceMs = this.#options.clock.monotonicMs();
    this.#leaveSoon(this.#sinceMs);
  }

  #leaveSoon(sinceMs: number): void {
    const { clock, timers, logger, electionMs } = this.#options;
    timers.after(Math.max(GRACE_MS, electionMs), () => {
      if (!this.#known && clock.monotonicMs() - sinceMs < WAIT_MS) {
        logger.warn({}, "this member was removed; waiting until another member has learned of the removal");
        this.#leaveSoon(sinceMs);
        return;
      }
      this.#hasLeft = true;
      this.#options.leave();
    });
  }
}
