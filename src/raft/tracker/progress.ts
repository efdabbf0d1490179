import { assert } from "../../base/assert.ts";
import type { LogIndex, MemberId } from "../../base/ids.ts";
import type { Inflights } from "./inflights.ts";

/**
 * - `probe`: the end of the follower's log is unknown. The leader sends one append, then waits for
 *   a response or a heartbeat interval.
 * - `replicate`: the leader pipelines appends, up to the in-flight window.
 * - `snapshot`: the follower needs compacted entries. No append is sent until the snapshot is
 *   reported or acknowledged.
 */
export type ProgressState = "probe" | "replicate" | "snapshot";

/** The leader's view of one member's log. Followers keep these objects too, but do not use them. */
export class Progress {
  readonly id: MemberId;
  /**
   * The highest index that is known to equal the leader's log and to be durable on the member.
   * Within a term, only `resetToFence` lowers it.
   */
  match: LogIndex = 0;
  /**
   * First index not yet sent. Invariant: match < next (test/failure-catalogue.md: BR18).
   * In `replicate` everything before it was sent; in `probe` it is the guess being tried; in
   * `snapshot` it is pendingSnapshot + 1.
   */
  next: LogIndex;
  state: ProgressState = "probe";
  /** Index of the snapshot being sent; 0 outside state `snapshot`. */
  pendingSnapshot: LogIndex = 0;
  /** A learner receives entries but counts in no quorum. */
  learner: boolean;
  /**
   * The member has responded since the last check-quorum. Initially true, so that a new member is
   * not considered dead.
   */
  recentActive = true;
  /**
   * No appends are sent until a response arrives, or the first heartbeat response of the next
   * interval.
   */
  paused = false;
  /**
   * Send an append at the next opportunity, even an empty one. Its response shows where the
   * follower's log ends.
   */
  appendDue = false;
  /**
   * Only the first heartbeat response after a tick unpauses. Read rounds can be arbitrarily
   * frequent.
   */
  heartbeatDue = false;
  /** The highest commit index sent in an append, limited to what those appends covered. */
  sentCommit: LogIndex = 0;
  /** The highest heartbeat rounds sent and acknowledged in this term, or 0. */
  sentRound = 0;
  ackedRound = 0;
  /**
   * If not 0, the member lost its log before the leader appended the entry at this index. It gets a
   * snapshot that includes this entry. A response about a lower index was therefore sent before the
   * loss.
   */
  fence: LogIndex = 0;
  /**
   * If not 0, the entry at this index cannot be encoded for the member. It gets a snapshot that
   * includes it.
   */
  unsendable: LogIndex = 0;
  /** The member counts in no quorum until the other voters have committed its fence. */
  muted = false;
  readonly inflights: Inflights;

  constructor(id: MemberId, next: LogIndex, learner: boolean, inflights: Inflights) {
    this.id = id;
    this.next = next;
    this.learner = learner;
    this.inflights = inflights;
  }

  /** Called when a term of leadership begins. `lastIndex` is the end of the leader's log. */
  reset(lastIndex: LogIndex): void {
    this.match = 0;
    this.next = lastIndex + 1;
    this.#enter("probe");
    this.recentActive = false;
    this.appendDue = false;
    this.heartbeatDue = false;
    this.sentCommit = 0;
    this.sentRound = 0;
    this.ackedRound = 0;
    this.fence = 0;
    this.unsendable = 0;
    this.muted = false;
  }

  /** The member lost its log and has not caught up to its fence. */
  get healing(): boolean {
    return this.match < this.fence;
  }

  /** The lowest index that a snapshot for this member may have. */
  get snapshotFrom(): LogIndex {
    return Math.max(this.fence, this.unsendable);
  }

  /** The member has lost its log. The leader appended `fence` after learning that. */
  resetToFence(fence: LogIndex): void {
    this.match = 0;
    this.next = 1;
    this.#enter("probe");
    // The member has just sent the request.
    this.recentActive = true;
    this.appendDue = true;
    this.sentCommit = 0;
    this.fence = fence;
  }

  becomeProbe(): void {
    // The snapshot may have arrived, so probing starts right after it.
    const next = this.state === "snapshot" ? Math.max(this.match, this.pendingSnapshot) + 1 : this.match + 1;
    this.#enter("probe");
    this.next = next;
    this.sentCommit = Math.min(this.sentCommit, next - 1);
  }

  becomeReplicate(): void {
    this.#enter("replicate");
    this.next = this.match + 1;
    this.sentCommit = Math.min(this.sentCommit, this.match);
  }

  becomeSnapshot(index: LogIndex): void {
    assert(index > this.match, "a snapshot is not past the follower's match index", { index, match: this.match });
    this.#enter("snapshot");
    this.pendingSnapshot = index;
    this.next = index + 1;
    this.sentCommit = index;
  }

  /** Nothing may be sent now. */
  isPaused(): boolean {
    return this.state === "snapshot" || this.paused;
  }

  /** Records an append of `count` entries and `bytes` of payload that reported `commit`. */
  sent(count: number, bytes: number, commit: LogIndex): void {
    if (this.state === "replicate") {
      if (count > 0) {
        this.next += count;
        this.inflights.add(this.next - 1, bytes);
      }
      // With a full window, one empty append is sent per heartbeat interval. It reveals whether the
      // others were lost.
      this.paused = this.inflights.full();
      this.sentCommit = Math.min(commit, this.next - 1);
    } else {
      this.paused = true;
      this.sentCommit = Math.min(commit, this.next - 1 + count);
    }
    this.appendDue = false;
  }

  /** An empty append with `commit` would advance the follower's commit index. */
  canAdvanceCommit(commit: LogIndex): boolean {
    return commit > this.sentCommit && this.sentCommit < this.next - 1;
  }

  /** The follower has everything up to `index`. Returns false if that was known. */
  acknowledged(index: LogIndex): boolean {
    if (index <= this.match) return false;
    this.match = index;
    if (this.next <= index) this.next = index + 1;
    this.paused = false;
    return true;
  }

  /**
   * The follower rejected an append after index `rejected`, and suggests that the logs agree at
   * `hint`. Returns false, and changes nothing, if the response is stale.
   */
  rejected(rejected: LogIndex, hint: LogIndex): boolean {
    if (this.state === "snapshot") return false;
    if (this.state === "replicate") {
      if (rejected <= this.match) return false;
      this.inflights.narrow();
      this.becomeProbe();
      return true;
    }
    // Only one probe is in flight, so a rejection of any other index is stale.
    if (this.next - 1 !== rejected) return false;
    this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
    this.paused = false;
    return true;
  }

  check(): void {
    assert(this.match < this.next, "the match index is not below the next index", { id: this.id, match: this.match, next: this.next });
    assert((this.state === "snapshot") === this.pendingSnapshot > 0, "the pending snapshot does not fit the progress state", {
      id: this.id,
    });
    if (this.state === "snapshot") assert(this.next === this.pendingSnapshot + 1, "the next index does not follow the pending snapshot");
    assert(this.state === "replicate" || this.inflights.count === 0, "messages are in flight outside the replicate state", {
      state: this.state,
    });
    assert(this.match === 0 || this.match >= this.fence, "the match index is below the fence", {
      match: this.match,
      fence: this.fence,
    });
    assert(!this.muted || this.fence > 0, "a member is muted without a fence", { id: this.id });
    this.inflights.check();
  }

  #enter(state: ProgressState): void {
    this.state = state;
    this.paused = false;
    this.pendingSnapshot = 0;
    this.inflights.reset();
  }
}
