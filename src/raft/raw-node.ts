import { assert, verify } from "../base/assert.ts";
import { type LogIndex, type MemberId, NO_MEMBER, type Term } from "../base/ids.ts";
import type { Random } from "../base/random.ts";
import type { RaftConfig } from "./config.ts";
import type { ConfChange, ConfState, Entry, HardState, Snapshot } from "./entry.ts";
import type { LogView } from "./log.ts";
import type { Message } from "./message.ts";
import { Raft, type ResetOutcome } from "./raft.ts";
import type { ReportedCommit } from "./reported-commits.ts";
import type { ProposeConfChangeOutcome, ProposeOutcome, RaftStatus, ReadState, Role, SoftState, StepOutcome } from "./status.ts";
import type { RaftStorage } from "./storage.ts";

/** Identifies one append. Opaque to the driver. See {@link RaftNode.appended}. */
export interface AppendTicket {
  /** The term in which it was handed out. */
  readonly term: Term;
  readonly sequence: number;
  /** End of the log as of this append. */
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
}

/** One batch of work. Process the fields in order unless they say otherwise. */
export interface Ready {
  /** Present when leader or role changed. */
  readonly softState?: SoftState | undefined;
  /** May be sent immediately, before `append` is durable. */
  readonly messages: readonly Message[];
  /**
   * Persist appends in ticket order. Then update the storage, call `appended(ticket)` and send
   * `thenSend`.
   */
  readonly append?: AppendWork | undefined;
  /**
   * Entries to apply, in order. They are committed and durable on this member. Each is handed out
   * once.
   */
  readonly committed: readonly Entry[];
  readonly readStates: readonly ReadState[];
}

export interface AppendWork {
  readonly ticket: AppendTicket;
  /** Present when it changed. */
  readonly hardState?: HardState | undefined;
  /** May overwrite a suffix of the log, starting at the first entry's index. */
  readonly entries: readonly Entry[];
  /** Install this first. It replaces the whole log, and counts as applied after `appended`. */
  readonly snapshot?: Snapshot | undefined;
  /**
   * False when the append needs no fsync: it has only a commit index, or only messages that wait
   * for earlier appends.
   */
  readonly mustSync: boolean;
  readonly thenSend: readonly Message[];
}

export interface RaftNode {
  /**
   * Advances logical time by `ticks` (default 1). After a stalled event loop the driver passes
   * several ticks. A leader counts them all for check-quorum. A follower counts only one, so that a
   * backlog does not start an election.
   */
  tick(ticks?: number): void;
  /** Brings the next campaign forward. Unlike {@link tick}, it does not shorten the survey. */
  advanceElectionTimer(ticks: number): void;
  /** A committed entry that a peer has reported and this log lacks. It prevents a campaign. */
  readonly missingCommit: ReportedCommit | undefined;
  /**
   * Throws InvariantError only when the message proves that this member or the leader has lost
   * committed entries.
   */
  step(message: Message): StepOutcome;
  /**
   * `context` stays on the local entry, in memory only. A follower forwards the proposal without
   * it. An accepted proposal enters the log in the current {@link term} or never.
   */
  propose(data: Uint8Array, context?: unknown): ProposeOutcome;
  /**
   * Also returns `pending` for leaving outside a joint configuration, and for any other change
   * inside one.
   */
  proposeConfChange(change: ConfChange): ProposeConfChangeOutcome;
  /**
   * Call for each committed configuration change. Pass `undefined` if the state machine rejected
   * it.
   */
  applyConfChange(change: ConfChange | undefined): ConfState;
  /**
   * Produces a ReadState with the same context, or nothing if the leader is lost. The caller then
   * retries with a new context.
   */
  readIndex(context: bigint): void;
  /** The applied state may serve a linearizable read now, without {@link readIndex}. */
  readonly readsLocally: boolean;
  /**
   * Ignored when `to` is this leader, a learner or unknown. `status().transferee` shows a transfer
   * in progress.
   */
  transferLeader(to: MemberId): void;
  /** Starts an election now, if this node may. */
  campaign(): void;
  /** The last message to the peer may be lost. Its progress goes from "replicate" to "probe". */
  reportUnreachable(peer: MemberId): void;
  /** The storage has loaded entries that it could not return before. */
  reportLoaded(): void;
  /**
   * The peer's process has exited. If it was the leader, an election starts without the usual
   * timeout.
   */
  reportEnded(peer: MemberId): void;
  /**
   * The entry at `index` cannot be encoded for the peer. The peer gets a snapshot that includes it.
   */
  reportUnsendable(peer: MemberId, index: LogIndex): void;
  /** Call after every snapshot message, sent or dropped. No append goes to the peer until then. */
  reportSnapshot(peer: MemberId, outcome: "received" | "failed"): void;
  /**
   * Leader: member `id` reports that it lost its log. `fence` is appended as an ordinary entry. The
   * member passes the result to `admit`. It must accept only the response to a request that it sent
   * after the loss.
   */
  resetProgress(id: MemberId, fence: Uint8Array): ResetOutcome;
  /** Like `RaftConfig.quarantined`, for a loss that is detected while the member runs. */
  enterQuarantine(): void;
  readonly quarantined: boolean;
  /** The log, including entries that are not durable yet. */
  readonly log: LogView;
  /**
   * In quarantine: passes in the result of the leader's `resetProgress`. Returns false if it is
   * outdated. May be called again.
   */
  admit(leader: MemberId, term: Term, fence: LogIndex): boolean;
  /**
   * False when `step` would ignore the message because of the quarantine. Lets the caller skip
   * receiving a snapshot.
   */
  hears(message: Message): boolean;
  /** The quarantine may end: make that durable, then call `endQuarantine`. */
  readonly healed: boolean;
  endQuarantine(): void;
  /** True when `ready()` would hand out work. Cheap. */
  hasReady(): boolean;
  /** Hands out each piece of work exactly once. */
  ready(): Ready | undefined;
  /**
   * This append and all earlier ones are durable and in the storage. Newer appends may have been
   * handed out since. Entries that they replace do not count as durable. Idempotent.
   */
  appended(ticket: AppendTicket): void;
  /**
   * Entries up to here are in the state machine, and `applyConfChange` was called for the
   * conf-change entries among them.
   */
  applied(index: LogIndex): void;
  status(): RaftStatus;
  /** The current term, even if `ready` has not reported it yet. */
  readonly term: Term;
  /** The leader of that term, or `NO_MEMBER`. */
  readonly leader: MemberId;
  confState(): ConfState;
  /** Index of the snapshot that `step` has accepted and that is not installed yet; 0 for none. */
  readonly pendingSnapshot: LogIndex;
}

