/**
 * Reads whatever is readable of a member's WAL, including earlier WALs that healing moved aside.
 */

import { decodeMemberChange, type MemberRecord } from "../../api/member-change.ts";
import type { Disk } from "../../base/disk.ts";
import type { LogIndex, MemberId } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { decodeConfChange } from "../../raft/index.ts";
import { FOUNDING_TERM } from "../../server/history/history.ts";
import { readIdentity } from "../../server/start/identity-file.ts";
import { type LogHole, type LogPiece, loadEntries, readPieces, Wal } from "../../wal/index.ts";

export interface MemberLog {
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

/** @throws the disk's error */
export async function readMemberLog({ dataDirectory, walDirectory, disk, logger }: MemberPlaces): Promise<MemberLog> {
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
    for (const piece of log.pieces) pieces.push(await withoutRestoredFounding(disk, piece));
    holes.push(...log.holes);
    lastIndex = Math.max(lastIndex, log.lastIndex);
  }
  const memberId = identity?.memberId ?? (await Wal.readMetadata(disk, walDirectory))?.memberId;
  return { memberId, members: identity?.members ?? [], pieces, holes, lastIndex, setAside };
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
      if (change instanceof Error || !decodeMemberChange(change.context)?.member.name) return piece;
    }
  }
  return { ...piece, before: { index: last.index, term: last.term }, entries: piece.entries.filter(({ index }) => index > last.index) };
}

async function setAsideIn(disk: Disk, directory: string): Promise<string[]> {
  const names = ((await disk.list(directory)) ?? []).filter((name) => SET_ASIDE.test(name));
  const numberOf = (name: string): number => Number(name.slice(name.indexOf("-") + 1));
  return names.sort((a, b) => numberOf(a) - numberOf(b)).map((name) => `${directory}/${name}`);
}
