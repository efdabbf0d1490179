/**
 * Builds the entries for `--force-new-cluster`: configuration changes, appended after the log, that
 * leave this member as the only one. They are applied like any other entries, so there is only one
 * code path that removes members (test/failure-catalogue.md: BM6, BM8).
 *
 * Invariant: every request in the log is kept and committed. A follower learns of a commit after the
 * client does, so an entry past its commit index may be an acknowledged write.
 */

import { decodeMemberChange, encodeMemberChange, type MemberChange, type MemberRecord } from "../../api/member-change.ts";
import { assert } from "../../base/assert.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { compareIds, type LogIndex, type MemberId, type Term } from "../../base/ids.ts";
import {
  type ConfChange,
  ConfChangeDecodeError,
  type ConfState,
  changeConf,
  decodeConfChange,
  type Entry,
  encodeConfChange,
  isProblem,
} from "../../raft/index.ts";
import { BootstrapError } from "../failures/bootstrap-error.ts";
import type { Membership } from "../state/membership.ts";

export interface SoleMemberInput {
  readonly memberId: MemberId;
  /** This member's peer URLs, used if it is not in the membership. */
  readonly peerUrls: readonly string[];
  /**
   * The term of the new entries. It is higher than any in the log, so they cannot be confused with
   * the entries they replace.
   */
  readonly term: Term;
  readonly applied: { readonly index: LogIndex; readonly confState: ConfState; readonly membership: Membership };
  /** All entries after the applied index. */
  readonly entries: readonly Entry[];
  /** As far as this member knows. */
  readonly commit: LogIndex;
}

export interface SoleMemberLog {
  /** The last index that is kept. */
  readonly commit: LogIndex;
  /** The new, committed entries after `commit`. */
  readonly entries: readonly Entry[];
  readonly removed: readonly MemberId[];
}

/** Undefined when this member is alone already, and everything in its log is committed. */
export function soleMemberLog(input: SoleMemberInput): SoleMemberLog | undefined {
  const { memberId, term, entries } = input;
  const scratch = new Scratch(input.applied.confState, input.applied.membership);
  const isCommitted = (entry: Entry): boolean => entry.index <= input.commit;
  // A removed id cannot return, so an uncommitted removal of this member is left out, and the later
  // entries are written again.
  const isLeftOut = (entry: Entry): boolean => !isCommitted(entry) && removes(entry, memberId);
  const kept = entries.some(isLeftOut) ? entries.slice(0, entries.findIndex(isLeftOut)) : entries;
  const commit = input.applied.index + kept.length;
  let isOwnQuorum = kept === entries;
  for (const entry of kept) {
    // A sole voter's durable entries are committed even past the stored commit index.
    if (!isCommitted(entry) && !scratch.isSole(memberId)) isOwnQuorum = false;
    scratch.applyEntry(entry);
  }
  if (isOwnQuorum && scratch.isSole(memberId) && scratch.members.every((member) => member.id === memberId)) return undefined;
  const made: Entry[] = [];
  const append = ({ type, data }: Pick<Entry, "type" | "data">): void => {
    const entry: Entry = { term, index: commit + made.length + 1, type, data };
    scratch.applyEntry(entry);
    made.push(entry);
  };
  const add = (change: ConfChange): void => append({ type: "conf-change", data: encodeConfChange(change) });
  for (const entry of entries.slice(kept.length)) if (!isLeftOut(entry)) append(entry);
  if (scratch.confState.votersOutgoing.length > 0) add({ steps: [], context: EMPTY_BYTES });
  const self = scratch.members.find((member) => member.id === memberId);
  if (self === undefined) {
    if (scratch.wasRemoved(memberId))
      throw new BootstrapError("this member was removed from the cluster: --force-new-cluster needs a current member");
    add(changeOf("add-voter", "add", { id: memberId, name: "", peerUrls: input.peerUrls, clientUrls: [], isLearner: false }));
  } else if (self.isLearner) {
    add(changeOf("add-voter", scratch.promotionOf(self), self));
  }
  const removed = scratch.members.map((member) => member.id).filter((id) => id !== memberId);
  for (const id of removed.sort(compareIds))
    add(changeOf("remove", "remove", { id, name: "", peerUrls: [], clientUrls: [], isLearner: false }));
  assert(scratch.isSole(memberId) && scratch.members.length === 1, "other members remain after --force-new-cluster");
  // The log itself may have removed the others. The new term still needs an entry.
  if (made.length === 0) append({ type: "normal", data: EMPTY_BYTES });
  return { commit, entries: made, removed };
}

function removes(entry: Entry, id: MemberId): boolean {
  const change = entry.type === "conf-change" ? decodeConfChange(entry.data) : undefined;
  if (change === undefined || change instanceof ConfChangeDecodeError) return false;
  return change.steps.some((step) => step.kind === "remove" && step.memberId === id);
}

function changeOf(kind: ConfChange["steps"][number]["kind"], action: MemberChange["action"], member: MemberRecord): ConfChange {
  return { steps: [{ kind, memberId: member.id }], context: encodeMemberChange({ action, member, requestId: 0n }) };
}

/**
 * Members and configuration as the apply loop will make them (state/state-machine.ts), without the
 * rest of the state.
 */
class Scratch {
  confState: ConfState;
  readonly #membership: Membership;

  constructor(confState: ConfState, membership: Membership) {
    this.confState = confState;
    this.#membership = membership.copy();
  }

  get members(): MemberRecord[] {
    return this.#membership.list();
  }

  promotionOf(member: MemberRecord): MemberChange["action"] {
    return this.#membership.promotionOf(member).action;
  }

  wasRemoved(id: MemberId): boolean {
    return this.#membership.isRemoved(id);
  }

  isSole(id: MemberId): boolean {
    const { voters, votersOutgoing } = this.confState;
    return voters.length === 1 && voters[0] === id && votersOutgoing.length === 0;
  }

  applyEntry(entry: Entry): void {
    if (entry.type !== "conf-change") return;
    const change = decodeConfChange(entry.data);
    assert(!(change instanceof ConfChangeDecodeError), "a configuration change in the log cannot be decoded", { index: entry.index });
    const after = changeConf(this.confState, change);
    if (change.steps.length > 0) {
      const memberChange = decodeMemberChange(change.context);
      assert(memberChange !== undefined, "a configuration change has no member record", { index: entry.index });
      if (isProblem(after) || this.#membership.check(memberChange) !== undefined) return;
      this.#membership.apply(memberChange, NOWHERE);
    }
    if (!isProblem(after)) this.confState = after;
    this.#membership.follow(this.confState);
  }
}

/** A batch that discards its rows. */
const NOWHERE = { put: () => undefined, delete: () => undefined, operations: [], bytes: 0 };
