/** Heartbeat intervals after which a member that nobody has asked anything is taken for one that nobody uses. */
const QUIET_TICKS = 10;

/** Whether clients use this member for more than puts. Who does, expects to find soon what others have written, also where it reads without a quorum. */
export class RecentCalls {
  #called = false;
  #quietTicks = 0;

  note(): void {
    this.#called = true;
  }

  tick(): void {
    this.#quietTicks = this.#called ? 0 : this.#quietTicks + 1;
    this.#called = false;
  }

  get any(): boolean {
    return this.#called || this.#quietTicks < QUIET_TICKS;
  }
}
