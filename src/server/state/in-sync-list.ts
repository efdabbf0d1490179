/**
 * The replicated state behind the cluster record's in-sync replicas. The core only stores it.
 * docs/internals/adr/0020-in-sync-replicas.md says how it changes.
 */
import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import { hexId, type LogIndex, type MemberId } from "../../base/ids.ts";
import type { BackendRow } from "../../storage/backend/index.ts";
import { openRow, sealRow } from "./checked-row.ts";
import { IN_SYNC_KEY } from "./meta-rows.ts";

/** All have hexadecimal member IDs, in ascending order. */
export interface InSyncChange {
  /** The replicas that the next heartbeat writes into the record. */
  readonly listed: readonly string[];
  /**
   * The replicas that writes wait for. It includes all that the record may list. Undefined until a
   * heartbeat has replaced any list from before this row.
   */
  readonly awaited?: readonly string[] | undefined;
  /**
   * The voters that are known to have every entry that an earlier set of voters has committed.
   *
   * A leader changes its quorum only when it applies the change, so the former voters may commit
   * entries after it. A follower's own apply therefore proves nothing. The leader proposes its voters
   * here once it has applied the change, so this entry follows all that the former voters committed.
   */
  readonly complete?: readonly string[] | undefined;
}

export interface InSyncList extends InSyncChange {
  /** Of the entry that set it. */
  readonly index: LogIndex;
}

export function idsOf(members: readonly MemberId[]): string[] {
  return members.map(hexId).sort();
}

/** The voters may have changed again since the leader proposed `next`. */
export function afterListChange(previous: InSyncList | undefined, next: InSyncList, voters: readonly MemberId[]): InSyncList {
  return { ...next, complete: next.complete?.join() === idsOf(voters).join() ? next.complete : previous?.complete };
}

export function afterVoterChange(list: InSyncList, before: readonly MemberId[], after: readonly MemberId[]): InSyncList {
  // Up to two voters are in every quorum, and one has all entries whatever is known about it.
  const known = before.length === 1 ? idsOf(before) : before.length === 2 ? list.complete : undefined;
  return { ...list, complete: known?.filter((id) => idsOf(after).includes(id)) };
}

export function inSyncRow(list: InSyncList): BackendRow {
  return [IN_SYNC_KEY, sealRow(IN_SYNC_KEY, utf8Bytes(JSON.stringify(list)))];
}

export function decodeInSyncRow(value: Uint8Array | undefined): InSyncList | undefined {
  return value && JSON.parse(utf8Text(openRow(IN_SYNC_KEY, value, "the list of in-sync replicas")));
}
