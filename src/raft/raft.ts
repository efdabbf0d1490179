/**
 * The Raft algorithm: leader election with pre-vote and check-quorum, replication, commitment,
 * membership changes, ReadIndex and leadership transfer.
 *
 * "The paper" is "In Search of an Understandable Consensus Algorithm". "The thesis" is "Consensus:
 * Bridging Theory and Practice". Where both leave a choice, we follow etcd/raft. ADRs 4 and 9 to 12
 * list the departures. References such as BR7 or I3 are rows of test/failure-catalogue.md and
 * test/guarantee-tests.md.
 *
 * This class is synchronous and deterministic. Its inputs are ticks, messages, proposals and two
 * notifications: entries are durable, and entries are applied. Its outputs accumulate until
 * `RawNode` collects them.
 *
 * Outgoing messages go into one of two queues:
 * - `messages` may be sent immediately.
 * - `messagesAfterAppend` may be sent only when every append handed out so far is durable. These
 *   are votes, acknowledgements of entries that are not durable yet, and all messages of a term or
 *   vote that is not durable yet (I1, BR2).
 *
 * Appends and ReadIndex heartbeats are created in `flush`, just before `RawNode` collects the
 * output. All proposals and acknowledgements since the last collection therefore share the same
 * messages.
 *
 * Invariants:
 * - A term has at most one leader, and a leader has every committed entry.
 * - A member counts, acknowledges or applies an entry only when it is durable in its own log. An
 *   append that completes late does not count for entries that were replaced meanwhile.
 * - A follower commits only entries that are known to equal the leader's.
 * - A leader or candidate acts on a configuration that is at most one change older than the newest
 *   one in its log. Quorums of two consecutive configurations always intersect.
 * - A read sees every entry that any member had applied when the read began. A follower or a
 *   learner can apply an entry, and acknowledge it to a client, long before the leader applies it.
 */
import { assert } from "../base/assert.ts";
import { type LogIndex, type MemberId, NO_MEMBER, type Term } from "../base/ids.ts";
import type { Random } from "../base/random.ts";
import { changeConf, isProblem, isWellFormedConf } from "./confchange/change.ts";
import { decodeConfChange, encodeConfChange } from "./confchange/codec.ts";
import type { RaftConfig } from "./config.ts";
import type { ConfChange, ConfState, Entry, EntryType } from "./entry.ts";
import { endOfMessage, HeldProposals, type Payload } from "./held-proposals.ts";
import { conflictWithCommitted, RaftLog } from "./log.ts";
import { payloadBytes } from "./memory-storage.ts";
import type {
  AppendRequest,
  AppendResponse,
  HeartbeatResponse,
  Message,
  Propose,
  SnapshotRequest,
  VoteRequest,
  VoteResponse,
} from "./message.ts";
import { isWellFormed } from "./message-check.ts";
import { ReadOnly, type ReadRequest } from "./read-only.ts";
import { isBehind, type ReportedCommit, Survey } from "./reported-commits.ts";
import type { ProposeConfChangeOutcome, ProposeOutcome, RaftStatus, ReadState, Role, StepOutcome } from "./status.ts";
import type { RaftStorage } from "./storage.ts";
import type { DropReason, IgnoreReason, TraceSink } from "./trace.ts";
import type { Progress } from "./tracker/progress.ts";
import { Tracker } from "./tracker/tracker.ts";

/**
 * Limit on pending ReadIndex requests at a leader. Further ones are dropped and retried by their
 * callers.
 */
export const READS_PENDING_MAX = 4096;
/** Page size when scanning the log for configuration changes. */
const SCAN_BYTES = 1024 * 1024;
/**
 * Delay between the campaigns of two voters after their leader has exited. One election fits in it.
 */
const CAMPAIGN_STAGGER_TICKS = 2;

/** The term and fence with which the leader admits a member that lost its log, or why it cannot. */
export type ResetOutcome =
  | { readonly term: Term; readonly fence: LogIndex }
  /** This member is not the leader. */
  | "not-leader"
  /** The member is not in the configuration. */
  | "unknown-member"
  /** The voters that are not healing are no quorum, so the fence could not be committed. */
  | "no-quorum"
  | "transferring"
  | "over-limit";

const NOT_ADMITTED = { leader: NO_MEMBER, term: 0, fence: 0 } as const;

const NO_BYTES = new Uint8Array(0);
const NO_ENTRIES: readonly Entry[] = Object.freeze([]);

export class Raft {
  readonly id: MemberId;
  readonly log: RaftLog;
  readonly tracker: Tracker;
  /** Never decreases (I1). */
  term: Term;
  /** Within a term, it changes only from no vote to one member (I1). */
  vote: MemberId;
  /** The leader of this term, if known. */
  leader: MemberId = NO_MEMBER;
  role: Role = "follower";
  /** Leader: the target of the leadership transfer in progress. */
  transferee: MemberId = NO_MEMBER;

  /** See the comment at the top of this file. `RawNode` takes these arrays. */
  messages: Message[] = [];
  messagesAfterAppend: Message[] = [];
  readStates: ReadState[] = [];

  readonly #config: RaftConfig;
  readonly #storage: RaftStorage;
  readonly #random: Random;
  readonly #trace: TraceSink | undefined;
  readonly #reads = new ReadOnly(READS_PENDING_MAX);

  /**
   * The configuration at the applied index. The tracker has the same one, except while an accepted
   * snapshot waits to be installed. The tracker then has the snapshot's.
   */
  #appliedConf: ConfState;

  /** Hard state known to be durable. */
  #durableTerm: Term;
  #durableVote: MemberId;

  /**
   * Follower: ticks since it heard from the leader or granted a vote. Leader: ticks since the last
   * check-quorum.
   */
  #electionElapsed = 0;
  #heartbeatElapsed = 0;
  /**
   * In [electionTimeoutTicks, 2 * electionTimeoutTicks - 1]. Redrawn when the role or term changes.
   */
  #electionTimeout = 0;

  /**
   * Leader: index of the first entry of its term. Reads and configuration changes wait until it is
   * committed (I11, I12, BR14, BM1).
   */
  #termStart: LogIndex = 0;
  /** Leader: no configuration change may be proposed before this index is applied. */
  #pendingConfIndex: LogIndex = 0;
  /**
   * Leader: the last index when the configuration last changed. A removed member received no later
   * entry.
   */
  #sharedIndex: LogIndex = 0;
  /** Leader: payload bytes of this term's entries that have not been handed out to be applied. */
  #uncommittedBytes = 0;
  /**
   * Leader: the number of the last heartbeat round. It identifies ReadIndex confirmations (BR15).
   */
  #round = 0;
  /**
   * Leader: the latest round that was sent to all voters, or 0 once a voter has responded to it.
   */
  #openRound = 0;
  /**
   * Leader: the first voter to respond to such a round. Read rounds go to it alone if that is a
   * quorum.
   */
  #fastestFollower: Progress | undefined;
  #transferElapsed = 0;
  /** Leader: it has been removed from the configuration and is only transferring leadership. */
  #resigning = false;
  /** Leader: `flush` should look for appends to send. */
  #appendsDue = false;

  /**
   * Set while this member has lost acknowledged state (its log, term or vote) and must not vote. It
   * ignores all messages until a leader admits it. After that it accepts only that leader's
   * messages of that term. See docs/internals/adr/0004-healing.md.
   */
  #quarantine: { readonly leader: MemberId; readonly term: Term; readonly fence: LogIndex } | undefined;

  /** The highest commit that a peer has reported and this log lacked. See reported-commits.ts. */
  #reportedCommit: ReportedCommit | undefined;
  /** Set from the start until the survey ends. */
  #survey: Survey | undefined;

  /** Follower: proposals that `flush` forwards to the leader. */
  readonly #forward: HeldProposals;
  /**
   * Proposals without a term that arrived while no leader could accept them. They go to the next
   * leader.
   */
  readonly #heldForNextLeader: HeldProposals;
  #heldTicks = 0;

