import { assert } from "../../base/assert.ts";
import { compareIds, type LogIndex, type MemberId } from "../../base/ids.ts";
import type { ConfState } from "../entry.ts";
import { committedByJoint, type JointVoters, voteByJoint } from "../quorum/joint.ts";
import type { VoteResult } from "../quorum/majority.ts";
import { Inflights } from "./inflights.ts";
import { Progress } from "./progress.ts";

export interface TrackerOptions {
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
}

/**
 * The active configuration, and each member's progress and vote. `peers` (this member included) is
 * ascending by id: iteration order is fixed.
 */
export class Tracker {
  readonly #self: MemberId;
  readonly #options: TrackerOptions;
  #config: ConfState;
  #voters: JointVoters = { incoming: [], outgoing: [] };
  #peers: Progress[] = [];
  #byId = new Map<MemberId, Progress>();
  #votes = new Map<MemberId, boolean>();
  #round = 0;
  #mutedCount = 0;

  // These closures are created once, because a quorum is computed for every acknowledgement.
  readonly #matchOf = (id: MemberId): LogIndex => this.#counted(id)?.match ?? 0;
  readonly #roundOf = (id: MemberId): number => (id === this.#self ? this.#round : (this.#counted(id)?.ackedRound ?? 0));
  readonly #voteOf = (id: MemberId): boolean | undefined => this.#votes.get(id);
  readonly #activeOf = (id: MemberId): boolean => id === this.#self || this.#counted(id)?.recentActive === true;

  constructor(self: MemberId, config: ConfState, lastIndex: LogIndex, options: TrackerOptions) {
    this.#self = self;
    this.#options = options;
    this.#config = config;
    this.switchTo(config, lastIndex);
  }

  get config(): ConfState {
    return this.#config;
  }

  /** Ascending by id, this member included when it is in the configuration. */
  get peers(): readonly Progress[] {
    return this.#peers;
  }

  progress(id: MemberId): Progress | undefined {
    return this.#byId.get(id);
  }

  /** A voter of either half of a joint configuration. */
  isVoter(id: MemberId): boolean {
    return this.#config.voters.includes(id) || this.#config.votersOutgoing.includes(id);
  }

  /** In the configuration in any role. */
  isMember(id: MemberId): boolean {
    return this.#byId.has(id);
  }

  isJoint(): boolean {
    return this.#config.votersOutgoing.length > 0;
  }

  /** Remaining members keep their progress. New members are probed after `lastIndex`. */
  switchTo(config: ConfState, lastIndex: LogIndex): void {
    this.#config = config;
    this.#voters = { incoming: config.voters, outgoing: config.votersOutgoing };
    const ids = new Set<MemberId>([...config.voters, ...config.votersOutgoing, ...config.learners]);
    const ascending = [...ids].sort(compareIds);
    const byId = new Map<MemberId, Progress>();
    for (const id of ascending) {
      const learner = config.learners.includes(id);
      let progress = this.#byId.get(id);
      if (progress === undefined) {
        const { inflightMessagesMax, inflightBytesMax } = this.#options;
        progress = new Progress(id, lastIndex + 1, learner, new Inflights(inflightMessagesMax, inflightBytesMax));
      }
      progress.learner = learner;
      byId.set(id, progress);
    }
    this.#byId = byId;
    this.#peers = [...byId.values()];
    this.#mutedCount = this.#countMuted();
  }

  /** Called when a term of leadership begins. */
  resetProgress(lastIndex: LogIndex): void {
    for (const peer of this.#peers) peer.reset(lastIndex);
    this.#mutedCount = 0;
  }

  /** The voters other than `id` that are not muted are a quorum. */
  hasQuorumWithout(id: MemberId): boolean {
    return committedByJoint(this.#voters, (other) => (other === id || this.#counted(other) === undefined ? 0 : 1)) === 1;
  }

  /** Member `id` and this member are a quorum. */
  isQuorumWith(id: MemberId): boolean {
    return (
      committedByJoint(this.#voters, (other) => ((other === id || other === this.#self) && this.#counted(other) !== undefined ? 1 : 0)) ===
      1
    );
  }

  /** See {@link Progress.resetToFence}. */
  resetToFence(peer: Progress, fence: LogIndex): void {
    peer.resetToFence(fence);
    peer.muted = true;
    this.#mutedCount = this.#countMuted();
  }

  /** Unmutes the members whose fence is committed. Returns true if there was one. */
  unmute(committed: LogIndex): boolean {
    if (this.#mutedCount === 0) return false;
    for (const peer of this.#peers) if (peer.muted && peer.fence <= committed) peer.muted = false;
    const before = this.#mutedCount;
    this.#mutedCount = this.#countMuted();
    return this.#mutedCount < before;
  }

  /** Highest index on a quorum, by match; the caller checks its term. */
  committed(): LogIndex {
    return committedByJoint(this.#voters, this.#matchOf);
  }

  /**
   * The highest heartbeat round that a quorum has acknowledged. This member counts as having
   * acknowledged `round`.
   */
  confirmedRound(round: number): number {
    this.#round = round;
    return committedByJoint(this.#voters, this.#roundOf);
  }

  /** A quorum has responded since the last {@link clearActive}. */
  quorumActive(): boolean {
    return voteByJoint(this.#voters, this.#activeOf) === "won";
  }

  clearActive(): void {
    for (const peer of this.#peers) peer.recentActive = peer.id === this.#self;
  }

  resetVotes(): void {
    this.#votes.clear();
  }

  /** Only a member's first response counts. */
  recordVote(id: MemberId, granted: boolean): void {
    if (!this.#votes.has(id)) this.#votes.set(id, granted);
  }

  voteResult(): VoteResult {
    return voteByJoint(this.#voters, this.#voteOf);
  }

  /** Recomputes and checks the state that is maintained incrementally. Expensive. */
  check(lastIndex: LogIndex): void {
    for (const peer of this.#peers) {
      peer.check();
      assert(peer.match <= lastIndex, "a match index is past the last log index", { id: peer.id, match: peer.match, lastIndex });
      assert(!(peer.learner && this.isVoter(peer.id)), "a member is both learner and voter", { id: peer.id });
    }
    assert(this.#mutedCount === this.#countMuted(), "the number of muted members differs from the recomputed one");
  }

  #counted(id: MemberId): Progress | undefined {
    const peer = this.#byId.get(id);
    return peer?.muted === true ? undefined : peer;
  }

  #countMuted(): number {
    let count = 0;
    for (const peer of this.#peers) if (peer.muted) count += 1;
    return count;
  }
}
