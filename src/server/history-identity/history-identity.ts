/**
 * The identity of a history, and the stamp in which a member states it to its peers. The
 * reasons: docs/internals/adr/0006-history-identity.md. Format: src/net/peer/protocol.md.
 *
 * A history is identified by its origin, a digest of the state that the log starts from, and by its
 * first request: index, term and the random request id. The identity is settled once that request
 * is committed, and until then a member does not compact its log.
 *
 * A guard that rejects a valid recovery causes an outage too, so these starts are accepted:
 * - Empty members beside restored ones. Once the cluster has had a quorum, they join only through
 *   quarantine.
 * - A longer `--initial-cluster`. The added members do not found a cluster while the existing
 *   member responds. If it returns later, they stop unless they hold data.
 * - `--force-new-cluster` beside a quorum, which keeps running.
 * - Emptied `snap` and `wal`. A member gives up its id only if the cluster no longer lists it.
 */
import type { LogIndex, Term } from "../../base/ids.ts";
import type { Entry, LogView } from "../../raft/index.ts";
import { decodeRaftRequest } from "../consensus/raft-request.ts";

/** The term of the founding entries. The first leader has a greater one. */
export const FOUNDING_TERM = 1;
/** The origin of a cluster that was founded without data. */
export const EMPTY_ORIGIN = "empty";

/** Identifies a log entry uniquely, even among entries with the same index and term. */
export interface Fingerprint {
  readonly index: LogIndex;
  readonly term: Term;
  /** The request id, which is random, in hexadecimal; {@link NO_NONCE} for an entry without one. */
  readonly nonce: string;
}

export interface HistoryIdentity {
  /** A digest of the state that the log starts from. */
  readonly origin: string;
  /** The first request in the log. Undefined while the log has none. */
  readonly first?: Fingerprint | undefined;
  /** `first` is committed, so the identity is final. */
  readonly settled: boolean;
}

export interface Stamp {
  /** Undefined when the sender does not know its history. */
  readonly history?: HistoryIdentity | undefined;
  /** A committed request, early in the newest term that has one. */
  readonly recent?: Fingerprint | undefined;
  /** What the sender's member list holds of the receiver: only a name, or client URLs too. */
  readonly published?: "name" | "urls" | undefined;
  /** The sender has no history because it has started empty, and has no entry of a leader yet. */
  readonly joining?: true | undefined;
}

const NO_NONCE = "0";

/** False for an entry that changes nothing on any member. */
export function hasEffect(entry: Entry): boolean {
  return entry.type !== "normal" || fingerprintOf(entry).nonce !== NO_NONCE;
}

export function fingerprintOf({ index, term, type, data }: Entry): Fingerprint {
  const request = type === "normal" && data.length > 0 ? decodeRaftRequest(data) : undefined;
  // A deposed leader's request is void, and a member that gets it through etcd gets an empty entry.
  const isVoid = request === undefined || (request.leaderTerm !== 0 && request.leaderTerm !== term);
  return { index, term, nonce: isVoid ? NO_NONCE : request.id.toString(16) };
}

export function sameFingerprint(a: Fingerprint | undefined, b: Fingerprint | undefined): boolean {
  return a?.nonce === b?.nonce && a?.index === b?.index && a?.term === b?.term;
}

/** Undefined for an index that is compacted or past the end. */
export function entryAt(log: LogView, index: LogIndex): Entry | undefined {
  return index < log.firstIndex() || index > log.last ? undefined : log.slice(index, index + 1, 1)?.[0];
}

/**
 * Whether the log holds nothing from any leader. Such a member has not published itself.
 */
export function isPristine(log: Pick<LogView, "lastTerm">): boolean {
  return log.lastTerm <= FOUNDING_TERM;
}

/**
 * Undefined for a text that is no stamp of this version: the sender is then treated like one that
 * sends none.
 */
export function parseStamp(text: string): Stamp | undefined {
  let stamp: unknown;
  try {
    stamp = JSON.parse(text);
  } catch {
    return undefined;
  }
  if (!isObject(stamp)) return undefined;
  const { history, recent, published } = stamp;
  const isValid =
    (history === undefined || isHistoryIdentity(history)) &&
    (recent === undefined || isFingerprint(recent)) &&
    (published === undefined || published === "name" || published === "urls");
  return isValid ? (stamp as Stamp) : undefined;
}

function isHistoryIdentity(value: unknown): boolean {
  if (!isObject(value) || typeof value.origin !== "string" || typeof value.settled !== "boolean") return false;
  return value.first === undefined ? !value.settled : isFingerprint(value.first);
}

function isFingerprint(value: unknown): boolean {
  return isObject(value) && Number.isSafeInteger(value.index) && Number.isSafeInteger(value.term) && typeof value.nonce === "string";
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}

/** For log lines and errors. */
export function historyIdentityText(history: HistoryIdentity | undefined): string {
  return history === undefined ? "unknown" : `${history.origin}/${history.first?.nonce ?? "new"}`;
}

/** An identity that is not settled depends on the log, which a healing member does not keep. */
export function settledHistoryIdentity(identity: HistoryIdentity | undefined): HistoryIdentity | undefined {
  return identity?.settled === true ? identity : undefined;
}