  constructor(config: RaftConfig, storage: RaftStorage, random: Random) {
    assertConfig(config);
    this.id = config.id;
    this.#config = config;
    this.#storage = storage;
    this.#random = random;
    this.#trace = config.trace;
    const { hardState, confState } = storage.initialState();
    assert(isWellFormedConf(confState, true), "the stored configuration is malformed");
    this.log = new RaftLog(storage, hardState.commit, config.applied);
    assert(hardState.term >= this.log.lastTerm, "the stored term is lower than the term of the last entry", {
      term: hardState.term,
      logTerm: this.log.lastTerm,
    });
    this.log.commitTo(this.#committedByConfChanges());
    this.tracker = new Tracker(config.id, confState, this.log.last, config);
    this.#forward = new HeldProposals(config.uncommittedBytesMax);
    this.#heldForNextLeader = new HeldProposals(config.uncommittedBytesMax);
    this.#appliedConf = confState;
    this.term = hardState.term;
    this.vote = hardState.vote;
    this.#durableTerm = hardState.term;
    this.#durableVote = hardState.vote;
    if (config.quarantined === true) this.#quarantine = NOT_ADMITTED;
    else if (config.surveysAtStart === true) this.#survey = new Survey(config.electionTimeoutTicks);
    this.#drawElectionTimeout();
  }

  // ---- inputs

  tick(ticks: number): void {
    assert(Number.isSafeInteger(ticks) && ticks >= 1, "ticks is not a positive integer", { ticks });
    if (this.#survey !== undefined) this.#tickSurvey(this.#survey);
    if (this.role === "leader") this.#tickLeader(ticks);
    // A follower counts one tick, however many have passed. After a stall the process must read its
    // waiting messages before it campaigns.
    else this.advanceElectionTimer(1);
    if (!this.#heldForNextLeader.isEmpty) {
      this.#heldTicks += ticks;
      if (this.#heldTicks > 2 * this.#config.electionTimeoutTicks) this.#dropProposals(this.#heldForNextLeader.take().length, "no-leader");
    }
  }

  step(message: Message): StepOutcome {
    if (!isWellFormed(message) || message.from === NO_MEMBER) return this.#ignore(message, "malformed");
    if (message.to !== this.id || message.from === this.id) return this.#ignore(message, "wrong-addressee");
    if (this.#quarantine !== undefined && !this.#passesQuarantine(message)) return this.#ignore(message, "quarantined");
    if (message.type === "vote-request" || message.type === "vote-response") this.#noteReportedCommit(message);
    if (message.term > this.term) {
      if (message.type === "vote-request") {
        if (this.#ignoresVotes(message)) return this.#ignore(message, "lease");
        if (!message.pre) this.#becomeFollower(message.term, NO_MEMBER);
      } else if (message.type === "vote-response" && message.pre && message.granted) {
        // A granted pre-vote carries the term of a future campaign. No member is in that term yet.
      } else {
        this.#becomeFollower(message.term, comesFromLeader(message) ? message.from : NO_MEMBER);
      }
    } else if (message.term < this.term) {
      const outcome = this.#stepOldTerm(message);
      if (outcome !== undefined) return outcome;
    }
    switch (message.type) {
      case "vote-request":
        return this.#handleVoteRequest(message);
      case "vote-response":
        return this.#handleVoteResponse(message);
      case "append-request":
        if (!this.#followLeader(message)) return "ignored";
        return this.#handleAppendRequest(message);
      case "heartbeat": {
        if (!this.#followLeader(message)) return "ignored";
        // The leader may have sent this heartbeat before it learned that the log was lost. A
        // quarantined member therefore takes the commit index only from appends.
        if (this.#quarantine === undefined && this.log.commitTo(message.commit)) this.#traceCommit();
        if (message.round > 0) {
          this.#send({ type: "heartbeat-response", from: this.id, to: message.from, term: this.term, round: message.round });
        }
        return "ok";
      }
      case "snapshot":
        if (!this.#followLeader(message)) return "ignored";
        return this.#handleSnapshot(message);
      case "propose":
        return this.#handlePropose(message);
      case "timeout-now":
        if (this.role === "leader" || !this.tracker.isVoter(this.id)) return this.#ignore(message, "no-effect");
        this.#campaignIfAllowed(true);
        return "ok";
      case "read-index-response":
        this.readStates.push({ context: message.context, index: message.index });
        return "ok";
      case "append-response":
      case "heartbeat-response":
      case "read-index-request":
      case "transfer-leader": {
        if (this.role !== "leader") return this.#ignore(message, "no-effect");
        const peer = this.tracker.progress(message.from);
        if (peer === undefined) return this.#ignore(message, "unknown-sender");
        switch (message.type) {
          case "append-response":
            return this.#handleAppendResponse(message, peer);
          case "heartbeat-response":
            return this.#handleHeartbeatResponse(message, peer);
          case "read-index-request":
            this.#addRead(message.from, message.context, this.#isConfirmedBy(message.from, message.term));
            return "ok";
          case "transfer-leader":
            this.#startTransfer(message.transferee);
            return "ok";
          default:
            return message satisfies never;
        }
      }
      default:
        return message satisfies never;
    }
  }

  propose(data: Uint8Array, context: unknown): ProposeOutcome {
    if (this.role !== "leader") return this.#forwardProposal("normal", data);
    if (this.transferee !== NO_MEMBER) return "transferring";
    if (this.#overLimit(data.length)) return "over-limit";
    this.#push("normal", data, context);
    return "accepted";
  }

  proposeConfChange(change: ConfChange): ProposeConfChangeOutcome {
    const data = encodeConfChange(change);
    if (this.role !== "leader") return this.#forwardProposal("conf-change", data);
    if (this.transferee !== NO_MEMBER) return "transferring";
    if (this.#confChangeMustWait(change)) return "pending";
    if (this.#overLimit(data.length)) return "over-limit";
    this.#pushConfChange(data);
    return "accepted";
  }

  applyConfChange(change: ConfChange | undefined): ConfState {
    const before = this.#appliedConf;
    if (change === undefined) return before;
    const after = changeConf(before, change);
    if (isProblem(after)) {
      this.#trace?.({ type: "conf-refused", problem: after });
      return before;
    }
    this.#appliedConf = after;
    // This change precedes a pending snapshot, whose configuration the tracker already uses.
    if (this.log.unstable.snapshot !== undefined) return after;
    this.tracker.switchTo(after, this.log.last);
    this.#trace?.({ type: "conf-applied", confState: after });
    const voter = this.tracker.isVoter(this.id);
    if (this.role === "leader") {
      this.#sharedIndex = this.log.last;
      if (this.transferee !== NO_MEMBER && !this.tracker.isVoter(this.transferee)) this.#endTransfer();
      if (!voter) {
        this.#resign();
      } else {
        // A smaller quorum may already have acknowledged enough.
        this.#maybeCommit();
        this.#confirmReads();
        this.#appendsDue = true;
      }
    } else if (this.role !== "follower") {
      if (voter) this.#countVotes();
      else this.#becomeFollower(this.term, NO_MEMBER);
    }
    return after;
  }

  readIndex(context: bigint): void {
    if (this.role === "leader") {
      this.#addRead(this.id, context, false);
    } else if (this.leader !== NO_MEMBER) {
      this.#send({ type: "read-index-request", from: this.id, to: this.leader, term: this.term, context });
    } else {
      this.#trace?.({ type: "reads-dropped", count: 1 });
    }
  }

  transferLeader(to: MemberId): void {
    if (this.role === "leader") this.#startTransfer(to);
    else if (this.leader !== NO_MEMBER) {
      this.#send({ type: "transfer-leader", from: this.id, to: this.leader, term: this.term, transferee: to });
    }
  }

  campaign(): void {
    if (this.role !== "leader") this.#campaignIfAllowed(false);
  }

  reportLoaded(): void {
    if (this.role === "leader") this.#appendsDue = true;
  }

  reportUnreachable(id: MemberId): void {
    const peer = this.role === "leader" ? this.tracker.progress(id) : undefined;
    if (peer === undefined || id === this.id) return;
    if (peer === this.#fastestFollower) {
      this.#fastestFollower = undefined;
      // The round went to this follower alone. The others can confirm it instead.
      if (this.#reads.roundInFlight) this.#broadcastHeartbeat(false);
    }
    if (peer.state !== "replicate") return;
    peer.becomeProbe();
    this.#traceProgress(peer);
  }

  /**
   * The process of member `id` has exited. If it was the leader, this follower campaigns without
   * waiting for the election timeout. The voters campaign in the order of their ids to avoid a
   * split vote. If the report is wrong, members that still hear the leader reject the pre-vote.
   */
  reportEnded(id: MemberId): void {
    if (this.role !== "follower" || this.leader !== id || !this.#config.preVote) return;
    if (this.#quarantine !== undefined) return;
    this.leader = NO_MEMBER;
    const first = this.tracker.peers.filter((peer) => peer.id !== id && peer.id < this.id && this.tracker.isVoter(peer.id)).length;
    this.#electionElapsed = Math.max(this.#electionElapsed, this.#electionTimeout - 1 - first * CAMPAIGN_STAGGER_TICKS);
    this.#traceRole();
  }

  reportUnsendable(id: MemberId, index: LogIndex): void {
    const peer = this.role === "leader" ? this.tracker.progress(id) : undefined;
    if (peer === undefined || id === this.id || index <= peer.match || index <= peer.unsendable || index > this.log.last) return;
    peer.unsendable = index;
    // Neither that entry nor any later one was sent.
    if (peer.state === "replicate") peer.becomeProbe();
    peer.paused = false;
    peer.appendDue = true;
    this.#appendsDue = true;
    this.#traceProgress(peer);
  }

  reportSnapshot(id: MemberId, outcome: "received" | "failed"): void {
    const peer = this.role === "leader" ? this.tracker.progress(id) : undefined;
    if (peer === undefined || peer.state !== "snapshot") return;
    if (outcome === "failed") peer.pendingSnapshot = 0;
    peer.becomeProbe();
    // If it was received, the follower's acknowledgement resumes replication. If it failed, the
    // leader retries after the next heartbeat.
    peer.paused = true;
    this.#traceProgress(peer);
  }

  /**
   * Leader: member `id` has lost its log. The leader discards everything that the member has
   * acknowledged and appends an entry, the fence, whose data is `fence`. The member counts in no
   * quorum until the other voters have committed the fence. From then on, no candidate can win with
   * a vote that the member granted before the loss (docs/internals/adr/0004-healing.md). The member
   * gets a snapshot that includes the fence.
   */
  resetProgress(id: MemberId, fence: Uint8Array): ResetOutcome {
    if (this.role !== "leader" || this.#resigning) return "not-leader";
    const peer = this.tracker.progress(id);
    if (peer === undefined || id === this.id) return "unknown-member";
    if (!this.tracker.hasQuorumWithout(id)) return "no-quorum";
    if (this.transferee !== NO_MEMBER) return "transferring";
    if (this.#overLimit(fence.length)) return "over-limit";
    this.#push("normal", fence, undefined);
    const index = this.log.last;
    this.tracker.resetToFence(peer, index);
    this.#trace?.({ type: "fenced", peer: id, fence: index });
    return { term: this.term, fence: index };
  }

  /** Called when a running member finds that it has lost acknowledged state. */
  enterQuarantine(): void {
    this.#becomeFollower(this.term, NO_MEMBER);
    this.#quarantine = NOT_ADMITTED;
    this.#survey = undefined;
  }

  /**
   * In quarantine: the leader of `term` has reset this member's progress and appended the entry at
   * index `fence`. This member now accepts its messages. Returns false if this member is already in
   * a later term.
   */
  admit(leader: MemberId, term: Term, fence: LogIndex): boolean {
    assert(this.#quarantine !== undefined, "a member was admitted outside quarantine");
    assert(leader !== NO_MEMBER && leader !== this.id && fence > 0, "an admission lacks a leader or a fence");
    if (term < this.term) return false;
    if (term > this.term) this.#becomeFollower(term, leader);
    // The member may have voted in this term before the loss. Only this leader can win the term, so
    // a vote for it is harmless.
    if (this.vote === NO_MEMBER) this.vote = leader;
    assert(this.leader === NO_MEMBER || this.leader === leader, "two leaders in one term", { term });
    this.leader = leader;
    this.#electionElapsed = 0;
    this.#quarantine = { leader, term, fence };
    this.#trace?.({ type: "quarantine", phase: "admitted", leader, term, fence });
    return true;
  }

  /**
   * The quarantine may end: this member has every entry that it may have acknowledged, and its
   * earlier votes can no longer elect a leader.
   */
  get healed(): boolean {
    const quarantine = this.#quarantine;
    if (quarantine === undefined || quarantine.leader === NO_MEMBER || quarantine.term !== this.term) return false;
    const { log } = this;
    // All of it must be durable, or a crash could lose it again.
    return (
      log.applied >= quarantine.fence && log.durable >= quarantine.fence && log.unstable.snapshot === undefined && this.#hardStateDurable
    );
  }

  /** Call after the end of the quarantine has been made durable. */
  endQuarantine(): void {
    const quarantine = this.#quarantine;
    assert(quarantine !== undefined && this.healed, "a member left quarantine before it had healed");
    this.#quarantine = undefined;
    this.#electionElapsed = 0;
    this.#trace?.({ type: "quarantine", phase: "ended", ...quarantine });
  }

  get quarantined(): boolean {
    return this.#quarantine !== undefined;
  }

  /** False when `step` would ignore the message because of the quarantine. */
  hears(message: Message): boolean {
    return this.#quarantine === undefined || this.#passesQuarantine(message);
  }

  /**
   * Only the admitting leader is heard, in its term. A snapshot below the fence was started before
   * the loss.
   */
  #passesQuarantine(message: Message): boolean {
    const { leader, term, fence } = this.#quarantine ?? NOT_ADMITTED;
    if (leader === NO_MEMBER || message.from !== leader || message.term !== term) return false;
    if (message.type === "snapshot") return message.snapshot.metadata.index >= fence;
    return message.type === "append-request" || message.type === "heartbeat";
  }

  /** All appends up to `sequence` are durable and in the storage. */
  appended(sequence: number, ticketIndex: LogIndex): void {
    const done = this.log.completeAppend(sequence);
    if (done === undefined) return;
    if (done.stale) this.#trace?.({ type: "stale-append", ticketIndex, durable: this.log.durable });
    this.#durableTerm = done.term;
    this.#durableVote = done.vote;
    if (done.snapshot !== undefined) this.#appliedConf = done.snapshot.confState;
    if (this.role === "leader") {
      const own = this.tracker.progress(this.id);
      if (own?.acknowledged(this.log.durable) && this.#maybeCommit()) this.#appendsDue = true;
    } else if (this.role === "candidate" && this.#hardStateDurable) {
      // A candidate counts its own vote only when it is durable (BR2, BR4).
      this.tracker.recordVote(this.id, true);
      this.#countVotes();
    }
  }

  applied(index: LogIndex): void {
    if (this.log.appliedTo(index)) this.#maybeLeaveJoint();
  }

  /**
   * These entries are being handed out to be applied, so they no longer count as uncommitted bytes.
   */
  handedOut(entries: readonly Entry[]): void {
    if (this.role !== "leader" || this.#uncommittedBytes === 0) return;
    for (const entry of entries) if (entry.index >= this.#termStart) this.#uncommittedBytes -= entry.data.length;
    assert(this.#uncommittedBytes >= 0, "uncommitted bytes are negative");
  }

  /** Turns pending work into messages. Call it before collecting the output. It is idempotent. */
  flush(): void {
    if (!this.#forward.isEmpty) this.#sendForward();
    if (!this.#heldForNextLeader.isEmpty) this.#releaseHeld();
    if (this.#survey !== undefined) this.#continueSurvey(this.#survey);
    if (this.role === "leader") {
      if (this.#reads.hasWaiting && !this.#reads.roundInFlight && this.#ownTermCommitted) this.#broadcastHeartbeat(false);
      if (this.#appendsDue) {
        this.#appendsDue = false;
        this.#broadcastAppends();
      }
    }
  }

  // ---- state

  status(): RaftStatus {
    const leading = this.role === "leader";
    return {
      id: this.id,
      term: this.term,
      vote: this.vote,
      commit: this.log.committed,
      applied: this.log.applied,
      leader: this.leader,
      role: this.role,
      transferee: this.transferee,
      quarantined: this.#quarantine !== undefined,
      progress: leading
        ? this.tracker.peers.map(({ id, match, next, state, learner, recentActive }) => ({ id, match, next, state, learner, recentActive }))
        : [],
    };
  }

  /** Cheap enough to run after every input. */
  assertOrder(): void {
    this.log.assertOrder();
    assert(this.role !== "leader" || this.leader === this.id, "a leader names another member as leader");
  }

  /** Recomputes and checks the state that is maintained incrementally. Expensive. */
  check(): void {
    this.log.check();
    assert(
      this.log.unstable.snapshot !== undefined || this.#appliedConf === this.tracker.config,
      "the active configuration is not the applied one",
    );
    this.tracker.check(this.log.last);
    assert(this.#committedByConfChanges() === 0, "more than one configuration change is uncommitted (I11)");
    if (this.role !== "leader") return;
    const own = this.tracker.progress(this.id);
    assert((own?.match ?? 0) <= this.log.durable, "the leader counts its own entries that are not durable (I4)");
    let uncommitted = 0;
    const from = Math.max(this.#termStart, this.log.handedOut + 1);
    if (from <= this.log.last) uncommitted = payloadBytes(this.log.slice(from, this.log.last + 1, Number.MAX_SAFE_INTEGER) ?? NO_ENTRIES);
    assert(uncommitted === this.#uncommittedBytes, "uncommitted bytes differ from the recomputed sum", {
      counted: this.#uncommittedBytes,
      recomputed: uncommitted,
    });
  }

  /** The term and vote are durable, so a crash cannot contradict messages of this term. */
  get #hardStateDurable(): boolean {
    return this.term === this.#durableTerm && this.vote === this.#durableVote;
  }

  get #ownTermCommitted(): boolean {
    return this.log.committed >= this.#termStart;
  }

  // ---- time

  advanceElectionTimer(ticks: number): void {
    if (this.role === "leader") return;
    this.#electionElapsed += ticks;
    if (this.#electionElapsed < this.#electionTimeout) return;
    this.#electionElapsed = 0;
    if (this.tracker.isVoter(this.id) && this.#quarantine === undefined && this.missingCommit === undefined) {
      this.#campaignIfAllowed(false);
    } else if (this.leader !== NO_MEMBER) {
      // This member does not campaign, so it has to forget the silent leader here.
      this.leader = NO_MEMBER;
      this.#traceRole();
    }
  }

  #tickLeader(ticks: number): void {
    this.#electionElapsed += ticks;
    this.#heartbeatElapsed += ticks;
    if (this.transferee !== NO_MEMBER) {
      this.#transferElapsed += ticks;
      if (this.#transferElapsed >= this.#config.electionTimeoutTicks) {
        if (this.#resigning) {
          this.#becomeFollower(this.term, NO_MEMBER);
          return;
        }
        this.#endTransfer();
      }
    }
    if (this.#electionElapsed >= this.#config.electionTimeoutTicks) {
      this.#electionElapsed = 0;
      if (this.#config.checkQuorum && !this.tracker.quorumActive()) {
        this.#trace?.({ type: "quorum-lost", term: this.term });
        this.#becomeFollower(this.term, NO_MEMBER);
        return;
      }
      this.tracker.clearActive();
    }
    if (this.#heartbeatElapsed >= this.#config.heartbeatTicks) {
      this.#heartbeatElapsed = 0;
      this.#broadcastHeartbeat(true);
      // The first timeout-now may have been lost, or have arrived before the target applied its
      // promotion (BR27).
      const target = this.transferee === NO_MEMBER ? undefined : this.tracker.progress(this.transferee);
      if (target !== undefined) this.#sendTimeoutNow(target);
      this.#maybeLeaveJoint();
    }
  }

  #drawElectionTimeout(): void {
    const base = this.#config.electionTimeoutTicks;
    this.#electionTimeout = base + this.#random.below(base);
  }

  /**
   * Leader stickiness: a member that heard from a leader within the election timeout ignores vote
   * requests (thesis, 4.2.3).
   */
  #ignoresVotes(request: VoteRequest): boolean {
    if (request.transfer) return false;
    // A leader that requests votes for a higher term has stepped down (BR11).
    if (!this.#config.checkQuorum || this.leader === NO_MEMBER || this.leader === request.from) return false;
    return this.#electionElapsed < this.#config.electionTimeoutTicks;
  }

  // ---- roles

  #becomeFollower(term: Term, leader: MemberId): void {
    this.#reset(term);
    this.role = "follower";
    this.leader = leader;
    this.#traceRole();
  }

  #becomePreCandidate(): void {
    // Pre-vote leaves the term and the vote unchanged (thesis, 9.6).
    this.#reset(this.term);
    this.role = "pre-candidate";
    this.#traceRole();
  }

  #becomeCandidate(): void {
    this.#reset(this.term + 1);
    this.role = "candidate";
    this.vote = this.id;
    this.#traceRole();
  }

  #becomeLeader(): void {
    assert(this.role === "candidate", "a member became leader without being a candidate", { role: this.role });
    this.#reset(this.term);
    this.role = "leader";
    this.leader = this.id;
    this.#termStart = this.log.last + 1;
    // The log may contain configuration changes of earlier terms. No new one is proposed until the
    // whole log is applied.
    this.#pendingConfIndex = this.log.last;
    this.#traceRole();
    const own = this.tracker.progress(this.id);
    assert(own !== undefined, "the new leader is not in its configuration (I7)");
    own.acknowledged(this.log.durable);
    own.becomeReplicate();
    own.recentActive = true;
    // Entries of earlier terms are committed by committing one of this term (paper, 5.4.2).
    this.#push("normal", NO_BYTES, undefined);
    this.#appendsDue = true;
  }

  #reset(term: Term): void {
    if (term !== this.term) {
      assert(term > this.term, "the term decreased (I1)", { from: this.term, to: term });
      this.term = term;
      this.vote = NO_MEMBER;
      // Unsent votes and acknowledgements of an older term are useless.
      if (this.messagesAfterAppend.length > 0) this.messagesAfterAppend = [];
      // These proposals were bound to the older term. See `#handlePropose`.
      if (!this.#forward.isEmpty) this.#dropProposals(this.#forward.take().length, "stale-term");
    }
    this.leader = NO_MEMBER;
    this.#electionElapsed = 0;
    this.#heartbeatElapsed = 0;
    this.#drawElectionTimeout();
    if (this.transferee !== NO_MEMBER) this.#endTransfer();
    this.tracker.resetVotes();
    this.tracker.resetProgress(this.log.last);
    const unanswered = this.#reads.clear();
    if (unanswered > 0) this.#trace?.({ type: "reads-dropped", count: unanswered });
    this.#termStart = 0;
    this.#pendingConfIndex = 0;
    this.#sharedIndex = 0;
    this.#uncommittedBytes = 0;
    this.#openRound = 0;
    this.#fastestFollower = undefined;
    this.#resigning = false;
    this.#appendsDue = false;
  }

  /**
   * Handles the sender of a message that only this term's leader sends. Returns false to reject the
   * message.
   */
  #followLeader(message: AppendRequest | Message): boolean {
    if (this.role === "leader" || (this.leader !== NO_MEMBER && this.leader !== message.from)) {
      this.#ignore(message, "second-leader");
      return false;
    }
    if (this.role !== "follower") this.#becomeFollower(this.term, message.from);
    this.#electionElapsed = 0;
    this.#survey = undefined;
    if (this.leader === NO_MEMBER) {
      this.leader = message.from;
      this.#traceRole();
    }
    return true;
  }

  // ---- reported commits (reported-commits.ts)

  /** A committed entry that a peer has reported and this log lacks. It prevents a campaign. */
  get missingCommit(): ReportedCommit | undefined {
    return isBehind(this.log.last, this.log.lastTerm, this.#reportedCommit) ? this.#reportedCommit : undefined;
  }

  #noteReportedCommit(message: VoteRequest | VoteResponse): void {
    const reported = { by: message.from, index: message.commit, term: message.commitTerm };
    // A commit that this log has needs no record, because a vote compares with this log too.
    const { index, term } = this.missingCommit ?? { index: this.log.last, term: this.log.lastTerm };
    if (isBehind(index, term, reported)) this.#reportedCommit = reported;
    if (this.tracker.isVoter(message.from)) this.#survey?.reported.add(message.from);
    const isCampaigning = this.role === "pre-candidate" || this.role === "candidate";
    if (isCampaigning && this.missingCommit !== undefined) this.#becomeFollower(this.term, NO_MEMBER);
  }

  #tickSurvey(survey: Survey): void {
    survey.ticksLeft -= 1;
    survey.isDue = true;
  }

  #continueSurvey(survey: Survey): void {
    const silent = this.#otherVoters().filter((id) => !survey.reported.has(id));
    // While a member replays its log, the voters that it knows may be those of an earlier time.
    if (survey.ticksLeft <= 0 || (silent.length === 0 && !this.#hasUnappliedConfChange())) {
      this.#survey = undefined;
      if (survey.heldRequest?.term === this.term) this.#handleVoteRequest(survey.heldRequest);
      else if (survey.holdsCampaign) this.#campaignIfAllowed(false);
    } else if (survey.isDue) {
      survey.isDue = false;
      this.#requestVotes(silent, true, false);
    }
  }

  // ---- elections

  #campaignIfAllowed(transfer: boolean): void {
    if (this.#quarantine !== undefined) {
      this.#trace?.({ type: "campaign-held", reason: "quarantined" });
    } else if (!this.tracker.isVoter(this.id)) {
      this.#trace?.({ type: "campaign-held", reason: "not-voter" });
    } else if (this.log.unstable.snapshot !== undefined) {
      this.#trace?.({ type: "campaign-held", reason: "snapshot-pending" });
    } else if (this.#hasUnappliedConfChange()) {
      // The candidate would count votes by a configuration that it knows to be outdated.
      this.#trace?.({ type: "campaign-held", reason: "unapplied-conf-change" });
    } else if (this.missingCommit !== undefined) {
      this.#trace?.({ type: "campaign-held", reason: "behind-reported-commit" });
    } else if (this.#survey !== undefined) {
      this.#survey.holdsCampaign = true;
      this.#trace?.({ type: "campaign-held", reason: "surveying" });
    } else if (this.#config.preVote && !transfer) {
      this.#preCampaign();
    } else {
      this.#campaign(transfer);
    }
  }

  #hasUnappliedConfChange(): boolean {
    let from = this.log.applied + 1;
    while (from <= this.log.committed) {
      const entries = this.log.slice(from, this.log.committed + 1, SCAN_BYTES);
      assert(entries !== undefined, "entries were compacted before they were applied");
      for (const entry of entries) if (entry.type === "conf-change") return true;
      from += entries.length;
    }
    return false;
  }

  /**
   * The index of the second-last uncommitted configuration change in the log, or 0.
   *
   * That change must be committed, because a leader proposes a change only after applying the one
   * before. The commit index arrives with the later change, but a crash can lose it. The member
   * would then campaign by a configuration that is two changes old, whose quorums need not
   * intersect the newest one's (I11, J9).
   */
  #committedByConfChanges(): LogIndex {
    let before = 0;
    let newest = 0;
    let from = this.log.committed + 1;
    while (from <= this.log.last) {
      const entries = this.log.slice(from, this.log.last + 1, SCAN_BYTES);
      assert(entries !== undefined, "entries were compacted before they were committed");
      for (const entry of entries) {
        if (entry.type !== "conf-change") continue;
        before = newest;
        newest = entry.index;
      }
      from += entries.length;
    }
    return before;
  }

  #preCampaign(): void {
    this.#becomePreCandidate();
    this.tracker.recordVote(this.id, true);
    if (this.tracker.voteResult() === "won") this.#campaign(false);
    else this.#requestVotes(this.#otherVoters(), true, false);
  }

  #campaign(transfer: boolean): void {
    this.#becomeCandidate();
    this.#requestVotes(this.#otherVoters(), false, transfer);
  }

  #otherVoters(): MemberId[] {
    return this.tracker.peers.map(({ id }) => id).filter((id) => id !== this.id && this.tracker.isVoter(id));
  }

  #requestVotes(voters: readonly MemberId[], pre: boolean, transfer: boolean): void {
    const { last, lastTerm, committed, committedTerm } = this.log;
    for (const to of voters) {
      this.#send({
        type: "vote-request",
        from: this.id,
        to,
        term: pre ? this.term + 1 : this.term,
        pre,
        lastIndex: last,
        lastTerm,
        commit: committed,
        commitTerm: committedTerm,
        transfer,
      });
    }
  }

  /**
   * Any member may grant a vote, even a learner or a member without a configuration. It may not
   * have applied its promotion yet, and the cluster may need its vote. The candidate counts only
   * the voters of its own configuration (I7). Granting never changes the log (BR6). Granting again
   * to the same candidate is harmless (BR5).
   */
  #handleVoteRequest(request: VoteRequest): StepOutcome {
    const { pre, from, lastIndex, lastTerm } = request;
    if (!pre && this.#survey !== undefined) {
      this.#survey.heldRequest = request;
      return "ok";
    }
    const free = this.vote === from || (this.vote === NO_MEMBER && this.leader === NO_MEMBER) || (pre && request.term > this.term);
    const granted = free && this.log.isUpToDate(lastIndex, lastTerm) && !isBehind(lastIndex, lastTerm, this.#reportedCommit);
    this.#trace?.({ type: "vote", candidate: from, term: request.term, pre, granted });
    this.#learnCommit(request);
    if (granted && !pre) {
      this.vote = from;
      this.#electionElapsed = 0;
    }
    this.#respondToVote(request, granted);
    return "ok";
  }

  #respondToVote(request: VoteRequest, granted: boolean): void {
    this.#send({
      type: "vote-response",
      from: this.id,
      to: request.from,
      term: granted ? request.term : this.term,
      pre: request.pre,
      granted,
      commit: this.log.committed,
      commitTerm: this.log.committedTerm,
    });
  }

  /**
   * Takes the commit index from a vote message. If this log has the sender's committed entry, it
   * also has all earlier ones (log matching).
   *
   * Without this, elections could fail forever. A candidate that missed the commit of a removal may
   * need the vote of the removed member, which has the longer log (BR28). raft-rs does the same.
   */
  #learnCommit({ commit, commitTerm }: VoteRequest | VoteResponse): void {
    if (this.role === "leader" || commit <= this.log.committed || this.log.term(commit) !== commitTerm) return;
    this.log.commitTo(commit);
    this.#traceCommit();
  }

  #handleVoteResponse(response: VoteResponse): StepOutcome {
    this.#learnCommit(response);
    const asked = response.pre ? this.role === "pre-candidate" : this.role === "candidate";
    const wantedTerm = response.pre && response.granted ? this.term + 1 : this.term;
    if (!asked || response.term !== wantedTerm) return this.#ignore(response, "no-effect");
    if (!this.tracker.isMember(response.from)) return this.#ignore(response, "unknown-sender");
    if (this.#hasUnappliedConfChange()) {
      // The response revealed a committed change, so the votes are being counted by an outdated
      // configuration.
      this.#becomeFollower(this.term, NO_MEMBER);
      return "ok";
    }
    this.tracker.recordVote(response.from, response.granted);
    this.#countVotes();
    return "ok";
  }

  #countVotes(): void {
    switch (this.tracker.voteResult()) {
      case "won":
        if (this.role === "pre-candidate") this.#campaign(false);
        else this.#becomeLeader();
        return;
      case "lost":
        this.#becomeFollower(this.term, NO_MEMBER);
        return;
      case "pending":
    }
  }

  /**
   * Handles a message of an older term, and responds if that helps the sender. Returns undefined
   * for a message that is valid in any term.
   */
  #stepOldTerm(message: Message): StepOutcome | undefined {
    switch (message.type) {
      case "append-request":
      case "heartbeat":
      case "snapshot":
        // With pre-vote or leader stickiness, no campaign raises the stale leader's term, so report
        // the term here (BR10). Round 0 confirms no read.
        this.#send({ type: "heartbeat-response", from: this.id, to: message.from, term: this.term, round: 0 });
        return this.#ignore(message, "stale-term");
      case "vote-request":
        // Otherwise a candidate with an old term would request votes forever (BR10).
        this.#learnCommit(message);
        this.#respondToVote(message, false);
        return this.#ignore(message, "stale-term");
      case "read-index-request":
        return undefined;
      case "propose":
        return message.term === 0 ? undefined : this.#ignore(message, "stale-term");
      default:
        return this.#ignore(message, "stale-term");
    }
  }

  // ---- following

  #handleAppendRequest(request: AppendRequest): StepOutcome {
    assert(this.role === "follower", "a member that is not a follower received entries (I6)");
    const { log } = this;
    const { prevIndex, prevTerm, entries } = request;
    const ownTerm = log.term(prevIndex);
    if (ownTerm !== prevTerm) {
      if (prevIndex > log.committed) {
        const hintIndex = log.findByTerm(prevIndex, prevTerm);
        this.#send({
          type: "append-response",
          from: this.id,
          to: request.from,
          term: this.term,
          rejected: true,
          index: prevIndex,
          hintIndex,
          hintTerm: log.term(hintIndex) ?? 0,
        });
        return "ok";
      }
      // A compacted entry is committed, so it equals the leader's. If a committed entry differs,
      // one of the two logs is corrupt.
      if (ownTerm !== undefined) throw conflictWithCommitted(prevIndex, ownTerm, prevTerm);
    }
    const truncated = log.append(entries);
    if (truncated > 0) this.#trace?.({ type: "truncated", from: truncated });
    // Commit no further than this request covers. Later entries may differ from the leader's (BR7,
    // I9).
    const covered = prevIndex + entries.length;
    if (log.commitTo(Math.min(request.commit, covered))) this.#traceCommit();
    this.#acknowledge(request.from, covered);
    return "ok";
  }

  #handleSnapshot(request: SnapshotRequest): StepOutcome {
    assert(this.role === "follower", "a member that is not a follower received a snapshot (I6)");
    const { metadata } = request.snapshot;
    const { log } = this;
    if (metadata.index <= log.committed) {
      this.#trace?.({ type: "snapshot-skipped", index: metadata.index });
    } else if (log.term(metadata.index) === metadata.term) {
      log.commitTo(metadata.index);
      this.#trace?.({ type: "snapshot-skipped", index: metadata.index });
    } else {
      log.restore(metadata);
      this.tracker.switchTo(metadata.confState, log.last);
      this.#trace?.({ type: "snapshot-accepted", index: metadata.index, term: metadata.term });
    }
    this.#acknowledge(request.from, metadata.index);
    return "ok";
  }

  #acknowledge(to: MemberId, index: LogIndex): void {
    const response: AppendResponse = {
      type: "append-response",
      from: this.id,
      to,
      term: this.term,
      rejected: false,
      index,
      hintIndex: 0,
      hintTerm: 0,
    };
    if (index <= this.log.durable) this.#send(response);
    else this.messagesAfterAppend.push(response);
  }

  #forwardProposal(type: EntryType, data: Uint8Array): ProposeOutcome {
    const { config } = this.tracker;
    // A member with an empty configuration is about to join. One that is missing from its
    // configuration was removed.
    if (config.voters.length > 0 && !this.tracker.isMember(this.id)) return "not-member";
    if (this.leader === NO_MEMBER) return "no-leader";
    if (!this.#forward.hasRoomFor(data.length)) return "over-limit";
    this.#forward.add({ type, data });
    return "accepted";
  }

  #sendForward(): void {
    const payloads = this.#forward.take();
    // The leader for which they were accepted is gone, and no other is known.
    if (this.leader === NO_MEMBER) this.#dropProposals(payloads.length, "no-leader");
    else this.#sendProposals(payloads, this.term);
  }

  #sendProposals(payloads: readonly Payload[], term: Term): void {
    for (let start = 0; start < payloads.length;) {
      const end = endOfMessage(payloads, start, this.#config.appendBytesMax);
      const message: Propose = { type: "propose", from: this.id, to: this.leader, term, entries: payloads.slice(start, end) };
      // Term 0 promises nothing, so it need not wait for a former leader's disk, which may be hung.
      if (term === 0) this.messages.push(message);
      else this.#send(message);
      start = end;
    }
  }

  // ---- leading

  /** Appends a forwarded proposal, or drops it. The proposer gets no response either way. */
  #proposeOnBehalf({ type, data }: Payload): void {
    const change = type === "conf-change" ? decodeConfChange(data) : undefined;
    if (this.transferee !== NO_MEMBER) {
      this.#dropProposals(1, "transferring");
    } else if (change !== undefined && (Error.isError(change) || this.#confChangeMustWait(change))) {
      this.#dropProposals(1, "pending");
    } else if (this.#overLimit(data.length)) {
      this.#dropProposals(1, "over-limit");
    } else if (change === undefined) {
      this.#push("normal", data, undefined);
    } else {
      this.#pushConfChange(data);
    }
  }

  /**
   * Invariant: a proposal enters the log in the term in which it was made, or never. Once the
   * proposer has applied an entry of a later term, it knows the outcome and can safely retry. A
   * former leader must therefore not forward the proposal.
   *
   * etcd members send term 0 and never retry, so their clients would wait for a timeout.
   * Their proposals are kept for the next leader if they arrive during or just after a leadership
   * transfer.
   */
  #handlePropose(message: Propose): StepOutcome {
    if (message.term === 0 && (this.role !== "leader" || this.transferee !== NO_MEMBER)) return this.#holdForNextLeader(message);
    if (this.role !== "leader") {
      this.#dropProposals(message.entries.length, "no-leader");
      return "ignored";
    }
    if (!this.tracker.isMember(message.from)) return this.#ignore(message, "unknown-sender");
    for (const payload of message.entries) this.#proposeOnBehalf(payload);
    return "ok";
  }

  /**
   * Keeps a proposal without a term for the next leader. The sender may be that leader itself. The
   * proposal cannot circulate, because each hop goes to a later term.
   */
  #holdForNextLeader({ from, entries }: Propose): StepOutcome {
    const isOver = !this.#heldForNextLeader.hasRoomFor(payloadBytes(entries));
    if (isOver || !this.tracker.isMember(from)) {
      this.#dropProposals(entries.length, isOver ? "over-limit" : "no-leader");
      return "ignored";
    }
    if (this.#heldForNextLeader.isEmpty) this.#heldTicks = 0;
    for (const payload of entries) this.#heldForNextLeader.add(payload);
    return "ok";
  }

  #releaseHeld(): void {
    if (this.role !== "leader") {
      if (this.leader !== NO_MEMBER) this.#sendProposals(this.#heldForNextLeader.take(), 0);
    } else if (this.transferee === NO_MEMBER) {
      for (const payload of this.#heldForNextLeader.take()) this.#proposeOnBehalf(payload);
    }
  }

  #dropProposals(count: number, reason: DropReason): void {
    this.#trace?.({ type: "proposals-dropped", count, reason });
  }

  /**
   * Bounds the log while there is no quorum (BR20). One proposal is always accepted, however large.
   */
  #overLimit(bytes: number): boolean {
    return this.#uncommittedBytes > 0 && bytes > 0 && this.#uncommittedBytes + bytes > this.#config.uncommittedBytesMax;
  }

  #push(type: EntryType, data: Uint8Array, context: unknown): void {
    this.log.push({ term: this.term, index: this.log.last + 1, type, data, context });
    this.#uncommittedBytes += data.length;
    this.#appendsDue = true;
  }

  #pushConfChange(data: Uint8Array): void {
    this.#push("conf-change", data, undefined);
    this.#pendingConfIndex = this.log.last;
  }

  /**
   * At most one change may be unapplied (thesis, 4.1; I11). None is proposed before an entry of
   * this term is committed (BM1).
   */
  #confChangeMustWait(change: ConfChange): boolean {
    if (!this.#ownTermCommitted) return true;
    if (this.#pendingConfIndex > this.log.applied) return true;
    const leaving = change.steps.length === 0;
    return leaving !== this.tracker.isJoint() || this.#dependsOnHealing(change);
  }

  /**
   * The new voters would have no quorum without members that are healing. Those do not vote, so the
   * cluster could never elect a leader again. The server checks this before it proposes a change;
   * this check covers changes that were checked concurrently against the same configuration.
   */
  #dependsOnHealing(change: ConfChange): boolean {
    const after = changeConf(this.tracker.config, change);
    if (isProblem(after)) return false;
    const healing = after.voters.filter((id) => this.tracker.progress(id)?.healing === true);
    return 2 * healing.length >= after.voters.length;
  }

  /**
   * Leaves an applied joint configuration that has `autoLeave`. A newly elected leader does this
   * too.
   */
  #maybeLeaveJoint(): void {
    if (this.role !== "leader" || !this.tracker.config.autoLeave || this.transferee !== NO_MEMBER) return;
    if (this.log.applied < this.#pendingConfIndex || !this.#ownTermCommitted) return;
    this.#pushConfChange(encodeConfChange({ steps: [], context: NO_BYTES }));
  }

  /**
   * Only entries of the current term are committed by counting replicas. Earlier entries are
   * committed with them (paper, 5.4.2; I4, BR1).
   */
  #maybeCommit(): boolean {
    const index = Math.min(this.tracker.committed(), this.log.last);
    if (index <= this.log.committed) return false;
    if (this.log.term(index) !== this.term) return false;
    this.log.commitTo(index);
    this.#traceCommit();
    // A healing member that counts again may have acknowledged more than the others.
    if (this.tracker.unmute(index)) this.#maybeCommit();
    return true;
  }

  #handleAppendResponse(response: AppendResponse, peer: Progress): StepOutcome {
    // The member sent this before it lost its log.
    if (response.index < peer.fence) return this.#ignore(response, "before-fence");
    peer.recentActive = true;
    if (response.rejected) {
      // Each side skips a whole term per round trip. The follower's hint is its last entry with a
      // term of at most prevTerm. The leader continues at its own last entry with a term of at most
      // the hint's (paper, end of 5.3; etcd/raft has the proof).
      const hint = response.hintTerm > 0 ? this.log.findByTerm(response.hintIndex, response.hintTerm) : response.hintIndex;
      const before = peer.state;
      if (!peer.rejected(response.index, hint)) return this.#ignore(response, "no-effect");
      if (before !== peer.state) this.#traceProgress(peer);
      peer.appendDue = true;
      this.#appendsDue = true;
      return "ok";
    }
    const { index } = response;
    if (index > this.log.last) return this.#ignore(response, "malformed");
    const news = peer.acknowledged(index);
    if (!news && !(peer.state === "probe" && index === peer.match)) return "ok";
    switch (peer.state) {
      case "probe":
        peer.becomeReplicate();
        this.#traceProgress(peer);
        break;
      case "snapshot":
        if (peer.match + 1 >= this.log.firstIndex()) {
          peer.becomeReplicate();
          this.#traceProgress(peer);
        } else if (peer.match >= peer.pendingSnapshot) {
          // The snapshot is installed, but the log has been compacted past it. The follower needs
          // another one.
          peer.becomeProbe();
          this.#traceProgress(peer);
        }
        break;
      case "replicate":
        peer.inflights.freeTo(index);
        break;
      default:
        return peer.state satisfies never;
    }
    this.#maybeCommit();
    this.#appendsDue = true;
    if (peer.id === this.transferee) this.#sendTimeoutNow(peer);
    return "ok";
  }

  #handleHeartbeatResponse(response: HeartbeatResponse, peer: Progress): StepOutcome {
    if (response.round > this.#round) return this.#ignore(response, "malformed");
    peer.recentActive = true;
    if (response.round > peer.ackedRound) peer.ackedRound = response.round;
    if (response.round === this.#openRound && !peer.learner) {
      this.#fastestFollower = peer;
      this.#openRound = 0;
    }
    if (peer.heartbeatDue) {
      peer.heartbeatDue = false;
      peer.paused = false;
      // The follower is alive. One more append, even an empty one, reveals whether earlier appends
      // were lost.
      if (peer.match < this.log.last || peer.state === "probe") {
        peer.appendDue = true;
        this.#appendsDue = true;
      }
    }
    this.#confirmReads();
    return "ok";
  }

  #broadcastAppends(): void {
    let sharedFrom = 0;
    let shared: readonly Entry[] = NO_ENTRIES;
    for (const peer of this.tracker.peers) {
      if (peer.id === this.id) continue;
      while (!peer.isPaused()) {
        const { next } = peer;
        const prevTerm = this.log.term(next - 1);
        if (prevTerm === undefined || next <= peer.snapshotFrom) {
          this.#sendSnapshot(peer);
          break;
        }
        let entries = NO_ENTRIES;
        if (next <= this.log.last && !(peer.state === "replicate" && peer.inflights.full())) {
          // Followers with the same next index share one array.
          if (sharedFrom !== next) {
            const sliced = this.log.slice(next, this.log.last + 1, this.#config.appendBytesMax);
            if (sliced === undefined) {
              this.#sendSnapshot(peer);
              break;
            }
            sharedFrom = next;
            shared = sliced;
          }
          entries = shared;
        }
        if (entries.length === 0 && !peer.appendDue) {
          const { committed } = this.log;
          if (!peer.canAdvanceCommit(committed)) break;
          // A follower that has all committed entries need not respond. A healing member takes the
          // commit index only from appends.
          if (peer.state === "replicate" && peer.match >= committed && peer.fence === 0) {
            this.#send({ type: "heartbeat", from: this.id, to: peer.id, term: this.term, commit: committed, round: 0 });
            peer.sentCommit = committed;
            break;
          }
        }
        this.#send({
          type: "append-request",
          from: this.id,
          to: peer.id,
          term: this.term,
          prevIndex: next - 1,
          prevTerm,
          commit: this.log.committed,
          entries,
        });
        peer.sent(entries.length, payloadBytes(entries), this.log.committed);
        if (entries.length === 0) break;
      }
    }
  }

  #sendSnapshot(peer: Progress): void {
    // Send no snapshot to an inactive follower, and none that the log cannot continue. Both cases
    // are retried later.
    if (!peer.recentActive) return;
    const metadata = this.#storage.snapshot(peer.snapshotFrom);
    if (metadata === undefined || metadata.index + 1 < this.log.firstIndex() || metadata.index <= peer.match) return;
    if (metadata.index < peer.snapshotFrom) return;
    assert(metadata.index <= this.log.committed, "a snapshot is past the commit index", { index: metadata.index });
    this.#send({ type: "snapshot", from: this.id, to: peer.id, term: this.term, snapshot: { metadata } });
    peer.becomeSnapshot(metadata.index);
    peer.appendDue = false;
    this.#trace?.({ type: "snapshot-sent", to: peer.id, index: metadata.index });
  }

  // ---- reads

  /**
   * Whether the applied state may serve a linearizable read without a ReadIndex round.
   *
   * Invariant: while this is true, no other member has applied an entry that this member has not.
   * That takes a leader with no other member. A learner counts: it can apply its own promotion, and
   * acknowledge writes, before the leader does. The leader must also have applied every entry that
   * a former member may have received, in an earlier term or before its removal.
   */
  get readsLocally(): boolean {
    if (this.role !== "leader" || this.#resigning || this.tracker.peers.length > 1) return false;
    return this.log.applied >= Math.max(this.#termStart, this.#sharedIndex);
  }

  /**
   * Leader: whether a ReadIndex request that `peer` sent in `term` needs no heartbeat round. After
   * the read began, neither member was in a later term. If the two are a quorum, no later leader
   * can have been elected by then (docs/internals/adr/0009-linearizable-reads.md).
   */
  #isConfirmedBy(peer: MemberId, term: Term): boolean {
    return this.role === "leader" && term === this.term && !this.#resigning && this.#ownTermCommitted && this.tracker.isQuorumWith(peer);
  }

  #addRead(from: MemberId, context: bigint, confirmed: boolean): void {
    if (this.#resigning) this.#trace?.({ type: "reads-dropped", count: 1 });
    else if (confirmed) this.#answerRead({ from, context }, this.log.committed);
    else if (!this.#reads.add(from, context)) this.#trace?.({ type: "reads-dropped", count: 1 });
  }

  #answerRead({ from, context }: ReadRequest, index: LogIndex): void {
    if (from === this.id) this.readStates.push({ context, index });
    else this.#send({ type: "read-index-response", from: this.id, to: from, term: this.term, context, index });
  }

  /**
   * Starts a new heartbeat round. A periodic round goes to all members. A round for reads goes to
   * the voters, or only to the fastest follower. If that follower does not respond, the next
   * periodic round confirms the reads.
   */
  #broadcastHeartbeat(periodic: boolean): void {
    this.#round += 1;
    const round = this.#round;
    if (this.#ownTermCommitted) {
      const started = this.#reads.start(round, this.log.committed);
      if (started !== undefined) {
        this.#trace?.({ type: "read-round", round, index: started.index, requests: started.requests.length });
      }
    }
    const asked = periodic ? undefined : this.#soleRecipient();
    if (asked === undefined) this.#openRound = round;
    for (const peer of this.tracker.peers) {
      if (peer.id === this.id || (!periodic && peer.learner) || (asked !== undefined && asked !== peer)) continue;
      // The follower's log is known to match only up to its match index.
      const commit = Math.min(peer.match, this.log.committed);
      this.#send({ type: "heartbeat", from: this.id, to: peer.id, term: this.term, commit, round });
      peer.sentRound = round;
      if (periodic) peer.heartbeatDue = true;
    }
    this.#confirmReads();
  }

  /**
   * The fastest follower, if it has responded to its last round and forms a quorum with the leader.
   */
  #soleRecipient(): Progress | undefined {
    const fastest = this.#fastestFollower;
    if (fastest === undefined || fastest.ackedRound !== fastest.sentRound) return undefined;
    return this.tracker.progress(fastest.id) === fastest && this.tracker.isQuorumWith(fastest.id) ? fastest : undefined;
  }

  #confirmReads(): void {
    if (!this.#reads.roundInFlight) return;
    const confirmed = this.tracker.confirmedRound(this.#round);
    for (const { round, index, requests } of this.#reads.confirm(confirmed)) {
      this.#trace?.({ type: "read-confirmed", round, index, requests: requests.length });
      for (const request of requests) this.#answerRead(request, index);
    }
  }

  // ---- transfer

  /**
   * Ignores a transfer to this member, to a learner or to an unknown member. A new target replaces
   * a transfer in progress.
   */
  #startTransfer(to: MemberId): void {
    const target = this.tracker.progress(to);
    if (target === undefined || !this.tracker.isVoter(to) || this.transferee === to) return;
    if (this.transferee !== NO_MEMBER) this.#endTransfer();
    if (to === this.id) return;
    this.transferee = to;
    this.#transferElapsed = 0;
    this.#trace?.({ type: "transfer", phase: "started", to });
    this.#sendTimeoutNow(target);
    target.appendDue = true;
    this.#appendsDue = true;
  }

  /**
   * The leader has applied its own removal or demotion. It counts in no quorum and accepts no new
   * work. It keeps leading until another voter takes over, for at most one election timeout. If it
   * stopped now, the others might not learn that the change is committed, and would need its vote
   * (BR28; thesis, 4.2.2 and 3.10).
   */
  #resign(): void {
    let best: Progress | undefined;
    for (const peer of this.tracker.peers) {
      if (!this.tracker.isVoter(peer.id)) continue;
      if (best === undefined || (peer.recentActive && !best.recentActive)) best = peer;
      else if (peer.recentActive === best.recentActive && peer.match > best.match) best = peer;
    }
    assert(best !== undefined, "the configuration has no voter");
    this.#resigning = true;
    const unanswered = this.#reads.clear();
    if (unanswered > 0) this.#trace?.({ type: "reads-dropped", count: unanswered });
    if (this.transferee === NO_MEMBER) this.#startTransfer(best.id);
    this.#maybeCommit();
    this.#appendsDue = true;
  }

  /** Sends timeout-now only when the target has the whole log, so that it wins (thesis, 3.10). */
  #sendTimeoutNow(target: Progress): void {
    if (target.match < this.log.last) return;
    this.#send({ type: "timeout-now", from: this.id, to: target.id, term: this.term });
    this.#trace?.({ type: "transfer", phase: "timeout-now", to: target.id });
  }

  #endTransfer(): void {
    this.#trace?.({ type: "transfer", phase: "ended", to: this.transferee });
    this.transferee = NO_MEMBER;
  }

  // ---- leaf work

  #send(message: Message): void {
    if (this.#hardStateDurable) this.messages.push(message);
    else this.messagesAfterAppend.push(message);
  }

  #ignore(message: Message, reason: IgnoreReason): StepOutcome {
    this.#trace?.({ type: "ignored", message, reason });
    return "ignored";
  }

  #traceRole(): void {
    this.#trace?.({ type: "role", role: this.role, term: this.term, leader: this.leader });
  }

  #traceCommit(): void {
    this.#trace?.({ type: "commit", index: this.log.committed, term: this.term });
  }

  #traceProgress(peer: Progress): void {
    this.#trace?.({ type: "progress", peer: peer.id, state: peer.state, match: peer.match, next: peer.next });
  }
}

function comesFromLeader(message: Message): boolean {
  return message.type === "append-request" || message.type === "heartbeat" || message.type === "snapshot";
}

function assertConfig(config: RaftConfig): void {
  const { electionTimeoutTicks, heartbeatTicks } = config;
  assert(config.id !== NO_MEMBER, "the member id is zero");
  assert(heartbeatTicks >= 1 && electionTimeoutTicks > heartbeatTicks, "the election timeout does not exceed the heartbeat interval", {
    electionTimeoutTicks,
    heartbeatTicks,
  });
  assert(config.appendBytesMax >= 1 && config.committedBytesMax >= 1, "a byte limit is not positive");
  assert(config.uncommittedBytesMax >= 1, "a byte limit is not positive");
}
