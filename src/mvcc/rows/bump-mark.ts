/**
 * The revision to which a restore with `--bump-revision` raised the store.
 *
 * etcd's restore writes an empty record at that revision. etcd then indexes it as a live key with
 * an empty name, which no request can read or delete, so every later hash includes it. A second
 * bump replaces it. We keep the revision in a mark instead of a row, and put the record back
 * wherever etcd has it: in hashes and in backups.
 *
 * Invariant: the bumped revision is at or below the compacted revision, and no row has it.
 */

import { readUint32, readUint64, writeUint32, writeUint64 } from "../../base/bytes/big-endian.ts";
import { concatBytes, crc32, utf8Bytes } from "../../base/bytes/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import { RowSpace } from "../../storage/backend/row-spaces.ts";
import { RowCorruptError } from "../errors.ts";

export const NO_BUMP: Revision = 0;

const KEY: Uint8Array = concatBytes([Uint8Array.of(RowSpace.meta), utf8Bytes("v/bumped")]);
const REVISION_BYTES = 8;
const MARK_BYTES = 12;

/** Seeded with the key like the server's sealed rows, so that older builds can copy the row. */
function checksumOf(mark: Uint8Array): number {
  return crc32(mark.subarray(0, REVISION_BYTES), crc32(KEY));
}

function encode(revision: Revision): Uint8Array {
  const mark = new Uint8Array(MARK_BYTES);
  writeUint64(mark, 0, revision);
  writeUint32(mark, REVISION_BYTES, checksumOf(mark));
  return mark;
}

/** `NO_BUMP` if there is no mark. @throws RowCorruptError */
function decode(mark: Uint8Array | undefined): Revision {
  if (mark === undefined) return NO_BUMP;
  if (mark.length !== MARK_BYTES || checksumOf(mark) !== readUint32(mark, REVISION_BYTES)) {
    throw new RowCorruptError({ main: 0, sub: 0, problem: "of the bumped revision has a wrong checksum" });
  }
  return readUint64(mark, 0);
}

export const bumpMark = { key: KEY, encode, decode } as const;
