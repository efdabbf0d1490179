/**
 * The first byte of every row's key says which part of the state it belongs to. One place, so that no two parts collide and so that a
 * snapshot can be cut out of the store by ranges. Layout of the rest: docs/internals/formats.md.
 *
 * The order matters. LevelDB merges a new table with all older ones that its keys span, and writes both again. New revisions are the largest of
 * theirs, so tables of nothing but them lie side by side and are never merged, if no other row gets in the way: what is rarely written lies before the
 * revisions, and what is written with every batch, its link, among them.
 */
import { readUint64, writeUint32, writeUint64 } from "../base/big-endian.ts";
import type { Revision } from "../base/ids.ts";

export const RowSpace = {
  /** MVCC revisions: src/mvcc. Between them the links of the batches: src/server/state/backend-writer.ts. */
  revision: 0x6b, // "k"
  /** Leases: src/lease. Behind the revisions, because some come and go all the time. */
  lease: 0x6c, // "l"
  /** Members, removed members: src/server/state/membership.ts. */
  member: 0x50, // "P", peers
  /** Alarms: src/server/state/alarms.ts. */
  alarm: 0x61, // "a"
  /** Users, roles and the auth switch: src/auth. */
  auth: 0x55, // "U"
  /** Conf state, compaction marks, versions, size. */
  meta: 0x4d, // "M"
} as const;

const LINK_KEY_BYTES = 22;
const LINK_MARK = 0x78; // "x"

/**
 * The key of the link that batch `sequence` ends with: behind all changes up to `revision`, the newest one when the batch is written, and before all later ones.
 * So links lie in the order of their batches.
 */
export function linkKey(revision: Revision, sequence: number): Uint8Array {
  const key = new Uint8Array(LINK_KEY_BYTES);
  key[0] = RowSpace.revision;
  writeUint64(key, 1, revision);
  writeUint32(key, 9, 0xffffffff);
  key[13] = LINK_MARK;
  writeUint64(key, 14, sequence);
  return key;
}

/** True for rows that are written once and later at most removed: revisions never change, and a link belongs to one batch. */
export function isWrittenOnce(key: Uint8Array): boolean {
  return key[0] === RowSpace.revision;
}

export function isLinkKey(key: Uint8Array): boolean {
  return key.length === LINK_KEY_BYTES && key[0] === RowSpace.revision && key[13] === LINK_MARK;
}

/** Number of the batch that a link belongs to. */
export function sequenceOfLink(key: Uint8Array): number {
  return readUint64(key, 14);
}
