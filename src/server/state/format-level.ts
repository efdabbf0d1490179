/**
 * The cluster's format level says which additions to the log and the store all members understand.
 *
 * Invariant: the level is above 0 only while every member that has started runs a release that
 * understands it. It changes at the same log index on all such members.
 *
 * - Every start publishes the member's attributes, with the highest level that it understands. That
 *   entry lowers the cluster's level. An entry without one, as etcd's, means 0.
 * - The leader raises the level when all members report that they understand it.
 * - The level is stored in every member's row, in an optional field. A store in which a row lacks
 *   it opens at level 0.
 */
import { Reader } from "../../api/wire/reader.ts";
import { Writer } from "../../api/wire/writer.ts";
import { concatBytes } from "../../base/bytes/bytes.ts";
import { FORMAT_LEVEL_FIELD } from "../../storage/etcd-compat/raft/index.ts";

/** From this level on, a lease can have a deadline row. */
export const STORED_DEADLINES = 1;
/** From this level on, the log can list the in-sync replicas. */
export const IN_SYNC_LIST = 2;
/** A member that understands this level can end etcd's rules. */
export const END_OF_ETCD_RULES = 2;
/** The highest level that this release understands. */
export const FORMAT_LEVEL: number = IN_SYNC_LIST;

const TAG = FORMAT_LEVEL_FIELD * 8;

export function withFormatLevel(member: Uint8Array, level: number): Uint8Array {
  if (level === 0) return member;
  const writer = new Writer(16);
  writer.number(TAG, level);
  return concatBytes([member, writer.view()]);
}

export function formatLevelOf(member: Uint8Array): number {
  const reader = new Reader(member);
  const end = member.length;
  while (reader.pos < end) {
    const tag = reader.tag(end);
    if (tag === TAG) return reader.counterUnsigned(end);
    reader.skip(tag, end);
  }
  return 0;
}
