/**
 * Filters incoming Raft messages by the sender's history identity
 * (docs/internals/adr/0006-history-identity.md).
 *
 * Invariant: raft gets no message from a member that is known to have another history, and none
 * that shows that this member has lost acknowledged state. The guard never changes stored data. It
 * drops the message, has the member healed, or stops it.
 *
 * Invariant: a majority stops a member only after three election timeouts in which it has had no
 * committed entries to apply, and no leader that states its history. Until then, the voters that it
 * knows may be those of an earlier time.
 *
 * An undecided difference (compare.ts) is normal while a cluster forms, because a failed leader can
 * leave an uncommitted first request behind. Two rules make it safe. A settled member accepts only
 * responses and forwarded requests from such a peer, which lacks a committed entry and so cannot
 * lead. An unsettled member rejects every message from which Raft would conclude that the logs
 * agree up to the earlier of the two first requests. Before that index both logs hold only entries
 * without effect.
 *
 * A restored member stops when a leader of another history has sent it heartbeats for 10 s, because
 * the founders that it knows may have been replaced. On a report of its removal by a peer without a
 * history, a member exits only after three election timeouts without a leader.
 */
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { hexId, type LogIndex, type MemberId, NO_MEMBER, type Term } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { Message, RawNode } from "../../raft/index.ts";
import { otherHistoryAdvice, otherHistoryText, RESTORED_BESIDE_RUNNING } from "../failures/advice.ts";
import { ServerFailedError } from "../failures/server-failed.ts";
import type { State } from "../state/state.ts";
import { assumesSharedRequest, compareHistories, firstConflict, hasCommitted, isForcedFrom, type Relation } from "./compare.ts";
import {
  EMPTY_ORIGIN,
  type Fingerprint,
  FOUNDING_TERM,
  type HistoryIdentity,
  historyIdentityText,
  isPristine,
  parseStamp,
  type Stamp,
} from "./history-identity.ts";
import { excludesLeader } from "./only-voter.ts";
import { OwnIdentity, type OwnIdentityOptions } from "./own-identity.ts";
import { RollbackDetector } from "./rollback-detector.ts";

export interface HistoryGuardOptions extends Omit<OwnIdentityOptions, "log"> {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly memberId: MemberId;
  readonly electionMs: number;
  readonly raft: Pick<RawNode, "log" | "term" | "leader" | "hears" | "quarantined">;
  isLeader(): boolean;
  /** This member is in the grace period that follows its removal. */
  isLeaving(): boolean;
  state(): Pick<State, "membership" | "appliedIndex" | "appliedTerm">;
  /**
   * This member has lost acknowledged state. It must be in quarantine or stopped when this returns.
   */
  onStateLost(reason: string): void;
  /** Stores the finding, so that the next start is rejected with it. */
  saveFork(finding: string): void;
  onFatal(error: ServerFailedError): void;
  /** The log could not be read. The member must be stopped when this returns. */
  onError(error: unknown): void;
}

/** The response to a request or a snapshot from a member of another history. */
export class OtherHistoryError extends EtcdError {
  constructor() {
    super("other-history", GrpcCode.FailedPrecondition, "holdfast: the two members have different histories");
    this.name = "OtherHistoryError";
  }
}

/** The newest stamp of a peer. */
interface Peer {
  readonly text: string;
  readonly stamp: Stamp | undefined;
  /** The fingerprints in it were found in the local log, or contradict it. Undefined until then. */
  matchesLog: boolean | undefined;
}

const PEERS_MAX = 64;
const REPORT_MS = 10_000;
/**
 * A leader without a quorum steps down within two election timeouts, so one that leads longer has
 * one.
 */
const OTHER_LEADER_MS = 10_000;
/** In election timeouts. A healthy cluster elects a leader and reaches its members in this time. */
const LEADER_WITHIN = 3;

export class HistoryGuard {
  readonly #options: HistoryGuardOptions;
  readonly #own: OwnIdentity;
  readonly #rollback: RollbackDetector;
  readonly #peers = new Map<MemberId, Peer>();
  #stamps: { history: HistoryIdentity | undefined; recent: Fingerprint | undefined; texts: Map<Stamp["published"], string> } | undefined;
  #reportedMs = Number.NEGATIVE_INFINITY;
  /** The newest leader of another history, and when its first heartbeat came. */
  #otherLeader: { readonly term: Term; readonly sinceMs: number } | undefined;
  /** The start, or the last time at which this member could have learned of newer voters. */
  #learningMs: number;
  /** The start, or the last time at which this member led or got a message from its leader. */
  #ledMs: number;
  /** The last logged verdict on each peer's report of a removal. */
  readonly #removalVerdicts = new Map<MemberId, boolean>();

