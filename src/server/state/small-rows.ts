/**
 * Verifies the rows that are not revisions: marks, members, users, alarms and leases. They are
 * replaced and deleted, so a lost write leaves an older row with a good checksum, or no row. A
 * digest over all of them reveals both (docs/internals/adr/0008-store-integrity.md).
 */

import { EMPTY_BYTES, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { scramble } from "../../base/bytes/scramble.ts";
import { hashOfText, LargeMap } from "../../base/collections/large-map.ts";
import { REVISION_ROWS } from "../../mvcc/index.ts";
import { type Backend, type BackendBatch, type BackendRange, type BackendRow, isWrittenOnce } from "../../storage/backend/index.ts";
import { BackendBrokenError } from "./checked-row.ts";

const SLICE_ROWS = 1024;
const RANGES: readonly BackendRange[] = [{ gte: EMPTY_BYTES, lt: REVISION_ROWS.gte }, { gte: REVISION_ROWS.lt }];

/** Shows all small rows in order, and returns their digest. */
export async function readSmallRows(backend: Backend, visit?: (row: BackendRow) => void): Promise<number> {
  let digest = 0;
  for (const range of RANGES) {
    const rows = backend.iterate(range);
    try {
      for (let slice = await rows.next(SLICE_ROWS); slice.length > 0; slice = await rows.next(SLICE_ROWS)) {
        for (const row of slice) {
          digest = (digest + hashOf(row[0], row[1])) >>> 0;
          visit?.(row);
        }
      }
    } finally {
      await rows.close();
    }
  }
  return digest;
}

/** @throws BackendBrokenError when the digests differ */
export function checkSmallRows(found: number, written: number): void {
  if (found !== written) throw new BackendBrokenError("a row of users, leases, members, alarms or settings is missing or outdated");
}

/** The hash of each small row that was written, so that the digest can follow changes. */
export class SmallRowHashes {
  readonly #hashes = new LargeMap<KeyString, number>(hashOfText);
  #digest = 0;

  get size(): number {
    return this.#hashes.size;
  }

  get digest(): number {
    return this.#digest;
  }

  /** `value` is undefined for a deletion. */
  set(key: Uint8Array, value: Uint8Array | undefined): void {
    const name = keyStringOf(key);
    const hash = value === undefined ? 0 : hashOf(key, value);
    this.#digest = (this.#digest - (this.#hashes.get(name) ?? 0) + hash) >>> 0;
    if (value === undefined) this.#hashes.delete(name);
    else this.#hashes.set(name, hash);
  }

  apply(batch: BackendBatch): void {
    for (const operation of batch.listedOperations ?? batch.operations) {
      if (!isWrittenOnce(operation.key)) this.set(operation.key, operation.type === "put" ? operation.value : undefined);
    }
  }

  /** @throws BackendBrokenError unless this is what was last written under that key */
  check(key: Uint8Array, value: Uint8Array | undefined): void {
    checkSmallRows(value === undefined ? 0 : hashOf(key, value), this.#hashes.get(keyStringOf(key)) ?? 0);
  }
}

/** FNV-1a; part of the stored format. A CRC would cancel out the one that ends the value. */
function hashOf(key: Uint8Array, value: Uint8Array): number {
  let hash = 0x811c9dc5 ^ key.length;
  for (let i = 0; i < key.length; i += 1) hash = Math.imul(hash ^ (key[i] as number), 0x01000193);
  for (let i = 0; i < value.length; i += 1) hash = Math.imul(hash ^ (value[i] as number), 0x01000193);
  return scramble(hash);
}
