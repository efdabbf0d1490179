/**
 * Writes and checks the marker file of a store that was found damaged while the member ran. The
 * member stops and restarts in process. The marker reports the damage to that start, and to all
 * later ones (docs/internals/adr/0008-store-integrity.md). The start rebuilds the store from the
 * log, has the other members heal it, or fails with advice.
 *
 * Invariant: a response is made only from rows that are exactly those written. A member that finds
 * anything else stops serving, and does not serve from that store again.
 */
import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Disk } from "../../base/disk.ts";
import type { EtcdError } from "../../base/errors.ts";
import { readSnapshotFile, WalCorruptError, writeSnapshotFile } from "../../storage/wal/index.ts";
import { BackendBrokenError } from "../state/checked-row.ts";

/** In the store's directory, so that whatever replaces the store also removes the marker. */
const MARKER = "DAMAGED";
/** Kinds of damage that say nothing about the store. */
const ELSEWHERE: ReadonlySet<string> = new Set(["data-damaged", "wal-corrupt", "snapshot-swap"]);

/** Marks the store in `directory`, if it is the store that is damaged. Durable when it resolves. */
export async function rememberDamage(disk: Disk, directory: string, damage: EtcdError): Promise<void> {
  if (!ELSEWHERE.has(damage.reason)) await writeSnapshotFile(disk, directory, MARKER, utf8Bytes(damage.message));
}

/** @throws BackendBrokenError when the store in `directory` is marked as damaged */
export async function rejectIfMarked(disk: Disk, directory: string): Promise<void> {
  let finding: string;
  try {
    const bytes = await readSnapshotFile(disk, directory, MARKER);
    if (bytes === undefined) return;
    finding = utf8Text(bytes);
    // A stored marker may name a failed read, which is no evidence of damage.
    if (finding.endsWith("cannot be read (EIO)")) return;
  } catch (error) {
    if (!(error instanceof WalCorruptError)) throw error;
    finding = `the file ${MARKER} is unreadable`;
  }
  throw new BackendBrokenError(`found while the member was running (${finding})`);
}
