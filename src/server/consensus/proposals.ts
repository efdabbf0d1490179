/**
 * Tracks proposals until they are applied. Each has a request ID, a waiter and the same timeout (5
 * s + 2 x election timeout, as in etcd). A timeout means that the outcome is unknown: the entry may
 * still be applied later, at most once.
 */

import { AlarmAction, AlarmRequest } from "../../api/index.ts";
import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { lowWord, splitBigint } from "../../api/wire/int64.ts";
import { type AnySignal, addAbortListener, removeAbortListener, signalOf } from "../../base/async/abort-listeners.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { LogIndex, RequestId, Term } from "../../base/ids.ts";
import type { Flow } from "../../base/scheduler/flow.ts";
import type { ProposeConfChangeOutcome, ProposeOutcome } from "../../raft/index.ts";
import type { CallContext } from "../calls/services.contract.ts";
import { AbandonedProposals } from "./abandoned-proposals.ts";
import { encodeRaftRequest, type RaftRequest, raftRequest } from "./raft-request.ts";
import type { RequestIdGenerator } from "./request-id.ts";
import type { WindowPlace, WriteWindow } from "./write-window.ts";

/**
 * A request, decoded, with the waiter of the member that proposed it. Travels beside the entry in
 * memory (`Entry.context`).
 */
export class Proposal {
  readonly id: RequestId;
  /** Undefined for configuration changes, which are proposed by `proposeOther`. */
  readonly request: RaftRequest | undefined;
  data: Uint8Array;
  readonly proposeOther: (() => ProposeConfChangeOutcome) | undefined;
  readonly startedMs: number;
  /** Settled by the two functions below. */
  readonly outcome: Promise<unknown>;
  resolve: (result: unknown) => void = nothing;
  reject: (error: unknown) => void = nothing;
  /** The term in which Raft accepted it, or 0 until then. It is appended in that term or never. */
  term: Term = 0;
  /** True once a leader was known, whether or not the proposal could be sent to it. */
  tried = false;
  /** True if an installed snapshot may include it, which makes its outcome unknown. */
  unclear = false;
  detach: (() => void) | undefined = undefined;
  place: WindowPlace | undefined = undefined;
  /** Its neighbours in {@link Pending}. */
  inBucket: Proposal | undefined = undefined;
  earlier: Proposal | undefined = undefined;
  later: Proposal | undefined = undefined;

  constructor(
    id: RequestId,
    request: RaftRequest | undefined,
    data: Uint8Array,
    proposeOther: (() => ProposeConfChangeOutcome) | undefined,
    startedMs: number,
  ) {
    this.id = id;
    this.request = request;
    this.data = data;
    this.proposeOther = proposeOther;
    this.startedMs = startedMs;
    this.outcome = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  }
}

function nothing(): void {
  // A placeholder that the constructor replaces.
}

/** Between these bounds, the number of hash buckets grows with the number of proposals. */
const BUCKETS_MIN = 64;
const BUCKETS_MAX = 1 << 14;

/**
 * Proposals by ID and in start order, which is also deadline order.
 *
 * This is not a Map. A Map with high churn allocates a new table every few hundred entries, and
 * each table references the next. Once one table reaches V8's old generation, all later entries
 * survive until the next full GC. That cost a fifth of the time of a put.
 */
class Pending {
  #buckets = buckets(BUCKETS_MIN);
  first: Proposal | undefined;
  #last: Proposal | undefined;
  size = 0;

  add(proposal: Proposal): void {
    if (this.size >= this.#buckets.length && this.size < BUCKETS_MAX) this.#widen();
    this.#place(proposal);
    proposal.earlier = this.#last;
    if (this.#last === undefined) this.first = proposal;
    else this.#last.later = proposal;
    this.#last = proposal;
    this.size += 1;
  }

  get(id: bigint): Proposal | undefined {
    let at = this.#buckets[this.#bucketOf(id)];
    while (at !== undefined && at.id !== id) at = at.inBucket;
    return at;
  }

  /** False when it is not there any more. */
  delete(proposal: Proposal): boolean {
    const bucket = this.#bucketOf(proposal.id);
    let before: Proposal | undefined;
    let at = this.#buckets[bucket];
    while (at !== undefined && at !== proposal) {
      before = at;
      at = at.inBucket;
    }
    if (at === undefined) return false;
    if (before === undefined) this.#buckets[bucket] = proposal.inBucket;
    else before.inBucket = proposal.inBucket;
    const { earlier, later } = proposal;
    if (earlier === undefined) this.first = later;
    else earlier.later = later;
    if (later === undefined) this.#last = earlier;
    else later.earlier = earlier;
    // Clear the links so that a removed proposal retains no others (see the class comment).
    proposal.inBucket = undefined;
    proposal.earlier = undefined;
    proposal.later = undefined;
    this.size -= 1;
    return true;
  }

  /** The lowest bits of an id are those of a counter. */
  #bucketOf(id: bigint): number {
    splitBigint(id);
    return lowWord() & (this.#buckets.length - 1);
  }

  #place(proposal: Proposal): void {
    const bucket = this.#bucketOf(proposal.id);
    proposal.inBucket = this.#buckets[bucket];
    this.#buckets[bucket] = proposal;
  }

  #widen(): void {
    this.#buckets = buckets(2 * this.#buckets.length);
    for (let at = this.first; at !== undefined; at = at.later) this.#place(at);
  }
}

