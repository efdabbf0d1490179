/**
 * Reads without asking (`readMode: "lease"`; thesis, 6.4.1): a quorum that has answered a heartbeat refuses votes for an election timeout since it was sent, so that nobody else
 * can lead meanwhile. One for each leadership.
 */
export class LeaderLease {
  /** Ticks of the whole leadership. */
  #now = 0;
  /** When the last confirmed round was sent; below 0: none was. */
  #start = -1;
  readonly #underWay: { readonly round: number; readonly tick: number }[] = [];
  #isVoid = false;

  get hasRoundsUnderWay(): boolean {
    return this.#underWay.length > 0;
  }

  tick(ticks: number): void {
    this.#now += ticks;
  }

  sent(round: number): void {
    this.#underWay.push({ round, tick: this.#now });
  }

  /** A quorum has answered that round, or a later one. */
  confirmed(upTo: number): void {
    let done = 0;
    for (const { round, tick } of this.#underWay) {
      if (round > upTo) break;
      this.#start = tick;
      done += 1;
    }
    if (done > 0) this.#underWay.splice(0, done);
  }

  /** Somebody was told to campaign at once, and gets votes regardless. */
  giveUp(): void {
    this.#isVoid = true;
  }

  /** Both ends count whole ticks, hence two less. */
  isHeld(electionTimeoutTicks: number): boolean {
    return !this.#isVoid && this.#start >= 0 && this.#now - this.#start <= electionTimeoutTicks - 2;
  }
}
