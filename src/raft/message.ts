import type { LogIndex, MemberId, Term } from "../base/ids.ts";
import type { Entry, Snapshot } from "./entry.ts";

/**
 * Header fields first and in the same order everywhere, so that all messages share one hidden class
 * prefix.
 */
interface Header<Type extends string> {
  readonly type: Type;
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: Term;
}

/**
 * Requests a vote. With `pre`, it only checks whether the vote would be granted, and `term` is the
 * term that the sender would start.
 */
export interface VoteRequest extends Header<"vote-request"> {
  readonly pre: boolean;
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  /**
   * The sender's commit index and that entry's term. A receiver with the same entry may commit it
   * (BR28).
   */
  readonly commit: LogIndex;
  readonly commitTerm: Term;
  /** Set after a leadership transfer: the receiver votes although it still hears a leader. */
  readonly transfer: boolean;
}

export interface VoteResponse extends Header<"vote-response"> {
  readonly pre: boolean;
  readonly granted: boolean;
  /** As in the request. */
  readonly commit: LogIndex;
  readonly commitTerm: Term;
}

/** Replicates `entries` after (prevIndex, prevTerm), and reports the commit index. */
export interface AppendRequest extends Header<"append-request"> {
  readonly prevIndex: LogIndex;
  readonly prevTerm: Term;
  readonly commit: LogIndex;
  readonly entries: readonly Entry[];
}

export interface AppendResponse extends Header<"append-response"> {
  readonly rejected: boolean;
  /**
   * Accepted: last index covered by the request (never more, catalogue I9). Rejected: the request's
   * prevIndex.
   */
  readonly index: LogIndex;
  /**
   * Rejected: the index and term at which the follower guesses that the logs agree.
   * Accepted: sent as 0 and ignored on receipt.
   */
  readonly hintIndex: LogIndex;
  readonly hintTerm: Term;
}

export interface Heartbeat extends Header<"heartbeat"> {
  readonly commit: LogIndex;
  /**
   * The number of this broadcast. It starts at 1, increases, and is never reused by a leader in a
   * term (BR15). Responses from a quorum confirm the reads of this round and all earlier ones.
   * Round 0 only reports the commit index and gets no response.
   */
  readonly round: number;
}

export interface HeartbeatResponse extends Header<"heartbeat-response"> {
  /** The round of the heartbeat. Round 0 only reports the current term to a stale leader. */
  readonly round: number;
}

/**
 * The follower needs entries that are compacted. The server streams the state beside this message.
 */
export interface SnapshotRequest extends Header<"snapshot"> {
  readonly snapshot: Snapshot;
}

/** Proposals that a follower forwards for this term. Term 0 means any term. */
export interface Propose extends Header<"propose"> {
  readonly entries: readonly { readonly type: Entry["type"]; readonly data: Uint8Array }[];
}

/** Requests a read index from the leader. `context` is opaque to the leader. */
export interface ReadIndexRequest extends Header<"read-index-request"> {
  readonly context: bigint;
}

export interface ReadIndexResponse extends Header<"read-index-response"> {
  readonly context: bigint;
  readonly index: LogIndex;
}

/** A follower forwards a request to transfer leadership to `transferee`. */
export interface TransferLeader extends Header<"transfer-leader"> {
  readonly transferee: MemberId;
}

/** From the leader: campaign now. */
export interface TimeoutNow extends Header<"timeout-now"> {}

export type Message =
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendResponse
  | Heartbeat
  | HeartbeatResponse
  | SnapshotRequest
  | Propose
  | ReadIndexRequest
  | ReadIndexResponse
  | TransferLeader
  | TimeoutNow;
