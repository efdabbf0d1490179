import type { LogIndex, MemberId } from "../base/ids.ts";

export interface ReadRequest {
  /** The member that made the request: the leader itself or a follower. */
  readonly from: MemberId;
  readonly context: bigint;
}

export interface ReadRound {
  readonly round: number;
  /**
   * The commit index when the round's heartbeats were sent, which is after every request arrived.
   */
  readonly index: LogIndex;
  readonly requests: readonly ReadRequest[];
}

/**
 * ReadIndex requests on the leader (Raft thesis, 6.4). A request waits for a heartbeat round that
 * starts after it arrives. Once a quorum has responded to that round or a later one, no newer
 * leader can have existed when the request arrived. All waiting requests share the next round. A
 * leader never reuses a round number (test/failure-catalogue.md: BR15).
 */
export class ReadOnly {
  readonly #max: number;
  #waiting: ReadRequest[] = [];
  /** Started, not confirmed; ascending by round. */
  #rounds: ReadRound[] = [];
  #count = 0;

  /** `max` bounds requests waiting and in rounds together. */
  constructor(max: number) {
    this.#max = max;
  }

  /** The number of pending requests. */
  get count(): number {
    return this.#count;
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** A round with requests is in flight. */
  get roundInFlight(): boolean {
    return this.#rounds.length > 0;
  }

  /** False when full: the request is dropped. */
  add(from: MemberId, context: bigint): boolean {
    if (this.#count >= this.#max) return false;
    this.#waiting.push({ from, context });
    this.#count += 1;
    return true;
  }

  /**
   * Assigns all waiting requests to `round`, which is about to be sent. Returns undefined if none
   * waits.
   */
  start(round: number, index: LogIndex): ReadRound | undefined {
    if (this.#waiting.length === 0) return undefined;
    const started = { round, index, requests: this.#waiting };
    this.#waiting = [];
    this.#rounds.push(started);
    return started;
  }

  /** A quorum has responded to `round`. Removes and returns that round and all earlier ones. */
  confirm(round: number): readonly ReadRound[] {
    let done = 0;
    for (const started of this.#rounds) {
      if (started.round > round) break;
      this.#count -= started.requests.length;
      done += 1;
    }
    return done === 0 ? NO_ROUNDS : this.#rounds.splice(0, done);
  }

  /** Drops all requests and returns their number. */
  clear(): number {
    const dropped = this.#count;
    this.#waiting = [];
    this.#rounds = [];
    this.#count = 0;
    return dropped;
  }
}

const NO_ROUNDS: readonly ReadRound[] = Object.freeze([]);