function buckets(count: number): (Proposal | undefined)[] {
  return new Array<Proposal | undefined>(count).fill(undefined);
}

export interface ProposalsOptions {
  readonly clock: Clock;
  readonly ids: RequestIdGenerator;
  readonly requestTimeoutMs: number;
  readonly requestBytesMax: number;
  /** Maximum number of pending requests. More are rejected with "too many requests". */
  readonly pendingMax: number;
  /** For requests from connections. Default: they are proposed immediately. */
  readonly window?: WriteWindow | undefined;
  /** "unreachable": there is a leader, but no connection to it. */
  propose(data: Uint8Array, proposal: Proposal): ProposeOutcome | "unreachable";
  /** The term in which Raft accepted the last proposal. */
  term(): Term;
  /** This member leads, in the term of {@link term}. */
  isLeader(): boolean;
  /** The mark for new proposals, or 0 if they cannot reach etcd members. */
  etcdMark(): LogIndex;
  /** Commit index minus applied index. */
  applyLag(): number;
  /**
   * This member was taken out of the cluster. False for one that has just joined and has not
   * applied that yet.
   */
  isRemoved(): boolean;
  /** The error for a request that was proposed and got no response in time. */
  timeoutError(startedMs: number): EtcdError;
  /**
   * For metrics: Raft rejected a proposal, or its outcome is unknown. Not called when the member
   * stops.
   */
  onFailed?(): void;
}

/** Retry interval for proposals that Raft has not accepted. */
const RETRY_MS = 100;
/** New requests are rejected above this many committed but unapplied entries, as in etcd. */
const APPLY_LAG_MAX = 5000;
/**
 * The same for the end of leases: they must not wait for as long as clients write more than can be
 * applied (test/failure-catalogue.md: BL8).
 */
const URGENT_APPLY_LAG_MAX = 10_000;

export class Proposals {
  readonly #options: ProposalsOptions;
  readonly #pending = new Pending();
  readonly #abandoned: AbandonedProposals;
  /**
   * Not yet accepted by raft: no leader known, a transfer under way, or not a member yet. In order;
   * a subset of `#pending`.
   */
  #waiting: Proposal[] = [];
  /** Fires at the earliest deadline or the next retry. */
  #sweeper: Timer | undefined;
  #retrying = false;
  #stopped: EtcdError | undefined;

  constructor(options: ProposalsOptions) {
    this.#options = options;
    // Listing the alarms passes through the log of every release and of etcd, and changes nothing.
    const proposeMarker = (): Promise<unknown> => this.submit(raftRequest("alarm", AlarmRequest.create({ action: AlarmAction.GET })), {});
    this.#abandoned = new AbandonedProposals(options.clock, options.requestTimeoutMs, proposeMarker);
  }

  get pending(): number {
    return this.#pending.size;
  }

