/**
 * The report of a salvage: the revision up to which the backup is complete, the damage found, and
 * what may be missing or uncommitted.
 */

import type { MemberRecord } from "../../../api/member-change.ts";
import type { LogIndex, Revision } from "../../../base/ids.ts";
import { type LogHole, loadEntries, type PlacedEntry } from "../../../storage/wal/index.ts";
import type { LogPosition } from "./history.ts";
import { InDoubtFile } from "./in-doubt.ts";
import { readLinks, revisionAt } from "./links.ts";
import type { MemberLog } from "./member-log.ts";
import { decidesAlone } from "./replay.ts";
import type { Salvaged, SalvageOptions } from "./salvage.ts";

export interface SalvageReport {
  /** The newest in the backup. */
  readonly revision: Revision;
  readonly keyCount: number;
  /** Up to here nothing is missing and nothing in doubt; 0 for no revision at all. */
  readonly completeRevision: Revision;
  /** What was damaged or missing, whether something was lost with it or not. One line each. */
  readonly found: readonly string[];
  /**
   * What may be missing from the backup or wrongly included. Empty if it holds everything that the
   * member had.
   */
  readonly inDoubt: readonly string[];
  /** Changes of the log that are not in the backup, in a file of their own; undefined for none. */
  readonly changes: { readonly path: string; readonly count: number } | undefined;
  /** The other members, as far as known: each of them is a better source. */
  readonly others: readonly MemberRecord[];
}

/** Where the changes that could not be taken into a backup are listed. */
export function inDoubtPath(output: string): string {
  return `${output}.in-doubt.jsonl`;
}

/**
 * Writes what is in doubt beside the backup. `states` is what was wrong with the states. @throws
 * the disks' errors
 */
export async function makeReport(
  options: SalvageOptions,
  log: MemberLog,
  salvaged: Salvaged,
  states: readonly string[],
): Promise<SalvageReport> {
  const { state, certain, loss } = salvaged;
  const { revision, keyCount } = state.store;
  const { left, forkedAt } = await compareLog(log, salvaged);
  const file = new InDoubtFile(options.outputDisk, inDoubtPath(options.output));
  try {
    for await (const entries of loadEntries(options.disk, left)) for (const entry of entries) await file.add(entry);
  } finally {
    await file.close();
  }
  const forkRevision = forkedAt === undefined ? revision : await revisionAt(state.backend, forkedAt);
  const inDoubt = [
    ...lostEntries(options, log, salvaged, left),
    ...lostRows(loss),
    ...(forkedAt === undefined
      ? []
      : [`two processes have written into the log since revision ${forkRevision}: the backup has the changes of one of them`]),
    ...(certain.revision === revision
      ? []
      : [`the changes after revision ${certain.revision} are in the backup, but it is unknown whether the cluster had committed them`]),
    ...(file.count === 0 ? [] : [`${count(file.count, "change")} of the log could not be taken into the backup, see ${file.path}`]),
  ];
  const members = state.membership.size > 0 ? state.membership.list() : log.members;
  return {
    revision,
    keyCount,
    completeRevision: Math.min(certain.revision, forkRevision, completeOf(loss)),
    found: [...states, ...log.holes.map(describeHole)],
    inDoubt,
    changes: file.count === 0 ? undefined : { path: file.path, count: file.count },
    others: members.filter(({ id }) => log.memberId !== undefined && id !== log.memberId),
  };
}

/**
 * The entries of the log that do not belong to the backup's history; and, if there is a second
 * history beside it, the last entry that both have in common for certain.
 */