const NO_MESSAGES: readonly Message[] = Object.freeze([]);
const NO_READ_STATES: readonly ReadState[] = Object.freeze([]);

/**
 * One member's Raft core, without I/O. The driver calls the inputs, takes work from `ready()` until
 * there is none, and reports completion with `appended` and `applied`. Everything runs on the
 * caller's thread. After any call throws InvariantError, the instance must not be used again.
 */
export class RawNode implements RaftNode {
  readonly #raft: Raft;
  readonly #committedBytesMax: number;
  /** The hard and soft state that was last handed out. */
  #term: Term;
  #vote: MemberId;
  #commit: LogIndex;
  #leader: MemberId = NO_MEMBER;
  #role: Role = "follower";
  readonly #checkAll = (): void => this.#raft.check();

  constructor(config: RaftConfig, storage: RaftStorage, random: Random) {
    const { hardState } = storage.initialState();
    this.#raft = new Raft(config, storage, random);
    this.#committedBytesMax = config.committedBytesMax;
    this.#term = hardState.term;
    this.#vote = hardState.vote;
    this.#commit = hardState.commit;
  }

  tick(ticks = 1): void {
    this.#raft.tick(ticks);
    this.#check();
  }

  advanceElectionTimer(ticks: number): void {
    this.#raft.advanceElectionTimer(ticks);
    this.#check();
  }

  get missingCommit(): ReportedCommit | undefined {
    return this.#raft.missingCommit;
  }

  step(message: Message): StepOutcome {
    const outcome = this.#raft.step(message);
    this.#check();
    return outcome;
  }

  propose(data: Uint8Array, context?: unknown): ProposeOutcome {
    return this.#raft.propose(data, context);
  }

  proposeConfChange(change: ConfChange): ProposeConfChangeOutcome {
    return this.#raft.proposeConfChange(change);
  }

  applyConfChange(change: ConfChange | undefined): ConfState {
    const confState = this.#raft.applyConfChange(change);
    this.#check();
    return confState;
  }

  readIndex(context: bigint): void {
    this.#raft.readIndex(context);
  }

  get readsLocally(): boolean {
    return this.#raft.readsLocally;
  }

  transferLeader(to: MemberId): void {
    this.#raft.transferLeader(to);
  }

  campaign(): void {
    this.#raft.campaign();
    this.#check();
  }

  reportUnreachable(peer: MemberId): void {
    this.#raft.reportUnreachable(peer);
  }

  reportLoaded(): void {
    this.#raft.reportLoaded();
  }

  reportEnded(peer: MemberId): void {
    this.#raft.reportEnded(peer);
  }

  reportUnsendable(peer: MemberId, index: LogIndex): void {
    this.#raft.reportUnsendable(peer, index);
  }

  reportSnapshot(peer: MemberId, outcome: "received" | "failed"): void {
    this.#raft.reportSnapshot(peer, outcome);
  }

