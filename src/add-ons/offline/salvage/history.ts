/**
 * Determines which pieces of a damaged log belong to one history, and their order. Pure functions
 * based on Raft's log matching property.
 */
import type { LogIndex, Term } from "../../../base/ids.ts";
import type { LogPiece, PlacedEntry } from "../../../storage/wal/index.ts";

/** Index and term identify an entry. Logs that share an entry share all entries before it. */
export interface LogPosition {
  readonly index: LogIndex;
  readonly term: Term;
}

/** The entries that follow that position without a gap, out of whichever pieces hold them. */
export function entriesAfter(pieces: readonly LogPiece[], from: LogPosition): PlacedEntry[] {
  const entries: PlacedEntry[] = [];
  let at: LogPosition = from;
  for (;;) {
    const next = entryAfter(pieces, at);
    if (next === undefined) return entries;
    entries.push(next);
    at = next;
  }
}

function entryAfter(pieces: readonly LogPiece[], at: LogPosition): PlacedEntry | undefined {
  // The log is append-only, so the later of two versions wins if it fits.
  for (let i = pieces.length - 1; i >= 0; i -= 1) {
    const piece = pieces[i] as LogPiece;
    const entry = piece.entries[at.index - piece.before.index];
    if (entry !== undefined && follows(entry, termAt(piece, at.index), at.term)) return entry;
  }
  return undefined;
}

/** `known` is the term of the entry before it, if its piece records it. */
function follows(entry: PlacedEntry, known: Term | undefined, term: Term): boolean {
  if (known !== undefined) return known === term;
  // One leader wrote all entries of a term consecutively. A new term begins with an empty entry, or
  // with a configuration change when a cluster is created or forced.
  return entry.term === term || (entry.term > term && (entry.bytes === 0 || entry.type === "conf-change"));
}

/** Undefined for an index that the piece does not reach to. */
export function termAt({ before, entries }: LogPiece, index: LogIndex): Term | undefined {
  return index === before.index ? before.term : entries[index - before.index - 1]?.term;
}

/**
 * The highest index known to be committed, from commit indexes in pieces that share the history's
 * entries.
 */
export function committedOf(pieces: readonly LogPiece[], history: readonly PlacedEntry[]): LogIndex {
  const first = history[0];
  if (first === undefined) return 0;
  let committed = 0;
  for (const piece of pieces) {
    const end = Math.min(first.index + history.length - 1, piece.before.index + piece.entries.length);
    for (let index = end; index >= Math.max(first.index, piece.before.index); index -= 1) {
      if (termAt(piece, index) !== history[index - first.index]?.term) continue;
      committed = Math.max(committed, Math.min(index, piece.commit));
      break;
    }
  }
  return committed;
}
