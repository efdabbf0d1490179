/**
 * HashKV (docs/reference/semantics.md): CRC-32C over the bytes that etcd stores for every change.
 * What is hashed depends only on the history of the keys and on which compactions were requested,
 * never on how far their physical part has come.
 *
 * It covers the bytes `key`, then each stored change in order. A change contributes its key in
 * etcd's database and its encoded key-value. That key is the main revision (8 bytes), `_`, the sub
 * revision (8 bytes), and `t` for a deletion. The hash leaves out a deletion exactly at the
 * compacted revision. After a restore with `--bump-revision`, it also covers etcd's empty record at
 * the bumped revision.
 */
import { EMPTY_BYTES, utf8Bytes } from "../../base/bytes/bytes.ts";
import { crc32c } from "../../base/bytes/crc32c.ts";
import type { Revision } from "../../base/ids.ts";
import { NO_BUMP } from "./bump-mark.ts";
import { hashedKey } from "./revision.ts";

export interface RevisionHash {
  readonly hash: number;
  /** -1 when never compacted. */
  readonly compactRevision: Revision;
  readonly hashRevision: Revision;
}

const START = crc32c(utf8Bytes("key"));
/** How many compaction hashes are kept. Each is returned for exactly its revision. */
const KEPT_HASHES_MAX = 10;

/** Computes a hash incrementally. */
export class HistoryHash {
  #sum = START;
  readonly #key = new Uint8Array(17);
  readonly #tombstoneKey = new Uint8Array(18);
  /** Until its record has been hashed. */
  #bump: Revision;

  /** `bump`: the bumped revision, whose empty record etcd hashes in its place among the changes. */
  constructor(bump: Revision = NO_BUMP) {
    this.#bump = bump;
  }

  /** The next change in order of revisions. From `from` on `bytes` are its message as stored. */
  add(main: number, sub: number, tombstone: boolean, bytes: Uint8Array, from = 0): void {
    if (this.#bump !== NO_BUMP && main > this.#bump) this.#addBump();
    this.#sum = crc32c(bytes, crc32c(hashedKey(tombstone ? this.#tombstoneKey : this.#key, main, sub, tombstone), this.#sum), from);
  }

  /** To be read after the last change. */
  get value(): number {
    if (this.#bump !== NO_BUMP) this.#addBump();
    return this.#sum;
  }

  #addBump(): void {
    const main = this.#bump;
    this.#bump = NO_BUMP;
    this.add(main, 0, false, EMPTY_BYTES);
  }
}

/** The hashes of the last compactions of this process; gone after a restart. */
export class CompactionHashes {
  #hashes: RevisionHash[] = [];

  add(hash: RevisionHash): void {
    this.#hashes.push(hash);
    if (this.#hashes.length > KEPT_HASHES_MAX) this.#hashes.shift();
  }

  /** Newest last. */
  get all(): readonly RevisionHash[] {
    return [...this.#hashes];
  }

  at(revision: Revision): RevisionHash | undefined {
    return this.#hashes.find((hash) => hash.hashRevision === revision);
  }
}
