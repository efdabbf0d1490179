/**
 * Makes one of two voters the only one, while it runs and without the other. The caller must ensure
 * that the other voter does not do the same (src/add-ons/recovery/protocol/pair-step.ts).
 *
 * Raft receives the demotion as an append from a leader of the next term, which commits the whole
 * log. No real leader can have that term, because it would need this member's vote. The WAL, the
 * apply loop and the other member then treat the entry like any other.
 */
import { encodeMemberChange, type MemberRecord } from "../../api/member-change.ts";
import { assert } from "../../base/assert.ts";
import { hexId, type LogIndex, type MemberId } from "../../base/ids.ts";
import { ConfChangeDecodeError, type ConfState, decodeConfChange, type Entry, encodeConfChange, type LogView } from "../../raft/index.ts";
import type { RaftDriver } from "./raft-driver.ts";

export interface Voter {
  readonly memberId: MemberId;
  readonly state: {
    readonly appliedIndex: LogIndex;
    readonly confState: ConfState;
    readonly inSync: { readonly complete?: readonly string[] | undefined } | undefined;
    readonly membership: { get(id: MemberId): MemberRecord | undefined };
  };
  readonly consensus: { readonly log: LogView; readonly driver: Pick<RaftDriver, "proposalTerm" | "step" | "reportEnded"> };
}

const SCAN_BYTES = 1024 * 1024;

/**
 * Whether it is one of two voters, has all that earlier voters committed, and no later configuration
 * in its log has a quorum without it. Its log then has every committed entry. An unapplied change
 * counts, because it may be committed.
 */
export function isInEveryQuorum({ memberId, state, consensus: { log } }: Voter): boolean {
  const { voters, votersOutgoing } = state.confState;
  if (voters.length !== 2 || !voters.includes(memberId) || votersOutgoing.length > 0) return false;
  if (state.inSync?.complete?.includes(hexId(memberId)) !== true) return false;
  for (let from = state.appliedIndex + 1; from <= log.last;) {
    const entries = log.slice(from, log.last + 1, SCAN_BYTES);
    // Undefined while a snapshot is being installed.
    if (entries === undefined || entries.some((entry) => mayBypass(entry, memberId))) return false;
    from += entries.length;
  }
  return true;
}

/** Returns the index of the demotion. The member can win an election once it has applied that. */
export function forceDemotion(voter: Voter, other: MemberId): LogIndex {
  const { log, driver } = voter.consensus;
  const member = voter.state.membership.get(other);
  assert(member !== undefined, "a member takes over from one that it does not know");
  assert(isInEveryQuorum(voter), "a member takes over, although a quorum may have committed without it");
  const [term, index] = [driver.proposalTerm + 1, log.last + 1];
  const context = encodeMemberChange({ action: "update", member, vote: false, requestId: 0n });
  const data = encodeConfChange({ steps: [{ kind: "add-learner", memberId: other }], context });
  const position = { term, prevIndex: log.last, prevTerm: log.lastTerm, commit: index };
  driver.step({
    type: "append-request",
    from: other,
    to: voter.memberId,
    ...position,
    entries: [{ term, index, type: "conf-change", data }],
  });
  // Otherwise this member would report the other as its leader, and forward proposals to it.
  driver.reportEnded(other);
  return index;
}

function mayBypass({ type, data }: Entry, self: MemberId): boolean {
  if (type !== "conf-change") return false;
  const change = decodeConfChange(data);
  if (change instanceof ConfChangeDecodeError || change.joint === true || change.steps.length !== 1) return true;
  return change.steps.some(({ kind, memberId }) => kind === "add-voter" || (kind !== "update" && memberId === self));
}
