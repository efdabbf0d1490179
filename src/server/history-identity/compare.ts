/**
 * Decides whether two logs belong to one history. Raft takes two entries with the same index and
 * term for the same entry, and everything before them for equal. That holds only within a history.
 *
 * Two known identities are different histories if their origins differ, or if their first requests
 * differ and are both settled or of one term. Until a restored member has followed a leader, a peer
 * without an identity counts as another history, unless it has started empty.
 */
import type { LogIndex, Term } from "../../base/ids.ts";
import type { Entry, LogView, Message } from "../../raft/index.ts";
import { EMPTY_ORIGIN, entryAt, type Fingerprint, fingerprintOf, type HistoryIdentity, sameFingerprint } from "./history-identity.ts";

/**
 * - `same`: nothing speaks against one history.
 * - `other`: proven to be two histories.
 * - `undecided`: the first requests differ, but one is not committed and may be left from a failed
 *   leader of the same history.
 */
export type Relation = "same" | "other" | "undecided";

export function compareHistories(own: HistoryIdentity | undefined, theirs: HistoryIdentity | undefined): Relation {
  if (own === undefined || theirs === undefined) return "same";
  if (own.origin !== theirs.origin) return "other";
  if (sameFingerprint(own.first, theirs.first)) return "same";
  // A term has one leader, and so one first request.
  return (own.settled && theirs.settled) || own.first?.term === theirs.first?.term ? "other" : "undecided";
}

/**
 * Whether `--force-new-cluster` has made `theirs` from `own` (`randomHistoryIdentity`). Undefined if
 * `theirs` names no former history. A history that began with a restore then counts as unrelated,
 * because a restore is what gives a removed member its id again.
 */
export function isForcedFrom(own: HistoryIdentity | undefined, theirs: HistoryIdentity | undefined): boolean | undefined {
  if (theirs?.first?.index !== 0 || theirs.origin === own?.origin) return false;
  if (theirs.origin !== theirs.first.nonce) return own === undefined ? undefined : theirs.first.nonce === own.first?.nonce;
  const beganWithRestore = own !== undefined && own.origin !== EMPTY_ORIGIN && own.first?.index !== 0;
  return beganWithRestore ? false : undefined;
}

/**
 * Whether an entry that a peer has committed is committed here too. Undefined when the log cannot
 * tell.
 */
export function hasCommitted(log: LogView, theirs: Fingerprint | undefined): boolean | undefined {
  if (theirs === undefined) return undefined;
  // Terms never decrease along a log.
  if (theirs.index > log.committed) return theirs.term < (log.term(log.committed) ?? 0) ? false : undefined;
  if (hasOtherTerm(log, theirs)) return false;
  const entry = entryAt(log, theirs.index);
  return entry === undefined ? undefined : sameFingerprint(fingerprintOf(entry), theirs);
}

/**
 * For an index up to the end of the log. Of a compacted entry only an upper bound of its term is
 * known.
 */
function hasOtherTerm(log: LogView, { index, term }: Pick<Entry, "index" | "term">): boolean {
  const own = log.term(index);
  return own === undefined ? term > (log.term(log.firstIndex() - 1) ?? term) : own !== term;
}

/**
 * For `undecided` histories: whether raft would conclude from this message that both logs are equal
 * up to the earlier of the two first requests. They are not, so this proves two histories.
 */
export function assumesSharedRequest(log: LogView, message: Message, own: HistoryIdentity, theirs: HistoryIdentity): boolean {
  const from = Math.min(own.first?.index ?? Number.POSITIVE_INFINITY, theirs.first?.index ?? Number.POSITIVE_INFINITY);
  const isShared = (index: LogIndex, term: Term): boolean => index >= from && log.term(index) === term;
  switch (message.type) {
    case "append-request":
      return isShared(message.prevIndex, message.prevTerm) || message.entries.some(({ index, term }) => isShared(index, term));
    case "snapshot":
      return isShared(message.snapshot.metadata.index, message.snapshot.metadata.term);
    case "heartbeat":
      return message.commit >= from && message.commit <= log.last;
    case "vote-request":
    case "vote-response":
      return isShared(message.commit, message.commitTerm);
    default:
      return false;
  }
}

/**
 * The first index up to `upTo` at which a leader's message shows another entry than the local log
 * has.
 */
export function firstConflict(log: LogView, message: Message, upTo: LogIndex): LogIndex | undefined {
  if (message.type === "snapshot") {
    const { metadata } = message.snapshot;
    return metadata.index <= upTo && hasOtherTerm(log, metadata) ? metadata.index : undefined;
  }
  if (message.type !== "append-request" || message.prevIndex > upTo) return undefined;
  if (hasOtherTerm(log, { index: message.prevIndex, term: message.prevTerm })) return message.prevIndex;
  for (const entry of message.entries) {
    if (entry.index > upTo) break;
    if (hasOtherTerm(log, entry) || differs(entryAt(log, entry.index), entry)) return entry.index;
  }
  return undefined;
}

function differs(own: Entry | undefined, theirs: Entry): boolean {
  return own !== undefined && !sameFingerprint(fingerprintOf(own), fingerprintOf(theirs));
}
