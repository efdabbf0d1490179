/** The first entries of a new cluster's log, whether it starts empty or from a backup. */
import { encodeMemberChange, type MemberRecord } from "../../api/member-change.ts";
import { compareIds } from "../../base/ids.ts";
import { type Entry, encodeConfChange } from "../../raft/index.ts";
import type { WalAppend, WriteAheadLog } from "../../storage/wal/index.ts";
import { FOUNDING_TERM } from "../history-identity/history-identity.ts";

/** One for each founder. They are committed from the start, and equal on all members. */
export function foundingEntries(members: readonly MemberRecord[]): Entry[] {
  return members
    .toSorted((a, b) => compareIds(a.id, b.id))
    .map((member, at) => ({
      term: FOUNDING_TERM,
      index: at + 1,
      type: "conf-change",
      data: encodeConfChange({
        steps: [{ kind: "add-voter", memberId: member.id }],
        context: encodeMemberChange({ action: "add", member, requestId: 0n }),
      }),
    }));
}

/** For a WAL that Raft does not use yet. */
export function appendAndSync(wal: WriteAheadLog, what: Omit<WalAppend, "mustSync">): Promise<void> {
  return new Promise((resolve, reject) => {
    wal.append({ ...what, mustSync: true }, (error) => (error === undefined ? resolve() : reject(error)));
  });
}
