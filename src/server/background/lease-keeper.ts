/**
 * The leader's work on leases: keep-alives, expiry through the log, and checkpoints of the
 * remaining times. The rules and their reasons are in
 * docs/internals/adr/0007-leases-and-slow-disks.md.
 *
 * Invariant: an expiry takes effect only in the term of the leader that proposed it, so the next
 * leader applies it before it starts to count, or never. It therefore needs no confirmation by a
 * quorum.
 *
 * Limits:
 * - A keep-alive that must clear a checkpoint waits for the leader's disk.
 * - A checkpointed lease has only its remaining TTL after an outage. etcd without the
 *   `LeaseCheckpoint` gate obeys the checkpoints in a backup, but never clears them.
 * - If no quorum reports its time within two election timeouts, a grant uses the member's own
 *   clock.
 * - For a write, the ADR's rule 9 covers only the leases that the receiving member has applied. It
 *   does not apply under a CORRUPT alarm, or on a member whose clock is behind.
 * - A member with a hung disk rejects auth tokens and leases that are newer than its state.
 * - A frozen file system can still block the event loop. The followers then elect a leader.
 *
 * TimeToLive with keys waits for all committed entries, because any of them can attach a key.
 */

import * as api from "../../api/index.ts";
import { abortError, rpcError } from "../../api/rpc-errors.ts";
import type { AnySignal } from "../../base/async/abort-listeners.ts";
import { unlessAborted } from "../../base/async/waiting.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import type { LeaseId, LogIndex, Term } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { type CheckpointPolicy, idleCheckpoints, type LeaseCheckpointItem, type Lessor } from "../../lease/index.ts";
import type { Entry } from "../../raft/index.ts";
import { CallDeadline } from "../calls/call-deadline.ts";
import { LeaderBound } from "../calls/leader-bound.ts";
import type { Proposals } from "../consensus/proposals.ts";
import { type RaftRequest, raftRequest } from "../consensus/raft-request.ts";
import { ExpiryQueue } from "./expiry-queue.ts";
import { LeaseCheckpoints } from "./lease-checkpoints.ts";
import { LeaseDeadlines } from "./lease-deadlines.ts";
import { LeaseTime, type StallCause } from "./lease-time.ts";
import type { QuorumClock } from "./quorum-clock.ts";
import { UnappliedLeases } from "./unapplied-leases.ts";

export interface LeaseKeeperOptions {
  readonly clock: Clock;
  /** See `ServerDependencies.realMs`. */
  realMs(): number;
  readonly logger: Logger;
  readonly proposals: Proposals;
  readonly quorumClock: QuorumClock;
  lessor(): Lessor;
  isLeader(): boolean;
  hasLeader(): boolean;
  /** The member rejects keep-alives. For leases, that is like a time without a leader. */
  isFenced?(): boolean;
  term(): Term;
  /** See `Leadership.tenure`. */
  tenure(): AnySignal;
  appliedIndex(): LogIndex;
  waitApplied(index: LogIndex, signal: AnySignal): Promise<void>;
  /**
   * The user that revokes expired leases when authentication is enabled. etcd members accept only
   * `root`.
   */
  revoker(): Pick<RaftRequest, "username" | "authRevision">;
  /** This member is the whole cluster, so its leadership needs no confirmation. */
  leadsAlone(): boolean;
  /** Resolves when a quorum has confirmed the leader. */
  confirmLeadership(signal: AnySignal): Promise<void>;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly requestTimeoutMs: number;
  /** Undefined: no checkpoints are written. */
  checkpointPolicy(): CheckpointPolicy | undefined;
  onExpired?: (count: number) => void;
  onRenewed?: () => void;
  /** This leader was stalled for this long. */
  onPaused?: (milliseconds: number) => void;
}

const SCAN_MS = 500;
/** Finding so many takes a few milliseconds. The scan then continues in a later iteration. */
const EXPIRED_PER_STEP = 4096;
/** They share fsyncs, and delay a client's write by a few milliseconds. */
const REVOKES_IN_FLIGHT = 256;
/** The limit including the revocations that requests wait for. */
const AWAITED_REVOKES_IN_FLIGHT = 1024;