  constructor(options: HistoryGuardOptions) {
    this.#options = options;
    this.#own = new OwnIdentity({ ...options, log: options.raft.log });
    this.#rollback = new RollbackDetector(options.raft.log);
    this.#learningMs = options.clock.monotonicMs();
    this.#ledMs = this.#learningMs;
    this.#own.onApplied(options.state().appliedIndex);
  }

  get historyIdentity(): HistoryIdentity | undefined {
    return this.#own.current;
  }

  stampFor(peer: MemberId): string {
    const { current: history, recent } = this.#own;
    const { raft, state } = this.#options;
    if (history === undefined && state().appliedTerm <= FOUNDING_TERM) {
      // No member has published itself in this state, so its names are from a restore.
      return JSON.stringify({ joining: isPristine(raft.log) && !raft.quarantined ? true : undefined } satisfies Stamp);
    }
    if (this.#stamps === undefined || this.#stamps.history !== history || this.#stamps.recent !== recent) {
      this.#stamps = { history, recent, texts: new Map() };
    }
    const record = state().membership.get(peer);
    const published = record === undefined || record.name === "" ? undefined : record.clientUrls.length > 0 ? "urls" : "name";
    let text = this.#stamps.texts.get(published);
    if (text === undefined) {
      text = JSON.stringify({ history, recent, published } satisfies Stamp);
      this.#stamps.texts.set(published, text);
    }
    return text;
  }

  /** False when nothing from that sender may take effect. `text` is undefined for etcd. */
  admitsPeer(from: MemberId, text: string | undefined): boolean {
    try {
      return this.#relationTo(from, this.#note(from, text)) !== "other";
    } catch (error) {
      this.#options.onError(error);
      return false;
    }
  }

  /**
   * Whether to believe a peer that reports this member's removal. Peers repeat the report.
   *
   * Invariant: a peer of another history removes no member, unless it was forced from that member's
   * history. A peer whose history is unknown removes no member that has a leader.
   */
  admitsRemoval(from: MemberId, text: string | undefined): boolean {
    const isBelieved = this.#believesRemoval(from, text);
    if (this.#removalVerdicts.get(from) !== isBelieved) {
      this.#removalVerdicts.set(from, isBelieved);
      const report = "a peer reports that this member was removed from the cluster";
      const doubt = isBelieved ? "" : "; ignoring it for now, because that peer may have data from before a restore";
      this.#options.logger.warn({ "remote-peer-id": hexId(from) }, report + doubt);
    }
    return isBelieved;
  }

