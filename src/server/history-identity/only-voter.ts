/**
 * Decides whether a member's own data proves that it is the only voter, so that no other member can
 * lead (docs/internals/adr/0006-history-identity.md).
 *
 * Invariant: the only voter follows no leader, except a former voter in its own term, which may
 * have just given up its vote. A member is not yet the only voter while it heals, has applied only
 * founding entries, or has a configuration change to apply.
 *
 * It stops at a leader's message of another history, or of its own term or a later one. It stores
 * the finding, because it would otherwise serve again after each restart. Only
 * `--force-new-cluster` overrides that. With an empty log, it listens for 1.5 s before its first
 * election, unless its peer URL is on loopback.
 */
import type { LogIndex, MemberId } from "../../base/ids.ts";
import type { LogView, Message, RawNode } from "../../raft/index.ts";
import type { State } from "../state/state.ts";
import { FOUNDING_TERM } from "./history-identity.ts";

const SCAN_BYTES = 1024 * 1024;

export interface OwnData {
  readonly memberId: MemberId;
  readonly raft: Pick<RawNode, "log" | "term" | "quarantined">;
  isLeader(): boolean;
  state(): Pick<State, "membership" | "appliedIndex" | "appliedTerm">;
}

/**
 * True if this member is the only voter, so that the sender cannot lead in this member's term or a
 * later one. No voter can be added without an entry in the only voter's log.
 */
export function excludesLeader({ memberId, raft, isLeader, state }: OwnData, { from, term }: Message): boolean {
  const { membership, appliedIndex, appliedTerm } = state();
  // A follower comes here for every append, and should not list the members each time.
  if (membership.get(from)?.isLearner === false) return false;
  const voters = membership.voters();
  if (voters.length !== 1 || voters[0]?.id !== memberId) return false;
  if (isLeader()) return true;
  // The membership is incomplete while a member heals or receives the founding entries.
  if (raft.quarantined || appliedTerm <= FOUNDING_TERM) return false;
  // A leader that gives up its vote keeps leading for a while, and its snapshot may be under way.
  if (term === raft.term && (membership.isDemoted(from) || membership.isRemoved(from))) return false;
  return !mayChangeConfAfter(raft.log, appliedIndex);
}

function mayChangeConfAfter(log: LogView, index: LogIndex): boolean {
  for (let from = index + 1; from <= log.last;) {
    const entries = log.slice(from, log.last + 1, SCAN_BYTES);
    // Undefined while a snapshot is being installed.
    if (entries === undefined || entries.some(({ type }) => type === "conf-change")) return true;
    from += entries.length;
  }
  return false;
}
