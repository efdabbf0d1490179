/**
 * Runs the Ready loop of the pure Raft core: it sends messages, appends to the WAL, passes
 * committed entries to the apply loop, and delivers ticks. It makes no protocol decisions.
 *
 * Processing ("pumping") is deferred to a later event-loop iteration, so that everything that
 * arrives in one iteration shares one append and one fsync. Only while writes arrive one at a time
 * is a message processed immediately.
 */

import { soon } from "../../base/async/waiting.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import { NO_MEMBER } from "../../base/ids.ts";
import type { PeerTransport } from "../../net/peer/index.ts";
import type {
  ConfChange,
  ConfState,
  Entry,
  Message,
  ProposeConfChangeOutcome,
  ProposeOutcome,
  RaftStatus,
  RawNode,
  ReadState,
  Ready,
  ResetOutcome,
  Snapshot,
  SoftState,
} from "../../raft/index.ts";
import { payloadBytes } from "../../raft/index.ts";
import type { WriteAheadLog } from "../../storage/wal/index.ts";
import type { ServerStorage } from "./raft-storage.ts";

export interface RaftDriverHooks {
  /** These entries are about to be written to the WAL. On a leader they are not committed yet. */
  onAppend?(entries: readonly Entry[]): void;
  /** Committed and durable here; in order. */
  onCommitted(entries: readonly Entry[]): void;
  /** Leader or role changed. */
  onSoftState(state: SoftState, term: Term): void;
  onReadStates(states: readonly ReadState[]): void;
  /**
   * The core accepted a snapshot: make sure that a restart will use it if, and only if, its marker
   * is in the log.
   */
  decideSnapshot(snapshot: Snapshot): Promise<void>;
  /**
   * Installs the snapshot, whose marker is in the WAL. Later entries are delivered only after the
   * promise resolves.
   */
  installSnapshot(snapshot: Snapshot): Promise<void>;
  /** A snapshot has to go to that member. */
  sendSnapshot(message: Message & { type: "snapshot" }): void;
  /** An unrecoverable error occurred: the member must stop. */
  onFatal(error: Error): void;
  /** With each heartbeat interval, before anything else; what it throws is fatal. */
  onTick?(): void;
  /** More than two heartbeat intervals passed between two heartbeats. */
  onLateHeartbeat?(milliseconds: number): void;
}

export interface RaftDriverOptions {
  readonly unappliedBytesMax?: number | undefined;
  readonly raft: RawNode;
  readonly storage: ServerStorage;
  readonly wal: WriteAheadLog;
  readonly transport: PeerTransport;
  readonly clock: Clock;
  readonly defer: (fn: () => void) => void;
  readonly heartbeatMs: number;
  readonly electionTicks: number;
  readonly hooks: RaftDriverHooks;
}

/** After this many consecutive appends of one entry, writes are assumed to arrive sequentially. */
const SEQUENTIAL_APPENDS = 8;

/** The payload of unapplied entries at which a follower stops accepting more. */
export const UNAPPLIED_BYTES_MAX = 128 * 1024 * 1024;

/** Work that is held back until the commit index of a configuration change is durable. */
interface Held {
  /** The first such change. */
  readonly from: LogIndex;
  /** Number of outstanding WAL fsyncs. */
  syncs: number;
  readonly committed: Entry[];
  /** Messages that would reveal that the change is committed. */
  readonly messages: Message[];
}

