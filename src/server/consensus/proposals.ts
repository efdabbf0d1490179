/**
 * Requests on their way through the log: each has an id, a waiter and one deadline for all (5 s + 2 x election timeout, as in etcd).
 * An answer of "timed out" means unknown: the entry may still be applied later, at most once.
 */

import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { lowWord, splitBigint } from "../../api/wire/int64.ts";
import { addAbortListener, type Ending, endingOf, removeAbortListener } from "../../base/abort-listeners.ts";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { RequestId, Term } from "../../base/ids.ts";
import type { ProposeConfChangeOutcome, ProposeOutcome } from "../../raft/index.ts";
import type { CallContext } from "../services/services.contract.ts";
import { encodeRaftRequest, type RaftRequest } from "./raft-request.ts";
import type { RequestIdGenerator } from "./request-id.ts";

/** A request, decoded, with the waiter of the member that proposed it. Travels beside the entry in memory (`Entry.context`). */
export class Proposal {
  readonly id: RequestId;
  /** Undefined for configuration changes, which are proposed by `proposeOther`. */
  readonly request: RaftRequest | undefined;
  data: Uint8Array;
  readonly proposeOther: (() => ProposeConfChangeOutcome) | undefined;
  readonly startedMs: number;
  /** Settled by the two functions below. */
  readonly answer: Promise<unknown>;
  resolve: (result: unknown) => void = nothing;
  reject: (error: unknown) => void = nothing;
  /** In which raft took it: it gets into the log in that term or never. 0 while it waits to be taken. */
  term: Term = 0;
  /** There was a leader to whom it went, or could not be sent. */
  tried = false;
  /** It may be part of a state that this member received, which does not tell what has become of it. */
  unclear = false;
  detach: (() => void) | undefined = undefined;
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
    this.answer = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  }
}

function nothing(): void {
  // Replaced before anybody can call it.
}

/** At first, and at most; in between there are as many buckets as proposals. */
const BUCKETS_MIN = 64;
const BUCKETS_MAX = 1 << 14;

/**
 * Proposals by id, and in the order of their starts, which is that of their deadlines: all have the same timeout.
 *
 * Not a Map: one that many entries pass through gets a new table every few hundred of them, and each table holds on to the next. As soon as one of them is old
 * for the garbage collector, all that pass after it survive until the next full collection, which cost a fifth of the time of a put.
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
    // What is gone must hold on to nothing, for the reason above.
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
  /** Requests that may wait for an answer at once; more are refused with "too many requests". */
  readonly pendingMax: number;
  /** "unreachable": there is a leader, but no connection to it. */
  propose(data: Uint8Array, proposal: Proposal): ProposeOutcome | "unreachable";
  /** In which raft took what it has just accepted. */
  term(): Term;
  /** This member leads, in the term of {@link term}. */
  isLeader(): boolean;
  /** What is proposed now has to be applied as etcd does: its members may get it, too. */
  byEtcdRules(): boolean;
  /** Commit index minus applied index. */
  applyLag(): number;
  /** This member was taken out of the cluster. False for one that has just joined and has not applied that yet. */
  isRemoved(): boolean;
  /** The error for a request that was proposed and not answered in time. */
  timeoutError(startedMs: number): EtcdError;
  /** For metrics: raft did not take one, or its caller heard of no outcome. Not called when the member stops. */
  onFailed?(): void;
}

/** How often proposals that raft did not take are offered again. */
const RETRY_MS = 100;
/** Entries committed but not applied beyond which new requests are refused; etcd's bound. */
const APPLY_LAG_MAX = 5000;
/** The same for the end of leases: they must not wait for as long as clients write more than can be applied (docs/internals/failure-catalogue.md: BL8). */
const URGENT_APPLY_LAG_MAX = 10_000;

export class Proposals {
  readonly #options: ProposalsOptions;
  readonly #pending = new Pending();
  /** Not yet accepted by raft: no leader known, a transfer under way, or not a member yet. In order; a subset of `#pending`. */
  #waiting: Proposal[] = [];
  /** Of the first deadline, or of the next try. */
  #sweeper: Timer | undefined;
  #retrying = false;
  #stopped: EtcdError | undefined;

  constructor(options: ProposalsOptions) {
    this.#options = options;
  }

  get pending(): number {
    return this.#pending.size;
  }