async function compareLog(
  { pieces, holes, memberId }: MemberLog,
  { state, entries, loss }: Salvaged,
): Promise<{ left: PlacedEntry[]; forkedAt: LogIndex | undefined }> {
  const reached = state.appliedIndex;
  const first = entries[0]?.index ?? reached + 1;
  // Entries from before the state are known by their terms alone, and only several pieces can
  // contradict each other.
  const terms = pieces.length < 2 ? undefined : (loss?.terms ?? (await readLinks(state.backend)).terms);
  const belongs = (entry: LogPosition): boolean =>
    entry.index >= first ? entries[entry.index - first]?.term === entry.term : (terms?.allow(entry) ?? true);
  const others = new Map<string, PlacedEntry>();
  for (const piece of pieces) {
    for (const entry of piece.entries) if (!belongs(entry)) others.set(`${entry.index}/${entry.term}`, entry);
  }
  const left = [...others.values()];
  const contradicts =
    left.some(({ index }) => index <= reached) ||
    pieces.some(({ before: { index, term } }) => term !== undefined && index > 0 && index <= reached && !belongs({ index, term }));
  if (!contradicts) return { left, forkedAt: undefined };
  // With several voters, an uncommitted entry can be overwritten. A sole voter never overwrites
  // entries.
  if (!decidesAlone(state, memberId)) return { left: left.filter(({ index }) => index > reached), forkedAt: undefined };
  // A loop, because spreading could exceed the argument limit.
  let forkedAt = reached;
  for (const { index } of left) forkedAt = Math.min(forkedAt, index - 1);
  for (const { after } of holes) forkedAt = Math.min(forkedAt, after);
  return { left, forkedAt };
}

function lostEntries(options: SalvageOptions, log: MemberLog, { state }: Salvaged, left: readonly PlacedEntry[]): string[] {
  const { appliedIndex, store } = state;
  const lost: string[] = [];
  if (log.lastIndex === 0) {
    lost.push(`there is no log in ${options.walDirectory}, so the newest changes may be missing; if the member had a --wal-dir, name it`);
  }
  const next = left.reduce((lowest, { index }) => (index > appliedIndex && index < lowest ? index : lowest), log.lastIndex + 1);
  if (next > appliedIndex + 1)
    lost.push(`${span(appliedIndex + 1, next - 1)} of the log, after revision ${store.revision}, cannot be read`);
  const end = log.holes.at(-1);
  if (end !== undefined && end.upTo === undefined && end.path.startsWith(`${options.walDirectory}/`)) {
    lost.push(`the end of the log cannot be read: there may have been changes after revision ${store.revision}`);
  }
  return lost;
}

function lostRows(loss: Salvaged["loss"]): string[] {
  if (loss === undefined) return [];
  const lost: string[] = [];
  if (loss.revisions > 0) {
    const where =
      loss.revisions === 1
        ? `revision ${loss.firstRevision}`
        : `${loss.revisions} revisions, from ${loss.firstRevision} to ${loss.lastRevision}`;
    lost.push(`the store has lost changes of ${where}`);
  }
  if (loss.otherRows > 0) lost.push(`${count(loss.otherRows, "row")} of leases, users, roles, alarms or members cannot be read`);
  if (loss.hidden.otherRows) {
    lost.push(
      "rows of leases, users, roles, alarms or members are missing or outdated: after the restore, check that authentication is on if it was",
    );
  }
  if (loss.hidden.revisions) lost.push("changes of keys are missing, or compacted ones are back; the store does not show which");
  else if (loss.recovered && loss.compacted > 0) {
    lost.push(`files of the store are damaged: keys that have not changed since revision ${loss.compacted} may be missing`);
  }
  return lost;
}

function completeOf(loss: Salvaged["loss"]): Revision {
  if (loss === undefined) return Number.POSITIVE_INFINITY;
  if (loss.hidden.revisions || (loss.recovered && loss.compacted > 0)) return 0;
  if (loss.firstRevision === 0) return Number.POSITIVE_INFINITY;
  return loss.firstRevision > loss.compacted ? loss.firstRevision - 1 : 0;
}

function describeHole({ path, offset, what, after, upTo }: LogHole): string {
  const lost =
    upTo === undefined ? "what follows is unknown" : upTo > after ? `${span(after + 1, upTo)} cannot be read there` : "nothing was lost";
  return `${path} at offset ${offset}: ${what}; ${lost}`;
}

function span(from: LogIndex, to: LogIndex): string {
  return from === to ? `entry ${from}` : `entries ${from} to ${to}`;
}

function count(number: number, what: string): string {
  return `${number} ${what}${number === 1 ? "" : "s"}`;
}