  /**
   * Replicates a request and resolves with the result of applying it. Rejects with the apply error,
   * `request-too-large`, `too-many-requests`, the caller's cancellation, or a timeout. "urgent"
   * requests are accepted even while ordinary client requests are rejected for overload.
   */
  submit<Result>(request: RaftRequest, context: CallContext, urgency: "usual" | "urgent" = "usual"): Promise<Result> {
    const options = this.#options;
    if (this.#stopped !== undefined) return Promise.reject(this.#stopped);
    const urgent = urgency === "urgent";
    // Callers that submit urgent requests limit their number themselves.
    if (options.applyLag() > (urgent ? URGENT_APPLY_LAG_MAX : APPLY_LAG_MAX) || (!urgent && this.#pending.size >= options.pendingMax))
      return Promise.reject(rpcError("too-many-requests"));
    const id = options.ids.next();
    request.id = id;
    request.etcdMark = options.etcdMark();
    const data = encodeRaftRequest(request);
    if (data.length > options.requestBytesMax) return Promise.reject(rpcError("request-too-large"));
    return this.#track<Result>(id, request, data, undefined, context);
  }

  /**
   * Like `submit`, for configuration changes. `make` receives the request ID and returns the
   * entry's size and a function that proposes it.
   */
  submitWith<Result>(
    context: CallContext,
    make: (id: RequestId) => { bytes: number; propose: () => ProposeConfChangeOutcome },
  ): Promise<Result> {
    const options = this.#options;
    if (this.#stopped !== undefined) return Promise.reject(this.#stopped);
    if (this.#pending.size >= options.pendingMax) return Promise.reject(rpcError("too-many-requests"));
    const id = options.ids.next();
    const { bytes, propose } = make(id);
    if (bytes > options.requestBytesMax) return Promise.reject(rpcError("request-too-large"));
    return this.#track<Result>(id, undefined, EMPTY_BYTES, propose, context);
  }

  #track<Result>(
    id: RequestId,
    request: RaftRequest | undefined,
    data: Uint8Array,
    proposeOther: (() => ProposeConfChangeOutcome) | undefined,
    context: CallContext,
  ): Promise<Result> {
    const signal = signalOf(context);
    if (signal?.aborted === true) return Promise.reject(abortError(signal));
    const proposal = new Proposal(id, request, data, proposeOther, this.#options.clock.monotonicMs());
    this.#pending.add(proposal);
    // A separate method, because its closures would make V8 allocate a context for every call.
    if (signal !== undefined) this.#endWith(signal, proposal);
    const { window } = this.#options;
    const { flow } = context;
    if (window !== undefined && flow !== undefined && request !== undefined) {
      const weight = window.weightOf(request, data.length);
      proposal.place = window.tryEnter(flow, weight, proposal.startedMs) ?? this.#waitFor(window, flow, weight, proposal, context);
    }
    if (proposal.place?.ticket === undefined) this.#propose(proposal);
    if (this.#sweeper === undefined || (this.#waiting.length > 0 && !this.#retrying)) this.#arm();
    return proposal.outcome as Promise<Result>;
  }

  #waitFor(window: WriteWindow, flow: Flow, weight: number, proposal: Proposal, context: CallContext): WindowPlace {
    const deadlineMs = Math.min(context.deadlineMs || Number.POSITIVE_INFINITY, proposal.startedMs + this.#options.requestTimeoutMs);
    return window.wait(flow, weight, deadlineMs, (waitedMs, isTooLate) => {
      // Logging every queued write as slow would halve the rate of an overloaded member.
      context.onWaited?.(waitedMs);
      if (isTooLate) this.#finish(proposal, rpcError("deadline-exceeded"));
      else this.#propose(proposal);
      if (this.#waiting.length > 0 && !this.#retrying) this.#arm();
    });
  }

  #endWith(signal: AnySignal, proposal: Proposal): void {
    const onAbort = (): void => this.#finish(proposal, abortError(signal));
    addAbortListener(signal, onAbort);
    proposal.detach = () => removeAbortListener(signal, onAbort);
  }

  /** Whether a caller on this member waits for that request. */
  has(id: bigint): boolean {
    return this.#pending.get(id) !== undefined;
  }

  /**
   * Removes and returns the waiter of an applied entry. Undefined if another member proposed it or
   * the caller is gone.
   */
  take(id: bigint): Proposal | undefined {
    this.#abandoned.release(id);
    const proposal = this.#pending.get(id);
    if (proposal === undefined) return undefined;
    this.#pending.delete(proposal);
    this.#release(proposal, true);
    return proposal;
  }

  /** For an applied request that `take` did not find. */
  onUnawaited(request: RaftRequest, bytes: number): void {
    this.#options.window?.onOtherRequest(request, bytes);
  }

  /** Proposes the queued requests in order. Called when a leader becomes known. */
  retryWaiting(): void {
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const proposal of waiting) {
      if (this.#pending.get(proposal.id) === proposal) this.#propose(proposal);
    }
  }

  /**
   * Retries proposals that were lost in a leader change. Called when the first entry of `term` has
   * been applied, and with it every surviving entry of earlier terms. A proposal from an earlier
   * term that is still pending is not in the log and never will be, so it is proposed again within
   * its original deadline.
   *
   * With `mayComeLate`, another member may still append it, so the caller gets an unknown outcome
   * instead. Membership changes are never retried, because they were validated against the earlier
   * state of the cluster.
   */
  proposeLostAgain(term: Term, mayComeLate = false): void {
    let proposal = this.#pending.first;
    while (proposal !== undefined) {
      const { later } = proposal;
      if (proposal.term > 0 && proposal.term < term) {
        if (!mayComeLate) proposal.term = 0;
        if (proposal.unclear || mayComeLate || proposal.proposeOther !== undefined)
          this.#finish(proposal, rpcError("timeout-leader-failure"));
        else this.#propose(proposal);
      }
      proposal = later;
    }
    if (!mayComeLate) this.#abandoned.releaseBefore(term);
    if (this.#waiting.length > 0 && !this.#retrying) this.#arm();
  }

  /**
   * Called when a snapshot has replaced the entries up to one of `term`. A proposal from an earlier
   * term may or may not be among them, so it fails immediately with an unknown outcome. A proposal
   * from the same term may still be applied.
   */
  skippedTo(term: Term): void {
    let proposal = this.#pending.first;
    while (proposal !== undefined) {
      const { later } = proposal;
      if (proposal.term > 0 && proposal.term < term) this.#finish(proposal, rpcError("timeout-leader-failure"));
      else if (proposal.term === term) proposal.unclear = true;
      proposal = later;
    }
  }

  /** Rejects all waiters and all later submissions. */
  stop(error: EtcdError): void {
    if (this.#stopped !== undefined) return;
    this.#stopped = error;
    this.#options.window?.stop();
    this.#sweeper?.cancel();
    this.#sweeper = undefined;
    while (this.#pending.first !== undefined) this.#finish(this.#pending.first, error);
    this.#abandoned.stop();
    this.#waiting = [];
  }

  #propose(proposal: Proposal): void {
    const options = this.#options;
    const { request } = proposal;
    if (request?.etcdMark === 0 && options.etcdMark() !== 0) {
      // etcd members joined while the proposal was queued.
      request.etcdMark = options.etcdMark();
      proposal.data = encodeRaftRequest(request);
    }
    // Etcd members would apply it whatever its term.
    if (request?.etcdMark && request.leaderTerm !== 0 && (!options.isLeader() || options.term() !== request.leaderTerm)) {
      this.#finish(proposal, rpcError("not-leader"));
      return;
    }
    const outcome = proposal.proposeOther === undefined ? options.propose(proposal.data, proposal) : proposal.proposeOther();
    switch (outcome) {
      case "accepted":
        proposal.term = this.#options.term();
        proposal.tried = true;
        return;
      case "unreachable":
        proposal.tried = true;
        this.#waiting.push(proposal);
        return;
      case "no-leader":
      case "transferring":
      case "pending":
        // Nothing was sent, so waiting and trying again is safe.
        this.#waiting.push(proposal);
        return;
      case "over-limit":
        this.#finish(proposal, rpcError("too-many-requests"));
        return;
      case "not-member":
        if (this.#options.isRemoved()) this.#finish(proposal, rpcError("server-stopped"));
        // The member is still replaying entries from before it joined.
        else this.#waiting.push(proposal);
        return;
      default:
        outcome satisfies never;
    }
  }

  #finish(proposal: Proposal, error: EtcdError): void {
    if (!this.#pending.delete(proposal)) return;
    this.#release(proposal, false);
    const reservation = proposal.request?.reservation;
    if (reservation !== undefined && proposal.term > 0) this.#abandoned.add(proposal.id, proposal.term, reservation);
    if (this.#stopped === undefined) this.#options.onFailed?.();
    proposal.reject(error);
  }

  #release(proposal: Proposal, isApplied: boolean): void {
    proposal.detach?.();
    if (proposal.place !== undefined) this.#options.window?.leave(proposal.place, isApplied);
  }

  #sweep(): void {
    const before = this.#options.clock.monotonicMs() - this.#options.requestTimeoutMs;
    for (;;) {
      const proposal = this.#pending.first;
      if (proposal === undefined || proposal.startedMs > before) break;
      // Without a leader nothing was tried, and etcd returns the expired context itself.
      this.#finish(proposal, proposal.tried ? this.#options.timeoutError(proposal.startedMs) : rpcError("deadline-exceeded"));
    }
    // A change that came while another was pending is tried again; others wait for a leader.
    this.retryWaiting();
    this.#arm();
  }

  /**
   * Most proposals finish long before their deadline and do not reset the timer. When it fires, it
   * is armed for the next deadline.
   */
  #arm(): void {
    this.#sweeper?.cancel();
    this.#sweeper = undefined;
    this.#retrying = this.#waiting.length > 0;
    const { first } = this.#pending;
    if (first === undefined) return;
    const { clock, requestTimeoutMs } = this.#options;
    const leftMs = Math.max(1, first.startedMs + requestTimeoutMs - clock.monotonicMs());
    this.#sweeper = clock.timer(this.#retrying ? Math.min(RETRY_MS, leftMs) : leftMs, () => this.#sweep());
  }
}