  /**
   * Replicates a request and resolves with what applying it gave. Rejects with the error of applying it, `request-too-large`, `too-many-requests`, the
   * caller's cancellation, or a timeout. "urgent" is for what this member itself must do, and is taken when clients are refused already.
   */
  submit<Result>(request: RaftRequest, context: CallContext, urgency: "usual" | "urgent" = "usual"): Promise<Result> {
    const options = this.#options;
    if (this.#stopped !== undefined) return Promise.reject(this.#stopped);
    const urgent = urgency === "urgent";
    // Whoever submits urgent requests bounds their number.
    if (options.applyLag() > (urgent ? URGENT_APPLY_LAG_MAX : APPLY_LAG_MAX) || (!urgent && this.#pending.size >= options.pendingMax))
      return Promise.reject(rpcError("too-many-requests"));
    const id = options.ids.next();
    request.id = id;
    request.etcdRules = options.byEtcdRules();
    const data = encodeRaftRequest(request);
    if (data.length > options.requestBytesMax) return Promise.reject(rpcError("request-too-large"));
    return this.#track<Result>(id, request, data, undefined, context);
  }

  /**
   * The same for what is not a plain request: `make` gets the request id and says how large the entry is and how to propose it.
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
    const signal = endingOf(context);
    if (signal?.aborted === true) return Promise.reject(abortError(signal));
    const proposal = new Proposal(id, request, data, proposeOther, this.#options.clock.monotonicMs());
    this.#pending.add(proposal);
    // In a function of its own: its closures would cost every call their context.
    if (signal !== undefined) this.#endWith(signal, proposal);
    this.#propose(proposal);
    if (this.#sweeper === undefined || (this.#waiting.length > 0 && !this.#retrying)) this.#arm();
    return proposal.answer as Promise<Result>;
  }

  #endWith(signal: Ending, proposal: Proposal): void {
    const onAbort = (): void => this.#finish(proposal, abortError(signal));
    addAbortListener(signal, onAbort);
    proposal.detach = () => removeAbortListener(signal, onAbort);
  }

  /** Whether somebody waits for that request. */
  has(id: bigint): boolean {
    return this.#pending.get(id) !== undefined;
  }

  /** The waiter of an applied entry, removed from the book; undefined when it is another member's or nobody waits any more. */
  take(id: bigint): Proposal | undefined {
    const proposal = this.#pending.get(id);
    if (proposal === undefined) return undefined;
    this.#pending.delete(proposal);
    proposal.detach?.();
    return proposal;
  }

  /** A leader is known (again): what waited goes out, in order. */
  retryWaiting(): void {
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const proposal of waiting) {
      if (this.#pending.get(proposal.id) === proposal) this.#propose(proposal);
    }
  }

  /**
   * The first entry of `term` has been applied, and with it everything that outlived the leaders before. What was proposed in an earlier term and is not answered
   * is not in the log, and will never be: it is proposed again, within the deadline that it has. With `mayComeLate` another member may still bring it there, so
   * that its caller hears that the outcome is unknown. A change of members was judged by how the cluster stood then: whoever wants it asks again.
   */
  proposeLostAgain(term: Term, mayComeLate = false): void {
    let proposal = this.#pending.first;
    while (proposal !== undefined) {
      const { later } = proposal;
      if (proposal.term > 0 && proposal.term < term) {
        proposal.term = 0;
        if (proposal.unclear || mayComeLate || proposal.proposeOther !== undefined)
          this.#finish(proposal, rpcError("timeout-leader-failure"));
        else this.#propose(proposal);
      }
      proposal = later;
    }
    if (this.#waiting.length > 0 && !this.#retrying) this.#arm();
  }

  /**
   * A state of another member has taken the place of entries up to one of `term`. Whether a proposal of an earlier term was among them nobody can tell any more:
   * its caller hears at once that the outcome is unknown. One of the same term may still come.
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

  /** Every waiter is told; later submissions fail at once. */
  stop(error: EtcdError): void {
    if (this.#stopped !== undefined) return;
    this.#stopped = error;
    this.#sweeper?.cancel();
    this.#sweeper = undefined;
    while (this.#pending.first !== undefined) this.#finish(this.#pending.first, error);
    this.#waiting = [];
  }

  #propose(proposal: Proposal): void {
    const options = this.#options;
    const { request } = proposal;
    if (request !== undefined && !request.etcdRules && options.byEtcdRules()) {
      // They came while it waited.
      request.etcdRules = true;
      proposal.data = encodeRaftRequest(request);
    }
    // Etcd members would apply it whatever its term.
    if (request?.etcdRules && request.leaderTerm !== 0 && (!options.isLeader() || options.term() !== request.leaderTerm)) {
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
        // It is still reading the log of the time before it joined, and will come to know itself.
        else this.#waiting.push(proposal);
        return;
      default:
        outcome satisfies never;
    }
  }

  #finish(proposal: Proposal, error: EtcdError): void {
    if (!this.#pending.delete(proposal)) return;
    proposal.detach?.();
    if (this.#stopped === undefined) this.#options.onFailed?.();
    proposal.reject(error);
  }

  #sweep(): void {
    const before = this.#options.clock.monotonicMs() - this.#options.requestTimeoutMs;
    for (;;) {
      const proposal = this.#pending.first;
      if (proposal === undefined || proposal.startedMs > before) break;
      // Without a leader nothing was tried, and etcd's answer is the expired context itself.
      this.#finish(proposal, proposal.tried ? this.#options.timeoutError(proposal.startedMs) : rpcError("deadline-exceeded"));
    }
    // A change that came while another was pending is tried again; others wait for a leader.
    this.retryWaiting();
    this.#arm();
  }

  /** Nearly all are answered long before their deadline, so the timer is left alone when they are: it finds the next one then. */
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
