/**
 * Keeps a member whose disk was rolled back from outvoting a peer that has the lost entries
 * (docs/internals/adr/0010-elections.md). Such a member cannot see its own loss, but a peer's vote
 * messages carry the commit index.
 *
 * Invariant: a member neither votes for nor campaigns with a log that is behind a commit that a peer
 * has reported since the member's start. After a start, it does neither until every voter has
 * reported, it has heard a leader, or one election timeout has passed.
 */
import type { LogIndex, MemberId, Term } from "../base/ids.ts";
import type { VoteRequest } from "./message.ts";

export interface ReportedCommit {
  readonly by: MemberId;
  readonly index: LogIndex;
  readonly term: Term;
}

/** Whether a log that ends in (lastIndex, lastTerm) lacks that entry, by the paper's 5.4.1. */
export function isBehind(lastIndex: LogIndex, lastTerm: Term, commit: ReportedCommit | undefined): boolean {
  return commit !== undefined && (lastTerm < commit.term || (lastTerm === commit.term && lastIndex < commit.index));
}

/** The pre-votes with which a member collects the voters' commits after its start. */
export class Survey {
  readonly reported = new Set<MemberId>();
  ticksLeft: number;
  /** The voters that have not reported get a request with the next output. */
  isDue = true;
  /** The newest vote request. It is handled when the survey ends, which saves another election. */
  heldRequest: VoteRequest | undefined;
  /** This member's own campaign waits for the end of the survey. */
  holdsCampaign = false;

  constructor(ticks: number) {
    this.ticksLeft = ticks;
  }
}
