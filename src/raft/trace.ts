import type { LogIndex, MemberId, Term } from "../base/ids.ts";
import type { ConfState } from "./entry.ts";
import type { Message } from "./message.ts";
import type { Role } from "./status.ts";
import type { ProgressState } from "./tracker/progress.ts";

/**
 * Events that the core reports instead of logging. Each describes something that has just happened.
 * The sink must not call back into the core.
 */
export type TraceEvent =
  | { readonly type: "role"; readonly role: Role; readonly term: Term; readonly leader: MemberId }
  | { readonly type: "vote"; readonly candidate: MemberId; readonly term: Term; readonly pre: boolean; readonly granted: boolean }
  | { readonly type: "ignored"; readonly message: Message; readonly reason: IgnoreReason }
  | { readonly type: "commit"; readonly index: LogIndex; readonly term: Term }
  /** Entries from `from` on were replaced by the leader's. */
  | { readonly type: "truncated"; readonly from: LogIndex }
  | { readonly type: "conf-applied"; readonly confState: ConfState }
  /** A committed change was invalid and had no effect on any member. */
  | { readonly type: "conf-refused"; readonly problem: string }
  | { readonly type: "progress"; readonly peer: MemberId; readonly state: ProgressState; readonly match: LogIndex; readonly next: LogIndex }
  | { readonly type: "snapshot-sent"; readonly to: MemberId; readonly index: LogIndex }
  | { readonly type: "snapshot-accepted"; readonly index: LogIndex; readonly term: Term }
  /** The snapshot's position is in the log already: only the commit index moved. */
  | { readonly type: "snapshot-skipped"; readonly index: LogIndex }
  | { readonly type: "transfer"; readonly phase: "started" | "timeout-now" | "ended"; readonly to: MemberId }
  | { readonly type: "proposals-dropped"; readonly count: number; readonly reason: DropReason }
  | { readonly type: "reads-dropped"; readonly count: number }
  | { readonly type: "read-round"; readonly round: number; readonly index: LogIndex; readonly requests: number }
  | { readonly type: "read-confirmed"; readonly round: number; readonly index: LogIndex; readonly requests: number }
  /**
   * An append completed after a newer leader had replaced some of its entries. Those do not count
   * as durable.
   */
  | { readonly type: "stale-append"; readonly ticketIndex: LogIndex; readonly durable: LogIndex }
  /** An election was due but did not start. */
  | { readonly type: "campaign-held"; readonly reason: HoldReason }
  /**
   * The leader has learned that `peer` lost its log; it counts again when the entry at `fence` is
   * committed.
   */
  | { readonly type: "fenced"; readonly peer: MemberId; readonly fence: LogIndex }
  | {
      readonly type: "quarantine";
      readonly phase: "admitted" | "ended";
      readonly leader: MemberId;
      readonly term: Term;
      readonly fence: LogIndex;
    }
  /** The leader has not heard from a quorum for an election timeout. */
  | { readonly type: "quorum-lost"; readonly term: Term };

export type HoldReason =
  "unapplied-conf-change" | "snapshot-pending" | "not-voter" | "quarantined" | "behind-reported-commit" | "surveying";

export type IgnoreReason =
  | "malformed"
  | "wrong-addressee"
  | "unknown-sender"
  | "stale-term"
  | "lease"
  | "no-effect"
  /** This member is in quarantine, and the sender has not admitted it. */
  | "quarantined"
  /** The sender has lost its log since it sent this. */
  | "before-fence"
  /**
   * A second leader appeared in this term, so safety is already broken somewhere. This member keeps
   * following the first.
   */
  | "second-leader";

export type DropReason = "no-leader" | "stale-term" | "transferring" | "over-limit" | "pending";

export type TraceSink = (event: TraceEvent) => void;
