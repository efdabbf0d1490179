/**
 * The first byte of a row's key selects its part of the state. The bytes are defined in one place
 * so that parts cannot collide and a snapshot can be read by ranges. For the rest of the layout,
 * see src/storage/formats.md.
 */
import { readUint64, writeUint32, writeUint64 } from "../../base/bytes/big-endian.ts";
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import { compareShort } from "../../base/bytes/short-bytes.ts";
import type { Revision } from "../../base/ids.ts";

export const RowSpace = {
  /**
   * MVCC revisions: src/mvcc. Between them the links of the batches:
   * src/server/state/backend-writer.ts.
   */
  revision: 0x6b, // "k"
  /** Leases: src/lease. */
  lease: 0x6c, // "l"
  /** Deadlines of leases: src/server/state/deadline-rows.ts. */
  deadline: 0x74, // "t"
  /** Members, removed members: src/server/state/membership.ts. */
  member: 0x50, // "P", peers
  /** Alarms: src/server/state/alarms.ts. */
  alarm: 0x61, // "a"
  /** Users, roles and the auth switch: src/auth. */
  auth: 0x55, // "U"
  /** Conf state, compaction marks, versions, size. */
  meta: 0x4d, // "M"
} as const;

/**
 * The keys of revisions and of the links between them, which arrive in ascending order. A new
 * store's first link, at revision 0, is written last and is therefore not among them.
 */
export const SEGMENT_KEYS: { readonly gte: Uint8Array; readonly lt: Uint8Array } = {
  gte: Uint8Array.of(RowSpace.revision, 0, 0, 0, 0, 0, 0, 0, 1),
  lt: Uint8Array.of(RowSpace.revision + 1),
};

/**
 * A former opt-in to store format 3. It is no longer written, but copies of the rows keep it, because
 * a member that is rolled back acts on it. Healthy members may differ in it.
 */
export const FORMAT_3_KEY: Uint8Array = utf8Bytes("Ms/store-format-3");

export function isSegmentKey(key: Uint8Array): boolean {
  return key[0] === RowSpace.revision && compareShort(key, SEGMENT_KEYS.gte) >= 0;
}

const LINK_KEY_BYTES = 22;
const LINK_MARK = 0x78; // "x"

/**
 * The key of the link row that ends batch `sequence`. It sorts after all changes up to `revision`,
 * the newest one in the batch, and before all later ones. Links are thus in batch order.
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

/**
 * True for rows that are written once and later at most removed: revisions never change, and a link
 * belongs to one batch.
 */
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
