/**
 * The marker file `member/healing` records that this member lost acknowledged data and is being
 * healed. While it exists, the member starts in quarantine (docs/internals/adr/0004-healing.md). It
 * is written before any data is moved, and removed when the member is healed.
 */
import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Disk } from "../../base/disk.ts";
import { readSnapshotFile, WalCorruptError, writeSnapshotFile } from "../../storage/wal/index.ts";
import { type Identity, type IdentityJson, identityFromJson, identityToJson } from "./identity-file.ts";
import { type AsideKind, nextAttempt } from "./set-aside.ts";

/** The reason in the marker of a member that has lost nothing. */
export const NEW_MEMBER = "this member has just joined and is copying the data from the leader";

export interface HealMarker {
  readonly identity: Identity;
  /** A human-readable description of the damage. */
  readonly reason: string;
  /** Number of the directory to which the damaged data goes: `member/damaged-<number>`. */
  readonly attempt: number;
  /** Default: "damaged". */
  readonly aside?: AsideKind | undefined;
  /**
   * The progress of healing:
   * - `set-aside`: the damaged WAL or store may not have been moved yet.
   * - `healing`: the WAL and the store are new, and the member is in quarantine.
   */
  readonly phase: "set-aside" | "healing";
}

/**
 * A member that a leader has admitted waits in quarantine for a snapshot. With `aside`, its start
 * first moves the present data to a directory that is not among `taken`.
 */
export function admissionMarker(identity: Identity, aside?: AsideKind, taken: readonly string[] = []): HealMarker {
  return aside === undefined
    ? { identity, reason: NEW_MEMBER, attempt: 0, phase: "healing" }
    : { identity, reason: NEW_MEMBER, attempt: nextAttempt(taken, aside), phase: "set-aside", aside };
}

const HEALING_FILE = "healing";

interface MarkerJson extends IdentityJson {
  readonly reason: string;
  readonly attempt: number;
  readonly aside?: AsideKind | undefined;
  readonly phase: HealMarker["phase"];
}

/** Durable when it resolves. */
export async function writeHealMarker(disk: Disk, directory: string, marker: HealMarker): Promise<void> {
  const { identity, ...rest } = marker;
  const json: MarkerJson = { ...identityToJson(identity), ...rest };
  await writeSnapshotFile(disk, directory, HEALING_FILE, utf8Bytes(JSON.stringify(json)));
}

/**
 * Undefined if there is no marker. An "unreadable" marker still means that the member is being
 * healed.
 */
export async function readHealMarker(disk: Disk, directory: string): Promise<HealMarker | "unreadable" | undefined> {
  try {
    const bytes = await readSnapshotFile(disk, directory, HEALING_FILE);
    if (bytes === undefined) return undefined;
    const { reason, attempt, aside, phase, ...identity } = JSON.parse(utf8Text(bytes)) as MarkerJson;
    return { identity: identityFromJson(identity), reason, attempt, aside, phase };
  } catch (error) {
    if (!(error instanceof WalCorruptError || error instanceof SyntaxError)) throw error;
    return "unreadable";
  }
}

/** The member is healed. Durable when it resolves. */
export async function removeHealMarker(disk: Disk, directory: string): Promise<void> {
  await disk.remove(`${directory}/${HEALING_FILE}`);
  await disk.syncDirectory(directory);
}