  #believesRemoval(from: MemberId, text: string | undefined): boolean {
    const { clock, electionMs, memberId, state } = this.#options;
    const own = this.#own.current;
    const theirs = text === undefined ? undefined : parseStamp(text)?.history;
    const isForced = isForcedFrom(own, theirs);
    if (state().membership.isRemoved(memberId) || isForced === true) return true;
    // A member without data has no history to compare, and could never be healed under this id.
    if (text !== undefined && isForced === false && !isBlank(own) && !this.admitsPeer(from, text)) return false;
    if (own !== undefined && theirs !== undefined && compareHistories(own, theirs) === "same") return true;
    // A leader sends nothing to a member that it has removed.
    return clock.monotonicMs() - this.#ledMs >= LEADER_WITHIN * electionMs;
  }

  /**
   * Founders that have founded their cluster again do not know the id of a member that has replaced
   * one of them. Their stamps reach it only this way, and `published` is about its predecessor.
   */
  onMisaddressed(from: MemberId, text: string | undefined): void {
    const stamp = text === undefined ? undefined : parseStamp(text);
    if (stamp !== undefined) this.#note(from, JSON.stringify({ ...stamp, published: undefined } satisfies Stamp));
  }

  /** The message as raft may have it, or undefined. */
  admit(message: Message, text: string | undefined): Message | undefined {
    // Old entries can be on disk, and the transport that calls this cannot handle a failed read.
    try {
      return this.#admit(message, text);
    } catch (error) {
      this.#options.onError(error);
      return undefined;
    }
  }

  #admit(message: Message, text: string | undefined): Message | undefined {
    const { raft } = this.#options;
    const peer = this.#note(message.from, text);
    const relation = this.#relationTo(message.from, peer);
    if (isFromLeader(message) && (relation === "other" || message.term >= raft.term) && excludesLeader(this.#options, message)) {
      this.#onForked(message.from);
      return undefined;
    }
    if (relation === "other") {
      if (message.type === "heartbeat") this.#onOtherLeader(message.term);
      return undefined;
    }
    if (relation === "undecided" && !this.#admitsUndecided(message, peer?.stamp?.history)) return undefined;
    if (message.term < raft.term || !raft.hears(message)) return message;
    // Raft ignores a second leader of its term, whose claims prove nothing about this member's log.
    if (message.term === raft.term && raft.leader !== NO_MEMBER && raft.leader !== message.from) return message;
    const conflict = firstConflict(raft.log, message, raft.log.committed);
    if (conflict !== undefined) {
      this.#stop(
        `the leader ${hexId(message.from)} has an entry at index ${conflict} that differs from the one that this member has committed`,
      );
      return undefined;
    }
    if (isFromLeader(message)) this.#ledMs = this.#options.clock.monotonicMs();
    if (raft.quarantined) return message;
    const loss = this.#rollback.inspect(message, raft.term);
    if (loss === undefined) return this.#rollback.limitCommit(message);
    this.#stateLost(loss);
    return undefined;
  }

  /** Raft has had the message that {@link admit} let through. */
  onStepped(message: Message): void {
    if (this.#own.current !== undefined) return;
    const { raft } = this.#options;
    const stamp = this.#peers.get(message.from)?.stamp;
    if (stamp !== undefined && message.term === raft.term && raft.hears(message)) this.#own.onAccepted(message, stamp);
  }

  onApplied(index: LogIndex): void {
    this.#own.onApplied(index);
  }

  tick(): void {
    const { raft, memberId, isLeader, state } = this.#options;
    if (isLeader()) this.#ledMs = this.#options.clock.monotonicMs();
    if (this.#own.current === undefined && isLeader() && state().appliedTerm === raft.term) {
      const ids = state()
        .membership.list()
        .map(({ id }) => id);
      this.#own.onLeading(
        raft.term,
        ids.filter((id) => id !== memberId),
      );
    }
    const foreign: MemberId[] = [];
    for (const [id, peer] of this.#peers) {
      if (state().membership.isRemoved(id) || this.#mayHaveRemovedThisMember(id, peer)) continue;
      // A peer without any data heals or stops by itself.
      if (this.#relationTo(id, peer) === "other" && !isBlank(peer.stamp?.history)) foreign.push(id);
    }
    if (this.#mayLearnNewerVoters(foreign)) this.#learningMs = this.#options.clock.monotonicMs();
    // After this member's removal, the others make up a new identity if none of them has one. A
    // report does not prove the removal here, because a peer of another history can send one too.
    if (this.#options.isLeaving() && state().membership.isRemoved(memberId)) return;
    if (foreign.length > 0) this.#onOtherHistories(foreign);
  }

  /**
   * The peer reports this member's removal, and may have made its identity from this member's
   * history since. That is no mismatch: {@link admitsRemoval} decides whether this member exits.
   */
  #mayHaveRemovedThisMember(id: MemberId, peer: Peer): boolean {
    return this.#removalVerdicts.has(id) && isForcedFrom(this.#own.current, peer.stamp?.history) !== false;
  }

  #note(from: MemberId, text: string | undefined): Peer | undefined {
    let peer = this.#peers.get(from);
    if (peer?.text === text) return peer;
    if (text === undefined) {
      this.#peers.delete(from);
      return undefined;
    }
    if (this.#peers.size >= PEERS_MAX) this.#peers.clear();
    peer = { text, stamp: parseStamp(text), matchesLog: undefined };
    this.#peers.set(from, peer);
    return peer;
  }

  #relationTo(from: MemberId, peer: Peer | undefined): Relation {
    if (peer?.stamp === undefined) return "same";
    const { raft, memberId, state } = this.#options;
    const { history: theirs, recent, published, joining } = peer.stamp;
    const own = this.#own.current;
    if (isPristine(raft.log) && !raft.quarantined) {
      // A restore writes the name into the founding entries; a start from nothing does not. So a
      // name proves nothing if this member or the peer has it from a restore.
      const isNameFromRestore = Boolean(state().membership.get(memberId)?.name) || isRestored(theirs);
      const hasRun = published === "urls" || (published === "name" && !isNameFromRestore);
      if (hasRun && isRestored(own) && theirs !== undefined) return "other";
      if (hasRun || (isBlank(own) && theirs?.settled === true && theirs.origin !== EMPTY_ORIGIN)) {
        this.#stateLost(`member ${hexId(from)} belongs to a running cluster in which this member had data, but its log is empty`);
        return "other";
      }
      // Members that are restored from one backup all know their identity. A peer that states none
      // belongs to a cluster that was founded without one, as by etcd, unless it is empty.
      if (isRestored(own) && theirs === undefined && joining !== true) return "other";
    }
    if (peer.matchesLog === undefined) {
      const first = theirs?.settled === true ? theirs.first : undefined;
      peer.matchesLog = own === undefined && hasCommitted(raft.log, first) === false ? false : hasCommitted(raft.log, recent);
    }
    return peer.matchesLog === false ? "other" : compareHistories(own, theirs);
  }

  #admitsUndecided(message: Message, theirs: HistoryIdentity | undefined): boolean {
    const own = this.#own.current;
    if (own === undefined || theirs === undefined) return true;
    // The sender lacks a committed entry, so it cannot lead. As a follower it checks for itself.
    if (own.settled) return isFromFollower(message);
    if (!assumesSharedRequest(this.#options.raft.log, message, own, theirs)) return true;
    if (theirs.settled)
      this.#stop(`member ${hexId(message.from)} has history ${historyIdentityText(theirs)}, this member ${historyIdentityText(own)}`);
    return false;
  }

  #stateLost(reason: string): void {
    // Healing would silently undo the restore.
    if (isRestored(this.#own.current)) {
      this.#stop(RESTORED_BESIDE_RUNNING);
      return;
    }
    this.#rollback.reset(0);
    this.#own.forgetUnlessSettled();
    this.#options.onStateLost(reason);
  }

  /**
   * This member was wiped, restored or rolled back after its cluster had grown. It needs no peer to
   * serve clients, so it would serve again after each restart until it is dialled.
   */
  #onForked(leader: MemberId): void {
    const finding =
      `this member is the only voter by its own data, but member ${hexId(leader)} leads a larger cluster that includes it, ` +
      "so writes that this member has accepted alone are not in that cluster";
    this.#options.saveFork(finding);
    this.#stop(finding);
  }

  /**
   * A restored member knows only the founders. If most of them have been replaced, it never finds a
   * majority against it, but the leader's heartbeats show that its former cluster is running.
   */
  #onOtherLeader(term: Term): void {
    if (!isRestored(this.#own.current)) return;
    const now = this.#options.clock.monotonicMs();
    if (this.#otherLeader?.term !== term) this.#otherLeader = { term, sinceMs: now };
    else if (now - this.#otherLeader.sinceMs > OTHER_LEADER_MS) this.#stop(RESTORED_BESIDE_RUNNING);
  }

  #onOtherHistories(foreign: readonly MemberId[]): void {
    const { clock, electionMs, logger, state } = this.#options;
    const own = this.#own.current;
    const named = (id: MemberId): string => `${hexId(id)} has ${historyIdentityText(this.#peers.get(id)?.stamp?.history)}`;
    const voters = state().membership.voters();
    const against = voters.filter(({ id }) => foreign.includes(id)).length;
    // In a tie neither side has a quorum, and the side that has served clients stays.
    const isOutnumbered = 2 * against > voters.length || (against > 0 && 2 * against === voters.length && own?.settled === false);
    if (isOutnumbered && clock.monotonicMs() - this.#learningMs >= LEADER_WITHIN * electionMs) {
      this.#stop(
        `${against} of ${voters.length} voters have another history than this member's ${historyIdentityText(own)} (${foreign.map(named).join(", ")})`,
      );
      return;
    }
    if (clock.monotonicMs() - this.#reportedMs < REPORT_MS) return;
    this.#reportedMs = clock.monotonicMs();
    for (const id of foreign) {
      const fields = { "remote-peer-id": hexId(id), "remote-history": historyIdentityText(this.#peers.get(id)?.stamp?.history) };
      logger.error(
        { ...fields, "local-history": historyIdentityText(own), advice: otherHistoryAdvice(id) },
        "ignoring a member that has another history; it was restored, founded again or rolled back separately",
      );
    }
  }

  /**
   * A member that replays its log or catches up passes through former memberships, in which one peer
   * can be a majority. Its leader knows the current voters, and stops if it is outnumbered.
   */
  #mayLearnNewerVoters(foreign: readonly MemberId[]): boolean {
    const { raft, state } = this.#options;
    if (state().appliedIndex < raft.log.committed) return true;
    return this.#peers.get(raft.leader)?.stamp?.history !== undefined && !foreign.includes(raft.leader);
  }

  #stop(finding: string): void {
    this.#options.onFatal(new ServerFailedError("other-history", otherHistoryText(finding, this.#options.memberId)));
  }
}

/** Founded from nothing, and no request since. */
function isBlank(history: HistoryIdentity | undefined): boolean {
  return history?.origin === EMPTY_ORIGIN && history.first === undefined;
}

/** Restored from a backup, and nothing is committed since. */
function isRestored(history: HistoryIdentity | undefined): boolean {
  return history?.settled === false && history.origin !== EMPTY_ORIGIN;
}

function isFromLeader({ type }: Message): boolean {
  return type === "heartbeat" || type === "append-request" || type === "snapshot";
}

function isFromFollower({ type }: Message): boolean {
  return (
    type === "vote-response" ||
    type === "append-response" ||
    type === "heartbeat-response" ||
    type === "propose" ||
    type === "read-index-request"
  );
}