export class RaftDriver {
  readonly #raft: RawNode;
  readonly #storage: ServerStorage;
  readonly #wal: WriteAheadLog;
  readonly #transport: PeerTransport;
  readonly #clock: Clock;
  readonly #defer: (fn: () => void) => void;
  readonly #hooks: RaftDriverHooks;
  readonly #heartbeatMs: number;
  readonly #electionTicks: number;
  #ticker: Timer | undefined;
  #lastTickMs: number;
  #appendedIndex: LogIndex;
  #durableIndex: LogIndex;
  #pumpScheduled = false;
  #pumping = false;
  /**
   * True while a snapshot is installed. Messages are still sent, so that the leader knows this
   * member is alive.
   */
  #installing = false;
  /** The remaining work of each Ready produced during the installation, in order. */
  #postponed: Ready[] = [];
  #held: Held | undefined;
  #stopped = false;
  #smallAppends = 0;
  /** The appends of a follower that are not fully applied yet, oldest first. */
  readonly #unapplied: { readonly lastIndex: LogIndex; readonly bytes: number }[] = [];
  readonly #unappliedBytesMax: number;
  #unappliedBytes = 0;
  #appliedIndex: LogIndex;
  // Made once: these are called for every message.
  readonly #onTimerNow = (): void => this.#onTimer();
  readonly #pumpNow = (): void => {
    this.#pumpScheduled = false;
    this.#pump();
  };
  #leader: MemberId = NO_MEMBER;
  #role: SoftState["role"] = "follower";
  #term: Term;
  #commit: LogIndex;
  /** Read from the disk, so it is durable. */
  readonly #commitAtStart: LogIndex;

  constructor(options: RaftDriverOptions) {
    this.#unappliedBytesMax = options.unappliedBytesMax ?? UNAPPLIED_BYTES_MAX;
    this.#raft = options.raft;
    this.#storage = options.storage;
    this.#storage.onLoaded = () => this.#onEntriesLoaded();
    this.#wal = options.wal;
    this.#transport = options.transport;
    this.#clock = options.clock;
    this.#defer = options.defer;
    this.#hooks = options.hooks;
    this.#heartbeatMs = options.heartbeatMs;
    this.#electionTicks = options.electionTicks;
    this.#lastTickMs = options.clock.monotonicMs();
    this.#appendedIndex = options.storage.lastIndex();
    this.#durableIndex = this.#appendedIndex;
    const status = options.raft.status();
    this.#term = status.term;
    this.#commit = status.commit;
    this.#commitAtStart = status.commit;
    this.#appliedIndex = status.applied;
  }

  get leader(): MemberId {
    return this.#leader;
  }

  get isLeader(): boolean {
    return this.#role === "leader";
  }

  get term(): Term {
    return this.#term;
  }

  /**
   * The term in which Raft accepts new proposals. {@link term} catches up when the next Ready is
   * processed.
   */
  get proposalTerm(): Term {
    return this.#raft.term;
  }

  /** See `RaftNode.missingCommit`. */
  get missingCommit(): RawNode["missingCommit"] {
    return this.#raft.missingCommit;
  }

  get commit(): LogIndex {
    return this.#commit;
  }

  /** See `RaftNode.readsLocally`. */
  get readsLocally(): boolean {
    return !this.#stopped && this.#raft.readsLocally;
  }

  /** The last entry that was handed to the WAL. */
  get appendedIndex(): LogIndex {
    return this.#appendedIndex;
  }

  /** The last entry that the WAL has fsynced. */
  get durableIndex(): LogIndex {
    return this.#durableIndex;
  }

  start(): void {
    this.#lastTickMs = this.#clock.monotonicMs();
    this.#schedulePump();
    this.#ticker = this.#clock.timer(this.#heartbeatMs, this.#onTimerNow);
  }

  propose(data: Uint8Array, context: unknown): ProposeOutcome | "unreachable" {
    if (this.#stopped) return "not-member";
    // A proposal that cannot be sent would be dropped with an unknown outcome. "unreachable" lets
    // the caller retry it.
    if (this.#role !== "leader" && this.#leader !== NO_MEMBER && this.#transport.activeSince(this.#leader) === undefined)
      return "unreachable";
    const outcome = this.#raft.propose(data, context);
    if (outcome === "accepted") this.#schedulePump();
    return outcome;
  }

  proposeConfChange(change: ConfChange): ProposeConfChangeOutcome {
    if (this.#stopped) return "not-member";
    const outcome = this.#raft.proposeConfChange(change);
    this.#schedulePump();
    return outcome;
  }

  step(message: Message): void {
    if (this.#stopped || this.#isOverloadedBy(message)) return;
    try {
      this.#raft.step(message);
    } catch (error) {
      this.#broken(error);
    }
    // With sequential writes there is nothing to batch, so do not wait for the end of the
    // iteration.
    this.#schedulePump(this.#smallAppends === SEQUENTIAL_APPENDS ? soon : this.#defer);
  }

  /**
   * A follower that catches up can receive entries faster than it applies them, and they wait in
   * memory. It then drops appends, which Raft treats as a lossy network: the leader probes once per
   * heartbeat.
   *
   * Invariant: appends are dropped only while committed entries wait to be applied. The backlog
   * therefore shrinks without any further entry, and the cluster cannot deadlock.
   */
  #isOverloadedBy(message: Message): boolean {
    if (this.#unappliedBytes <= this.#unappliedBytesMax || this.#commit <= this.#appliedIndex) return false;
    return message.type === "append-request" && message.entries.length > 0;
  }

  readIndex(context: bigint): void {
    if (this.#stopped) return;
    this.#guard(() => this.#raft.readIndex(context));
    this.#schedulePump();
  }

  transferLeader(to: MemberId): void {
    if (this.#stopped) return;
    this.#guard(() => this.#raft.transferLeader(to));
    this.#schedulePump();
  }

  campaign(): void {
    if (this.#stopped) return;
    this.#guard(() => this.#raft.campaign());
    this.#schedulePump();
  }

  /** Fast-forwards the election timer at startup. See `initial-election-tick-advance`. */
  advanceElectionTimer(ticks: number): void {
    if (this.#stopped) return;
    this.#guard(() => this.#raft.advanceElectionTimer(ticks));
    this.#schedulePump();
  }

  applyConfChange(change: ConfChange | undefined): ConfState {
    const confState = this.#raft.applyConfChange(change);
    this.#schedulePump();
    return confState;
  }

  applied(index: LogIndex): void {
    if (this.#stopped) return;
    this.#guard(() => this.#raft.applied(index));
    this.#noteApplied(index);
    // Applying a configuration change may call for the next step (leaving a joint configuration).
    if (this.#raft.hasReady()) this.#schedulePump();
  }

  #noteApplied(index: LogIndex): void {
    this.#appliedIndex = Math.max(this.#appliedIndex, index);
    const unapplied = this.#unapplied;
    for (let oldest = unapplied[0]; oldest !== undefined && oldest.lastIndex <= index; oldest = unapplied[0]) {
      this.#unappliedBytes -= oldest.bytes;
      unapplied.shift();
    }
  }

  reportUnreachable(peer: MemberId): void {
    if (this.#stopped) return;
    this.#guard(() => this.#raft.reportUnreachable(peer));
    this.#schedulePump();
  }

  #onEntriesLoaded(): void {
    if (this.#stopped) return;
    this.#guard(() => this.#raft.reportLoaded());
    this.#schedulePump();
  }

  reportEnded(peer: MemberId): void {
    if (this.#stopped) return;
    this.#guard(() => this.#raft.reportEnded(peer));
    this.#schedulePump();
  }

  reportUnsendable(peer: MemberId, index: LogIndex): void {
    if (this.#stopped) return;
    this.#guard(() => this.#raft.reportUnsendable(peer, index));
    this.#schedulePump();
  }

  reportSnapshot(peer: MemberId, outcome: "received" | "failed"): void {
    if (this.#stopped) return;
    this.#guard(() => this.#raft.reportSnapshot(peer, outcome));
    this.#schedulePump();
  }

  /** See `RaftNode.resetProgress`. */
  resetProgress(peer: MemberId, fence: Uint8Array): ResetOutcome {
    if (this.#stopped) return "not-leader";
    const outcome = this.#raft.resetProgress(peer, fence);
    this.#schedulePump();
    return outcome;
  }

  enterQuarantine(): void {
    if (this.#stopped) return;
    this.#guard(() => this.#raft.enterQuarantine());
    this.#schedulePump();
  }

  /** See `RaftNode.admit`. */
  admit(leader: MemberId, term: Term, fence: LogIndex): boolean {
    if (this.#stopped) return false;
    const admitted = this.#raft.admit(leader, term, fence);
    this.#schedulePump();
    return admitted;
  }

  hears(message: Message): boolean {
    return !this.#stopped && this.#raft.hears(message);
  }

  get healed(): boolean {
    return !this.#stopped && this.#raft.healed;
  }

  endQuarantine(): void {
    if (!this.#stopped) this.#raft.endQuarantine();
  }

  /** See `RaftNode.pendingSnapshot`. */
  get pendingSnapshot(): LogIndex {
    return this.#stopped ? 0 : this.#raft.pendingSnapshot;
  }

  status(): RaftStatus {
    return this.#raft.status();
  }

  /** No more work is taken from or given to the core. The WAL is closed by its owner. */
  stop(): void {
    this.#stopped = true;
    this.#ticker?.cancel();
    this.#ticker = undefined;
  }

  #onTimer(): void {
    if (this.#stopped) return;
    this.#guard(() => this.#hooks.onTick?.());
    if (this.#stopped) return;
    const now = this.#clock.monotonicMs();
    const late = now - this.#lastTickMs;
    const ticks = Math.max(1, Math.floor(late / this.#heartbeatMs));
    if (this.#role === "leader" && late > 2 * this.#heartbeatMs) this.#hooks.onLateHeartbeat?.(late);
    if (ticks >= this.#electionTicks) {
      // After a stall, peer messages are still in the sockets. Read them before timing any peer
      // out.
      this.#defer(() => this.#tick(ticks, now));
    } else {
      this.#tick(ticks, now);
    }
    this.#ticker = this.#clock.timer(this.#heartbeatMs, this.#onTimerNow);
  }

  #tick(ticks: number, now: number): void {
    if (this.#stopped) return;
    this.#lastTickMs = now;
    this.#guard(() => this.#raft.tick(ticks));
    this.#pump();
  }

  #schedulePump(later = this.#defer): void {
    if (this.#pumpScheduled || this.#stopped) return;
    this.#pumpScheduled = true;
    later(this.#pumpNow);
  }

  #pump(): void {
    if (this.#stopped || this.#pumping) return;
    this.#pumping = true;
    try {
      while (!this.#stopped) {
        const ready = (this.#installing || this.#postponed.length === 0 ? undefined : this.#postponed.shift()) ?? this.#raft.ready();
        if (ready === undefined) break;
        if (this.#installing) this.#postpone(ready);
        else this.#handle(ready);
      }
    } catch (error) {
      this.#broken(error);
    }
    this.#pumping = false;
  }

  #postpone(ready: Ready): void {
    if (ready.messages.length > 0) this.#send(ready.messages);
    const { softState, append, committed, readStates } = ready;
    if (softState === undefined && append === undefined && committed.length === 0 && readStates.length === 0) return;
    this.#postponed.push({ ...ready, messages: [] });
  }

  #handle(ready: Ready): void {
    const { append, softState } = ready;
    if (append?.hardState !== undefined) {
      this.#term = append.hardState.term;
      this.#commit = append.hardState.commit;
    }
    if (softState !== undefined) {
      this.#leader = softState.leader;
      this.#role = softState.role;
      this.#hooks.onSoftState(softState, this.#term);
    }
    if (append?.snapshot !== undefined) {
      if (ready.messages.length > 0) this.#send(ready.messages);
      this.#install(ready, append.snapshot);
      return;
    }
    const change = ready.committed.find(({ type, index }) => type === "conf-change" && index > this.#commitAtStart);
    if (change !== undefined) this.#held ??= { from: change.index, syncs: 0, committed: [], messages: [] };
    if (ready.messages.length > 0) this.#send(ready.messages);
    if (append !== undefined) this.#append(append);
    if (change !== undefined) this.#syncHeld();
    if (ready.readStates.length > 0) this.#hooks.onReadStates(ready.readStates);
    if (ready.committed.length === 0) return;
    if (this.#held === undefined) this.#hooks.onCommitted(ready.committed);
    else this.#held.committed.push(...ready.committed);
  }

  /**
   * Invariant: a configuration change is neither applied nor announced before its commit index is
   * durable.
   *
   * The commit index normally gets no fsync of its own, because a member that forgets it learns it
   * again from a quorum. But a member removed from a two-member cluster exits as soon as the
   * removal is known. If the other member then forgot the commit index, it could never reach a
   * quorum again.
   */
  #syncHeld(): void {
    const held = this.#held as Held;
    held.syncs += 1;
    this.#wal.append({ entries: [], mustSync: true }, (error) => {
      if (this.#stopped) return;
      if (error !== undefined) {
        this.#hooks.onFatal(error);
        return;
      }
      held.syncs -= 1;
      if (held.syncs > 0) return;
      this.#held = undefined;
      this.#guard(() => {
        this.#send(held.messages);
        this.#hooks.onCommitted(held.committed);
      });
    });
  }

  /**
   * Withholds the commit index of a held change. Heartbeats are still sent with a lower one, so
   * that a slow disk does not cause an election.
   */
  #sendable(messages: readonly Message[], held: Held): readonly Message[] {
    const sendable: Message[] = [];
    for (const message of messages) {
      if (!("commit" in message) || message.commit < held.from) sendable.push(message);
      else if (message.type === "heartbeat" && message.round > 0) sendable.push({ ...message, commit: held.from - 1 });
      else {
        // Entries are still sent: a leader whose disk hangs here can only hand over to a member
        // that has them all.
        if (message.type === "append-request") sendable.push({ ...message, commit: held.from - 1 });
        held.messages.push(message);
      }
    }
    return sendable;
  }

  #append(append: NonNullable<Ready["append"]>): void {
    const { length } = append.entries;
    if (length > 0) this.#smallAppends = length > 1 ? 0 : Math.min(SEQUENTIAL_APPENDS, this.#smallAppends + 1);
    this.#appendedIndex = append.ticket.lastIndex;
    if (length > 0) this.#hooks.onAppend?.(append.entries);
    if (length > 0 && this.#role !== "leader") {
      const bytes = payloadBytes(append.entries);
      this.#unapplied.push({ lastIndex: append.ticket.lastIndex, bytes });
      this.#unappliedBytes += bytes;
    }
    this.#wal.append({ hardState: append.hardState, entries: append.entries, mustSync: append.mustSync }, (error) => {
      if (this.#stopped) return;
      if (error !== undefined) {
        this.#hooks.onFatal(error);
        return;
      }
      this.#durableIndex = append.ticket.lastIndex;
      this.#guard(() => {
        if (append.hardState !== undefined) this.#storage.setHardState(append.hardState);
        if (append.entries.length > 0) this.#storage.append(append.entries);
        if (append.thenSend.length > 0) this.#send(append.thenSend);
        this.#raft.appended(append.ticket);
      });
      this.#pump();
    });
  }

  /** Installs a snapshot that is already on disk, before any later entry is applied. */
  #install(ready: Ready, snapshot: Snapshot): void {
    const append = ready.append as NonNullable<Ready["append"]>;
    this.#installing = true;
    const decided = this.#hooks.decideSnapshot(snapshot);
    decided
      .then(() => this.#appendSnapshot(append, snapshot))
      .then(() => this.#hooks.installSnapshot(snapshot))
      .then(() => {
        if (this.#stopped) return;
        this.#installing = false;
        this.#guard(() => {
          this.#storage.applySnapshot(snapshot.metadata);
          if (append.hardState !== undefined) this.#storage.setHardState(append.hardState);
          if (append.entries.length > 0) this.#storage.append(append.entries);
          this.#send(append.thenSend);
          this.#raft.appended(append.ticket);
          this.#raft.applied(snapshot.metadata.index);
          this.#noteApplied(snapshot.metadata.index);
          if (ready.readStates.length > 0) this.#hooks.onReadStates(ready.readStates);
          if (ready.committed.length > 0) this.#hooks.onCommitted(ready.committed);
        });
        this.#pump();
      })
      .catch((error: unknown) => {
        if (!this.#stopped) this.#hooks.onFatal(Error.isError(error) ? error : new Error(String(error)));
      });
  }

  #appendSnapshot(append: NonNullable<Ready["append"]>, snapshot: Snapshot): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#wal.append({ hardState: append.hardState, entries: append.entries, snapshot: snapshot.metadata, mustSync: true }, (error) =>
        error === undefined ? resolve() : reject(error),
      );
    });
  }

  #send(all: readonly Message[]): void {
    const messages = this.#held === undefined ? all : this.#sendable(all, this.#held);
    let snapshots = false;
    for (const message of messages) {
      if (message.type === "snapshot") {
        snapshots = true;
        this.#hooks.sendSnapshot(message);
      }
    }
    this.#transport.send(snapshots ? messages.filter((message) => message.type !== "snapshot") : messages);
  }

  #guard(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#broken(error);
    }
  }

  /** Stops the member on an invariant violation instead of throwing into the event loop. */
  #broken(error: unknown): void {
    this.#hooks.onFatal(Error.isError(error) ? error : new Error(String(error)));
  }
}