  resetProgress(id: MemberId, fence: Uint8Array): ResetOutcome {
    const outcome = this.#raft.resetProgress(id, fence);
    this.#check();
    return outcome;
  }

  enterQuarantine(): void {
    this.#raft.enterQuarantine();
    this.#check();
  }

  get quarantined(): boolean {
    return this.#raft.quarantined;
  }

  get log(): LogView {
    return this.#raft.log;
  }

  admit(leader: MemberId, term: Term, fence: LogIndex): boolean {
    const admitted = this.#raft.admit(leader, term, fence);
    this.#check();
    return admitted;
  }

  hears(message: Message): boolean {
    return this.#raft.hears(message);
  }

  get healed(): boolean {
    return this.#raft.healed;
  }

  endQuarantine(): void {
    this.#raft.endQuarantine();
  }

  hasReady(): boolean {
    const raft = this.#raft;
    raft.flush();
    return (
      raft.messages.length > 0 ||
      raft.messagesAfterAppend.length > 0 ||
      raft.readStates.length > 0 ||
      raft.log.unstable.hasWork ||
      raft.log.hasCommitted(this.#committedBytesMax) ||
      raft.log.committed !== this.#commit ||
      raft.term !== this.#term ||
      raft.vote !== this.#vote ||
      raft.leader !== this.#leader ||
      raft.role !== this.#role
    );
  }

  ready(): Ready | undefined {
    if (!this.hasReady()) return undefined;
    const raft = this.#raft;
    let softState: SoftState | undefined;
    if (raft.leader !== this.#leader || raft.role !== this.#role) {
      this.#leader = raft.leader;
      this.#role = raft.role;
      softState = { leader: raft.leader, role: raft.role };
    }
    const readStates = raft.readStates.length === 0 ? NO_READ_STATES : raft.readStates;
    if (readStates.length > 0) raft.readStates = [];
    const append = this.#takeAppend();
    // Collect these after the append, which may have moved messages into this queue.
    const messages = raft.messages.length === 0 ? NO_MESSAGES : raft.messages;
    if (messages.length > 0) raft.messages = [];
    const committed = raft.log.handOutCommitted(this.#committedBytesMax);
    if (committed.length > 0) raft.handedOut(committed);
    this.#check();
    return { softState, messages, append, committed, readStates };
  }

  appended(ticket: AppendTicket): void {
    this.#raft.appended(ticket.sequence, ticket.lastIndex);
    this.#check();
  }

  applied(index: LogIndex): void {
    this.#raft.applied(index);
    this.#check();
  }

  status(): RaftStatus {
    return this.#raft.status();
  }

  get term(): Term {
    return this.#raft.term;
  }

  get leader(): MemberId {
    return this.#raft.leader;
  }

  confState(): ConfState {
    return this.#raft.tracker.config;
  }

  get pendingSnapshot(): LogIndex {
    return this.#raft.log.unstable.snapshot?.index ?? 0;
  }

  #takeAppend(): AppendWork | undefined {
    const raft = this.#raft;
    const { unstable } = raft.log;
    const voteChanged = raft.term !== this.#term || raft.vote !== this.#vote;
    const hardStateChanged = voteChanged || raft.log.committed !== this.#commit;
    const hasWork = unstable.hasWork;
    if (raft.messagesAfterAppend.length > 0 && !voteChanged && !hasWork && unstable.appendsInFlight === 0) {
      // The appends that these messages waited for are already durable.
      raft.messages = raft.messages.concat(raft.messagesAfterAppend);
      raft.messagesAfterAppend = [];
    }
    // Messages that only wait for appends in flight get an empty append, which completes in ticket
    // order.
    if (!hardStateChanged && !hasWork && raft.messagesAfterAppend.length === 0) return undefined;
    const { term, vote } = raft;
    const commit = raft.log.committed;
    assert(term >= this.#term && commit >= this.#commit, "the term or commit index decreased (I1, I2)");
    const { record, entries, snapshot } = unstable.handOut(term, vote);
    let hardState: HardState | undefined;
    if (hardStateChanged) {
      hardState = { term, vote, commit };
      this.#term = term;
      this.#vote = vote;
      this.#commit = commit;
    }
    const thenSend = raft.messagesAfterAppend.length === 0 ? NO_MESSAGES : raft.messagesAfterAppend;
    if (thenSend.length > 0) raft.messagesAfterAppend = [];
    return {
      ticket: { term, sequence: record.sequence, lastIndex: raft.log.last, lastTerm: raft.log.lastTerm },
      hardState,
      entries,
      snapshot: snapshot === undefined ? undefined : { metadata: snapshot },
      mustSync: voteChanged || hasWork,
      thenSend,
    };
  }

  #check(): void {
    this.#raft.assertOrder();
    verify(this.#checkAll);
  }
}
