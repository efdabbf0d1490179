/**
 * Detects a store and a log that do not belong together. Every reader that applies a log to a store
 * checks this: the member, salvage and the rollback to etcd.
 *
 * Invariant: a store continues only with the log of its own history.
 *
 * Ids, indexes and terms do not show that. A restore with the same flags repeats those of the former
 * cluster, so the former log, left in a `--wal-dir`, would fit and be applied.
 */
import type { Disk } from "../../base/disk.ts";
import type { Term } from "../../base/ids.ts";
import type { Entry } from "../../raft/index.ts";
import { Wal, type WalContents } from "../../storage/wal/index.ts";
import { FOUNDING_TERM, fingerprintOf } from "../history-identity/history-identity.ts";
import { isEmptyState } from "../history-identity/new-identity.ts";
import type { State } from "../state/state.ts";
import type { Identity } from "./identity-file.ts";

export interface DataPlaces {
  readonly dataDirectory: string;
  readonly walDirectory: string;
  readonly disk: Disk;
}

export interface LogOutline {
  /** The log holds the founding entries, and no snapshot marker stands for them. */
  readonly beginsEmpty: boolean;
  readonly lastTerm: Term;
}

/** The message for the operator, or undefined if nothing speaks against the pair. */
export async function mixedDataText(
  places: DataPlaces,
  state: State,
  { snapshot, entries }: WalContents,
  known: Identity | undefined,
): Promise<string | undefined> {
  const outline = { beginsEmpty: snapshot.index === 0 && entries.length > 0, lastTerm: (entries.at(-1) ?? snapshot).term };
  const first = entries.find(({ index }) => index === known?.history?.first?.index);
  return (
    (known === undefined && isPartialStore(state) ? partialStoreText(places.dataDirectory) : undefined) ??
    (await logBeforeRestoreText(places, state, outline, known)) ??
    otherLogText(places, first, known)
  );
}

/** A restore writes the store's position last. */
export function isPartialStore(state: State): boolean {
  return state.appliedIndex === 0 && !isEmptyState(state);
}

export function partialStoreText(directory: string): string {
  return `the store in ${directory} is incomplete, because its restore was interrupted. Remove the data directory, and restore again`;
}

/** For a restored store that has applied nothing yet. */
export async function logBeforeRestoreText(
  { dataDirectory, walDirectory, disk }: DataPlaces,
  state: State,
  log: LogOutline,
  known: Identity | undefined,
): Promise<string | undefined> {
  if (state.appliedTerm !== FOUNDING_TERM || isEmptyState(state)) return undefined;
  const defaultDirectory = `${dataDirectory}/member/wal`;
  const mayHaveUnusedLog = log.lastTerm > FOUNDING_TERM && known === undefined && walDirectory !== defaultDirectory;
  // The log of a finished restore has a snapshot marker.
  if (!log.beginsEmpty && !(mayHaveUnusedLog && (await Wal.exists(disk, defaultDirectory)))) return undefined;
  return (
    `history mismatch: the store in ${dataDirectory} was restored from a backup, but the write-ahead log in ${walDirectory} ` +
    "is from before the restore, or the restore was interrupted. Move both directories away, and restore again with this member's " +
    "--data-dir and --wal-dir"
  );
}

/**
 * For a member that has run. `entry` is the log's entry at the index of its history's first request.
 * Within one history, an index and a term name one entry.
 */
export function otherLogText(
  { dataDirectory, walDirectory }: DataPlaces,
  entry: Entry | undefined,
  known: Identity | undefined,
): string | undefined {
  const first = known?.history?.settled === true ? known.history.first : undefined;
  if (first === undefined || entry?.term !== first.term || fingerprintOf(entry).nonce === first.nonce) return undefined;
  return (
    `history mismatch: the store in ${dataDirectory} was not written with the write-ahead log in ${walDirectory}. ` +
    "One of them may be from before a restore. Use the --data-dir and --wal-dir with which the member last ran; " +
    `without --wal-dir, its log is in ${dataDirectory}/member/wal`
  );
}