export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  #timer: Timer | undefined;
  #stopped = false;
  /** The promises never reject. */
  readonly #revoking = new Map<LeaseId, Promise<void>>();
  #due = new ExpiryQueue();
  /** A revocation has failed since the last scan, so the others would fail too. */
  #isFailing = false;
  /** Present while the lessor is primary. */
  #checkpoints: LeaseCheckpoints | undefined;
  /** When this leader appended the first entry of its term. */
  #electedMs = 0;
  readonly #time: LeaseTime;
  readonly #deadlines: LeaseDeadlines;
  readonly #unapplied = new UnappliedLeases();
  /** The last entry that this member appended as the leader; 0 while it does not lead. */
  #lastIndex: LogIndex = 0;
  /** As of the last tick. */
  #appliedIndex: LogIndex = 0;
  /** Requests that are waiting for an entry to be applied. */
  #heldUp = 0;
  /** The pause that is under way, for the log. */
  #pause: { ms: number; cause: StallCause; continues: boolean } | undefined;
  #fencedSinceMs: number | undefined;
  /** Keep-alives for an expired lease wait here until it is revoked. */
  readonly #endWaiters = new Map<LeaseId, (() => void)[]>();

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    const { clock, realMs, heartbeatMs, electionMs } = options;
    const hasLeader = (): boolean => options.hasLeader() && this.#fencedSinceMs === undefined;
    this.#time = new LeaseTime({ clock, realMs, heartbeatMs, electionMs, hasLeader, onStalled: (ms, cause) => this.#onStalled(ms, cause) });
    this.#deadlines = new LeaseDeadlines({ ...options, nowMs: () => this.nowMs(), onShortened: () => this.#scanAfter(0) });
  }

  /** The time for every call to the lessor: see {@link LeaseTime}. */
  nowMs(): number {
    return this.#time.nowMs();
  }

  start(): void {
    this.#scanAfter(SCAN_MS);
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  /** To be called once per heartbeat interval. */
  tick(): void {
    this.#followFence();
    const applied = this.#options.appliedIndex();
    this.#time.report("log not applied", { waiting: applied < this.#lastIndex, progressed: applied > this.#appliedIndex });
    this.#appliedIndex = applied;
    this.#unapplied.forgetUpTo(applied);
    this.#logPause();
    this.#deadlines.tick();
  }

  /** Raft has appended these entries to this member's log. */
  onAppend(entries: readonly Entry[]): void {
    if (!this.#options.isLeader()) return;
    if (this.#lastIndex === 0) this.#electedMs = this.#options.clock.monotonicMs();
    this.#unapplied.appended(entries);
    this.#lastIndex = entries.at(-1)?.index ?? this.#lastIndex;
  }

  /** The first entry of this leader's term is applied: from now on its clock counts. */
  promote(): void {
    this.#due = new ExpiryQueue();
    const options = this.#options;
    const { clock, logger, proposals, electionMs } = options;
    const commitMs = clock.monotonicMs() - this.#electedMs;
    this.#checkpoints = new LeaseCheckpoints({ clock, logger, proposals, term: options.term(), lessor: options.lessor(), commitMs });
    options.lessor().promote(this.nowMs(), electionMs, { resumes: options.checkpointPolicy() === idleCheckpoints });
    this.#deadlines.catchUp();
    // This leader may not last until the next regular scan.
    this.#scanAfter(0);
  }

  /** To be called whenever the leader changes to another member, or to none. */
  demote(): void {
    this.nowMs();
    this.#checkpoints = undefined;
    this.#due = new ExpiryQueue();
    this.#options.lessor().demote();
    this.#unapplied.clear();
    this.#lastIndex = 0;
  }

  /** The applier removed a lease. */
  onRevoked(id: LeaseId): void {
    const waiters = this.#endWaiters.get(id);
    if (waiters === undefined) return;
    this.#endWaiters.delete(id);
    for (const wake of waiters) wake();
  }

  /**
   * Renews on the leader. Returns the TTL, or 0 if the lease does not exist.
   * @throws not-primary-lessor or leader-changed when the caller should retry with the next leader
   */
  async renew(id: LeaseId, signal: AnySignal | undefined): Promise<number> {
    const options = this.#options;
    if (this.#fencedSinceMs !== undefined) this.#followFence();
    // A keep-alive counts on arrival. Extending a lease is always safe; only the response waits.
    if (this.#deadlines.catchingUp(id) === undefined) options.lessor().renew(id, this.nowMs());
    const current = this.awaitCurrent(id, signal);
    if (current !== undefined) await current;
    for (;;) {
      const keepAlive = options.lessor().renew(id, this.nowMs());
      const checkpoints = this.#checkpoints;
      if (checkpoints === undefined) throw rpcError("not-primary-lessor");
      switch (keepAlive.outcome) {
        case "renewed":
          if (options.lessor().storedDeadlineMs(id) !== undefined) {
            await this.#waitForLog(signal, (lightSignal) =>
              this.#deadlines.move(id, keepAlive.ttlSeconds, (deadlineMs) => checkpoints.clear(id, { lightSignal }, deadlineMs)),
            );
          } else if (keepAlive.checkpointed || checkpoints.isPending(id)) {
            await this.#waitForLog(signal, (lightSignal) => checkpoints.clear(id, { lightSignal }));
          }
          // Revoked while it waited for the log: the keep-alive came too late
          // (test/failure-catalogue.md: BL2).
          if (!options.lessor().exists(id)) return 0;
          options.onRenewed?.();
          return keepAlive.ttlSeconds;
        case "unknown":
          return 0;
        case "not-primary":
          throw rpcError("not-primary-lessor");
        case "expired":
          // Not 0 yet: if this leader fails before the revocation commits, the lease lives on.
          await this.#waitForLog(signal, (lightSignal) => this.#waitForEnd(id, lightSignal));
          break;
        default:
          keepAlive satisfies never;
      }
    }
  }

  /**
   * Resolves when the lessor reflects every grant and revocation of `id` that any member had
   * acknowledged when this was called. Returns undefined if it already does.
   *
   * 1. A quorum confirms the leadership after the call began, so there was no newer leader, and
   *    every acknowledged entry is in this member's log. No clock can replace this step, because
   *    all clocks stop in a suspended machine (test/failure-catalogue.md: BL1).
   * 2. The lessor is primary, so the entries of earlier terms are applied.
   * 3. The entries of this term that grant or revoke `id` are applied.
   * 4. The countdown of a deadline lease includes any downtime.
   *
   * @throws not-primary-lessor or leader-changed when the caller should retry with the next leader
   */
  awaitCurrent(id: LeaseId, signal: AnySignal | undefined): Promise<void> | undefined {
    const options = this.#options;
    if (!options.isLeader()) throw rpcError("not-primary-lessor");
    if (this.#fencedSinceMs !== undefined) this.#followFence();
    return options.leadsAlone() ? this.#awaitChanges(id, signal) : this.#confirm(signal).then(() => this.#awaitChanges(id, signal));
  }

  /**
   * Revokes an expired deadline lease before the others that are due, because a request waits for
   * it. Does nothing for any other lease. The lease remains if the revocation fails.
   */
  async revokeIfOverdue(id: LeaseId, signal: AbortSignal): Promise<void> {
    const lessor = this.#options.lessor();
    if (lessor.deadlineMs(id) === undefined || lessor.remainingMs(id, this.nowMs()) !== 0) return;
    if (this.#revoking.size < AWAITED_REVOKES_IN_FLIGHT) await unlessAborted(this.#startRevoking(id), signal);
  }

  /** Ends with the leadership: with a hung disk, a former leader cannot send in a new term. */
  async #confirm(signal: AnySignal | undefined): Promise<void> {
    const bound = new LeaderBound(signal, this.#options.tenure());
    try {
      await this.#options.confirmLeadership(bound);
    } finally {
      bound.done();
    }
  }

  #awaitChanges(id: LeaseId, signal: AnySignal | undefined): Promise<void> | undefined {
    const options = this.#options;
    if (!options.lessor().primary) throw rpcError("not-primary-lessor");
    const catchingUp = this.#deadlines.catchingUp(id);
    if (catchingUp !== undefined)
      return this.#waitForLog(signal, (lightSignal) => unlessAborted(catchingUp, lightSignal.signal)).then(() =>
        this.#awaitChanges(id, signal),
      );
    const index = this.#unapplied.lastChange(id);
    if (index <= options.appliedIndex()) return undefined;
    return this.#waitForLog(signal, (lightSignal) => options.waitApplied(index, lightSignal));
  }

  /**
   * A keep-alive stream responds in order, so a request that waits here also holds up the
   * requests for other leases after it. A long wait counts as a stall.
   */
  async #waitForLog(signal: AnySignal | undefined, wait: (lightSignal: LeaderBound) => Promise<unknown>): Promise<void> {
    const { clock, requestTimeoutMs } = this.#options;
    const deadline = new CallDeadline(clock, requestTimeoutMs, signal);
    const bound = new LeaderBound(deadline, this.#options.tenure());
    this.#heldUp += 1;
    this.#time.report("keep-alive held up", { waiting: true, progressed: false });
    try {
      if (bound.aborted) throw abortError(bound);
      await wait(bound);
    } finally {
      this.#heldUp -= 1;
      this.#time.report("keep-alive held up", { waiting: this.#heldUp > 0, progressed: true });
      bound.done();
      deadline.done();
    }
  }

  async #waitForEnd(id: LeaseId, { signal }: LeaderBound): Promise<void> {
    let wake = (): void => undefined;
    const ended = new Promise<void>((resolve) => {
      wake = resolve;
    });
    this.#endWaiters.set(id, [...(this.#endWaiters.get(id) ?? []), wake]);
    try {
      await unlessAborted(ended, signal);
    } finally {
      const waiters = this.#endWaiters.get(id)?.filter((one) => one !== wake) ?? [];
      if (waiters.length === 0) this.#endWaiters.delete(id);
      else this.#endWaiters.set(id, waiters);
    }
  }

  #followFence(): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#options.isFenced?.() === true) this.#fencedSinceMs ??= nowMs;
    else if (this.#fencedSinceMs !== undefined) {
      // Clients need the grace period to reconnect.
      this.#options.lessor().stalled(nowMs - this.#fencedSinceMs);
      this.#fencedSinceMs = undefined;
      this.#deadlines.catchUp();
    }
  }

  #onStalled(ms: number, cause: StallCause): void {
    const lessor = this.#options.lessor();
    if (!lessor.primary || lessor.size === 0) return;
    lessor.stalled(ms);
    this.#options.onPaused?.(ms);
    this.#pause = { ms: (this.#pause?.ms ?? 0) + ms, cause, continues: true };
  }

  /** One line for each pause that is long enough to matter, when it is over. */
  #logPause(): void {
    const pause = this.#pause;
    if (pause === undefined) return;
    if (pause.continues) {
      pause.continues = false;
      return;
    }
    this.#pause = undefined;
    if (pause.ms < this.#options.electionMs) return;
    this.#options.logger.warn(
      { paused: `${Math.round(pause.ms)}ms`, cause: pause.cause },
      "leases get a grace period because this member was stalled",
    );
  }

  #scanAfter(ms: number): void {
    this.#timer?.cancel();
    if (!this.#stopped) this.#timer = this.#options.clock.timer(ms, () => this.#scan());
  }

  #scan(): void {
    if (this.#stopped) return;
    this.#scanAfter(SCAN_MS);
    const options = this.#options;
    const lessor = options.lessor();
    if (!lessor.primary || !options.isLeader()) return;
    if (this.#fencedSinceMs !== undefined) return;
    const now = this.nowMs();
    const expired = lessor.expired(now, EXPIRED_PER_STEP, options.requestTimeoutMs);
    this.#due.add(expired);
    if (expired.length < EXPIRED_PER_STEP) this.#due.endBatch();
    else this.#scanAfter(0);
    this.#isFailing = false;
    this.#revokeDue();
    void this.#checkpoints?.proposeDue((limit) => this.#checkpointsDue(now, limit));
  }

  #revokeDue(): void {
    while (this.#revoking.size < REVOKES_IN_FLIGHT && !this.#isFailing && !this.#stopped) {
      const id = this.#due.take();
      if (id === undefined) return;
      void this.#startRevoking(id);
    }
  }

  #startRevoking(id: LeaseId): Promise<void> {
    const revoking =
      this.#revoking.get(id) ??
      this.#revoke(id).then(
        () => {
          this.#revoking.delete(id);
          this.#revokeDue();
        },
        (error: unknown) => {
          this.#revoking.delete(id);
          // The lessor offers it again after the request timeout.
          if (!this.#isFailing) this.#options.logger.warn({ lease: id.toString(16), error: String(error) }, "failed to revoke lease");
          this.#isFailing = true;
        },
      );
    this.#revoking.set(id, revoking);
    return revoking;
  }

  /**
   * Needs no confirmation by a quorum: the request takes effect only in this leader's term, so it
   * is applied before any later leader starts to count, or never
   * (test/failure-catalogue.md: BL1).
   */
  async #revoke(id: LeaseId): Promise<void> {
    const options = this.#options;
    const term = options.term();
    // The id may belong to a new lease by now, also in entries that only followers have applied.
    const index = this.#unapplied.lastChange(id);
    if (index > options.appliedIndex()) await options.waitApplied(index, options.tenure());
    const remaining = options.lessor().remainingMs(id, this.nowMs());
    if (remaining === undefined || remaining > 0) return;
    try {
      const request = raftRequest("lease-revoke", api.LeaseRevokeRequest.create({ id }), { leaderTerm: term });
      await options.proposals.submit(Object.assign(request, options.revoker()), {}, "urgent");
      options.onExpired?.(1);
    } catch (error) {
      if (EtcdError.is(error) && error.reason === "lease-not-found") return;
      throw error;
    }
  }

  #checkpointsDue(now: number, limit: number): LeaseCheckpointItem[] {
    const policy = this.#options.checkpointPolicy();
    const due = policy === undefined ? [] : this.#options.lessor().checkpointsDue(now, policy, limit);
    // As in `#revoke`, the id may belong to a new lease.
    return due.filter(({ id }) => this.#unapplied.lastChange(id) <= this.#options.appliedIndex());
  }
}
