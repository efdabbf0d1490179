import type { LogIndex, MemberId } from "../base/ids.ts";
import type { TraceSink } from "./trace.ts";

export interface RaftConfig {
  readonly id: MemberId;
  /** Ticks without a leader before campaigning; randomised per term to [n, 2n-1]. */
  readonly electionTimeoutTicks: number;
  /** Ticks between heartbeats. */
  readonly heartbeatTicks: number;
  readonly preVote: boolean;
  readonly checkQuorum: boolean;
  /** Entry payload bytes per append message. One entry is always sent, however large. */
  readonly appendBytesMax: number;
  /** Append messages in flight per follower in state "replicate". */
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  /**
   * Limit on the payload bytes that a leader has appended but not handed out as committed. Beyond
   * it, proposals return "over-limit", but one is always accepted. It also bounds the proposals
   * that a follower holds for forwarding.
   */
  readonly uncommittedBytesMax: number;
  /**
   * Payload bytes of committed entries per Ready, with at least one entry. No more are handed out
   * while twice this amount waits to be applied.
   */
  readonly committedBytesMax: number;
  /**
   * The state machine's applied index at startup. Entries up to it are not handed out again. If it
   * is greater than the stored commit index, the commit index starts there.
   */
  readonly applied: LogIndex;
  /**
   * The member has lost acknowledged state. It does not vote or campaign until it has healed. See
   * `RaftNode.admit`.
   */
  readonly quarantined?: boolean | undefined;
  /** The member collects the voters' commits before its first vote or campaign. See reported-commits.ts. */
  readonly surveysAtStart?: boolean | undefined;
  /** Receives role changes, ignored messages, truncations and other events. See `trace.ts`. */
  readonly trace?: TraceSink | undefined;
}
