/**
 * Decides whether this member takes much longer for the same log entries than a quorum of the other
 * members does. Pure: time is counted in heartbeat ticks, so a blocked event loop counts only once.
 *
 * The comparison is relative on purpose. When all disks are equally slow no member lags, and
 * leadership stays where it is. See docs/internals/adr/0007-leases-and-slow-disks.md.
 *
 * While the queued appends fit into one group commit, an entry waits for at most two fsyncs on the
 * leader and at least one on a follower, so equal disks differ by a factor of two at most.
 */

/** Positions in one sequence of work, such as log indexes. */
export interface Positions {
  /** The newest work that this member was given. */
  readonly given: number;
  /** This member has finished everything up to here. */
  readonly done: number;
  /** A quorum has finished everything up to here. */
  readonly doneByOthers: number;
}

/** Work that arrived during one tick. */
interface Sample {
  readonly position: number;
  /** Ticks for which this member has had it. */
  ticks: number;
  /** Ticks that the others needed for it, or have needed so far. */
  othersTicks: number;
  othersDone: boolean;
}

/** With group commit, an entry can wait for two fsyncs here and for one on an equal disk. */
export const SLOWER_BY = 3;
const SAMPLES_MAX = 256;

export class DiskLag {
  readonly #electionTicks: number;
  /** Work that is finished sooner is never slow: a quarter of the election timeout. */
  readonly #slowTicks: number;
  /** Unfinished work, oldest first. */
  #samples: Sample[] = [];
  #given = 0;
  /** Ticks on which this member was behind, since it last finished work in time. */
  #behindTicks = 0;
  /** Ticks since this member last had slow work. */
  #quietTicks = 0;
  #done = 0;
  #stuckTicks = 0;
  #lagging = false;
  #behind = false;

  constructor(electionTicks: number) {
    this.#electionTicks = electionTicks;
    this.#slowTicks = Math.ceil(electionTicks / 4);
  }

  /** This member was behind for about an election timeout, and has not recovered yet. */
  get lagging(): boolean {
    return this.#lagging;
  }

  /** It lags, and the others are ahead right now, so one of them would be the better leader. */
  get outrun(): boolean {
    return this.#lagging && this.#behind;
  }

  /** For how long this member has had work and has finished none. */
  get stuckTicks(): number {
    return this.#stuckTicks;
  }

  tick({ given, done, doneByOthers }: Positions): void {
    this.#stuckTicks = done >= given || done !== this.#done ? 0 : this.#stuckTicks + 1;
    this.#done = done;
    if (given !== this.#given && this.#samples.length < SAMPLES_MAX) {
      this.#samples.push({ position: given, ticks: 0, othersTicks: 0, othersDone: false });
    }
    this.#given = given;
    const finished = this.#samples.find(({ position }) => position <= done);
    if (finished !== undefined && !this.#isBehind(finished)) this.#behindTicks = 0;
    // A position after `given` was overwritten by a new leader.
    this.#samples = this.#samples.filter(({ position }) => position > done && position <= given);
    for (const sample of this.#samples) {
      sample.ticks += 1;
      if (sample.othersDone) continue;
      sample.othersTicks = sample.ticks;
      sample.othersDone = sample.position <= doneByOthers;
    }

    const [oldest] = this.#samples;
    this.#behind = oldest !== undefined && this.#isBehind(oldest);
    if (this.#behind) this.#behindTicks += 1;
    this.#quietTicks = (oldest?.ticks ?? 0) >= this.#slowTicks ? 0 : this.#quietTicks + 1;
    if (this.#behind && this.#behindTicks + this.#slowTicks > this.#electionTicks) this.#lagging = true;
    else if (this.#quietTicks >= this.#electionTicks) this.#lagging = false;
  }

  /** Compares with the others' slowest recent work, so that one lucky fsync is not enough. */
  #isBehind({ ticks, othersDone }: Sample): boolean {
    if (!othersDone || ticks < this.#slowTicks) return false;
    // Their last tick may have been almost unused: even the quickest fsync can straddle a tick.
    return this.#samples.every(({ othersTicks }) => ticks > SLOWER_BY * (othersTicks - 1));
  }
}
