/**
 * Reads whatever is readable of a member's WAL, including earlier WALs that healing moved aside.
 */

import { decodeMemberChange, type MemberRecord } from "../../../api/member-change.ts";
import type { Disk } from "../../../base/disk.ts";
import type { LogIndex, MemberId } from "../../../base/ids.ts";
import type { Logger } from "../../../base/logger.ts";
import { decodeConfChange } from "../../../raft/index.ts";
import { type Identity, readIdentity } from "../../../server/directory/identity-file.ts";
import { type LogOutline, otherLogText } from "../../../server/directory/mixed-data.ts";
import { FOUNDING_TERM } from "../../../server/history-identity/history-identity.ts";
import { type LogHole, type LogPiece, loadEntries, readPieces, Wal } from "../../../storage/wal/index.ts";
import { rejectWith } from "../data-directory.ts";

export interface MemberLog {
  readonly identity: Identity | undefined;
  /** Undefined when neither the log nor the file beside it records it. */
  readonly memberId: MemberId | undefined;
  /** As the file beside the log knew them. */
  readonly members: readonly MemberRecord[];
  readonly pieces: readonly LogPiece[];
  readonly holes: readonly LogHole[];
  /** The highest index that any record names. */
  readonly lastIndex: LogIndex;
  /** Directories of the same form below the member's, which healing has set aside. */
  readonly setAside: readonly string[];
}

const SET_ASIDE = /^damaged-[1-9]\d*$/;

export interface MemberPlaces {
  readonly dataDirectory: string;
  readonly walDirectory: string;
  readonly disk: Disk;
  readonly logger: Logger;
}

/** @throws StoreUnusableError for the log of another history; the disk's error */
export async function readMemberLog(places: MemberPlaces): Promise<MemberLog> {
  const { dataDirectory, walDirectory, disk, logger } = places;
  const member = `${dataDirectory}/member`;
  const identity = await readIdentity(disk, member, logger);
  const setAside = await setAsideIn(disk, member);
  // The oldest first: what was written later counts.
  const directories = [...setAside.map((directory) => `${directory}/wal`), ...(await setAsideIn(disk, walDirectory)), walDirectory];
  const pieces: LogPiece[] = [];
  const holes: LogHole[] = [];
  let lastIndex = 0;
  for (const directory of directories) {
    let log = await readPieces(disk, directory, identity);
    // The directory may mix two members' files. A WAL with another identity is better than none.
    if (log.pieces.length === 0 && identity !== undefined) log = await readPieces(disk, directory, undefined);
    if (directory === walDirectory) await rejectOtherLog(places, log.pieces, identity);
    for (const piece of log.pieces) pieces.push(await withoutRestoredFounding(disk, piece));
    holes.push(...log.holes);
    lastIndex = Math.max(lastIndex, log.lastIndex);
  }
  const memberId = identity?.memberId ?? (await Wal.readMetadata(disk, walDirectory))?.memberId;
  return { identity, memberId, members: identity?.members ?? [], pieces, holes, lastIndex, setAside };
}

async function rejectOtherLog(places: MemberPlaces, pieces: readonly LogPiece[], identity: Identity | undefined): Promise<void> {
  const first = pieces.flatMap(({ entries }) => entries.filter(({ index }) => index === identity?.history?.first?.index));
  for await (const entries of loadEntries(places.disk, first))
    for (const entry of entries) rejectWith(otherLogText(places, entry, identity));
}

export function outlineOf({ pieces }: MemberLog): LogOutline {
  const last = pieces.at(-1);
  return {
    // The founding entries of a restore are left out of the pieces.
    beginsEmpty: pieces.some(({ entries }) => entries[0]?.term === FOUNDING_TERM),
    lastTerm: (last?.entries.at(-1) ?? last?.before)?.term ?? 0,
  };
}

/**
 * The log of a restored member begins at index 1, but its store did not begin empty. Its founding
 * entries stand for the whole backup, so they must not be replayed on an empty state.
 *
 * A restore writes the members' names into these entries, and a bootstrap does not. etcd writes
 * them too: its founding entries are then left out needlessly, which the report shows as a gap.
 */
async function withoutRestoredFounding(disk: Disk, piece: LogPiece): Promise<LogPiece> {
  const founding = piece.entries.filter(({ term, type }) => term === FOUNDING_TERM && type === "conf-change");
  const last = founding.at(-1);
  if (last === undefined) return piece;
  for await (const entries of loadEntries(disk, [last])) {
    for (const { data } of entries) {
      const change = decodeConfChange(data);
      if (Error.isError(change) || !decodeMemberChange(change.context)?.member.name) return piece;
    }
  }
  return { ...piece, before: { index: last.index, term: last.term }, entries: piece.entries.filter(({ index }) => index > last.index) };
}

async function setAsideIn(disk: Disk, directory: string): Promise<string[]> {
  const names = ((await disk.list(directory)) ?? []).filter((name) => SET_ASIDE.test(name));
  const numberOf = (name: string): number => Number(name.slice(name.indexOf("-") + 1));
  return names.sort((a, b) => numberOf(a) - numberOf(b)).map((name) => `${directory}/${name}`);
}
