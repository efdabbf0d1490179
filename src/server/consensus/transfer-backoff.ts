/**
 * Keeps leadership from flapping when the slowness follows the leader. A leader that lags soon
 * after it took over from a lagging one has evidence that a transfer does not help. Pure: time is
 * counted in heartbeat ticks. See docs/internals/adr/0007-leases-and-slow-disks.md.
 */

// All in election timeouts.
/** A leader that keeps up for this long shows that the last transfer helped. */
export const HELPED_AFTER = 30;
/** The wait before the next transfer, which doubles each time that this member takes over. */
const FIRST_WAIT = 120;
/** A disk without any progress for this long is hung, not slow. It triples each time. */
const FIRST_HANG = 3;
const LEVEL_MAX = 4;

export class TransferBackoff {
  readonly #electionTicks: number;
  /** Takeovers from a lagging leader since this member last led without lagging. */
  #level = 0;
  #waitTicks = 0;
  #healthyTicks = 0;

  constructor(electionTicks: number) {
    this.#electionTicks = electionTicks;
  }

  /** This member has become the leader. */
  onTakeover({ predecessorLags }: { predecessorLags: boolean }): void {
    if (predecessorLags) this.#level = Math.min(this.#level + 1, LEVEL_MAX);
    this.#waitTicks = predecessorLags ? FIRST_WAIT * 2 ** (this.#level - 1) * this.#electionTicks : 0;
    this.#healthyTicks = 0;
  }

  /** To be called once per heartbeat interval while this member leads. */
  tick({ lagging }: { lagging: boolean }): void {
    if (this.#waitTicks > 0) this.#waitTicks -= 1;
    this.#healthyTicks = lagging ? 0 : this.#healthyTicks + 1;
    if (this.#healthyTicks < HELPED_AFTER * this.#electionTicks) return;
    this.#level = 0;
    this.#waitTicks = 0;
  }

  /** `stuckTicks`: how long the disk has had work and has finished none. */
  allows(stuckTicks: number): boolean {
    return this.#waitTicks === 0 || stuckTicks >= FIRST_HANG ** this.#level * this.#electionTicks;
  }
}
