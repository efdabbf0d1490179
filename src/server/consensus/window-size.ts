/**
 * Sizes the write window from the commit time: the time of a write that enters an empty window. It
 * includes the disks of a quorum, the network and a follower's way to the leader.
 *
 * Under a lasting load the window is never empty. So beside a quiet client it regularly drains, and
 * a few writes pass one at a time, as in TCP BBR's ProbeRTT. Times from a full window would not do,
 * not even those of fsyncs: they include the CPU time of other writes, and so grow with the window.
 *
 * The estimate is the shortest time of the last three writes that entered an empty window, or of a
 * later one. Beside a quiet writer, the window holds the writes that the member applies in three
 * commit times, and at most half of its usual size. Probes are at least a second and 100 commit
 * times apart. All members probe at the same wall time, because they share the log. Clock skew only
 * makes their windows wider.
 */

/** The CPU time of a small write. Batching prevents measuring it for each client. */
export const WRITE_MS = 0.02;
/** The commit times that the wide window follows. */
const WIDE_MS = { min: 10, max: 80 };
/** Those that the narrow window follows at any rate, because small batches waste CPU time. */
const NARROW_MS = { min: 1.3, max: 3 };
/** A write spends this many commit times in the narrow window, so the member works for two. */
const NARROW_COMMITS = 3;
/** One slow commit proves little, and the first of a probe waits for the responses before it. */
const PROBE_WRITES = 3;
/** The least distance between probes, in commit times. They cost up to 3 % of the rate. */
const PROBE_COMMITS = 100;

/** All sizes are in small writes. */
export class WindowSize {
  /** The rate during the last tick, if writes had to wait. Members differ tenfold in it. */
  writesPerMs: number | undefined;
  readonly #samplesMs = new Array<number>(PROBE_WRITES).fill(0);
  #commitMs = 0;
  #probeWritesLeft = 0;
  #checkedWallMs = 0;

  /** Twice the writes that a member can apply during a commit. */
  get wide(): number {
    return (2 * this.#commitMsWithin(WIDE_MS)) / WRITE_MS;
  }

  /** The size beside a quiet client, whose write waits for the `used` ones in the window. */
  narrow(used: number, wallMs: number): number {
    const least = this.#commitMsWithin(NARROW_MS) / WRITE_MS;
    if (used >= least) this.#probeIfDue(wallMs);
    if (this.#probeWritesLeft > 0) return 1;
    const commitMs = Math.max(NARROW_MS.min, this.#commitMs);
    // A burst may end before its rate is known.
    const fitted = this.writesPerMs === undefined ? commitMs / WRITE_MS : NARROW_COMMITS * commitMs * this.writesPerMs;
    return Math.min(this.wide / 2, Math.max(least, fitted));
  }

  /** `wasAlone`: it had entered an empty window. Any other write can only lower the estimate. */
  onApplied(tookMs: number, weight: number, wasAlone: boolean): void {
    this.#commitMs = Math.min(this.#commitMs, tookMs);
    if (!wasAlone) return;
    this.#samplesMs.shift();
    this.#samplesMs.push(tookMs - weight * WRITE_MS);
    this.#commitMs = Math.min(...this.#samplesMs);
    this.#probeWritesLeft -= 1;
  }

  #commitMsWithin({ min, max }: typeof WIDE_MS): number {
    return Math.min(max, Math.max(min, this.#commitMs));
  }

  /** Members share the log, so they probe together: at wall times that a power of two divides. */
  #probeIfDue(wallMs: number): void {
    const everyMs = 2 ** Math.ceil(Math.log2(PROBE_COMMITS * Math.max(WIDE_MS.min, this.#commitMs)));
    if (Math.floor(wallMs / everyMs) !== Math.floor(this.#checkedWallMs / everyMs)) this.#probeWritesLeft = PROBE_WRITES;
    this.#checkedWallMs = wallMs;
  }
}
