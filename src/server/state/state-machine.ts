/**
 * Applies committed entries in one synchronous pass, so a half-applied entry is never visible.
 * Effects go to the open batch, events to the watch hub, and results to the waiters. The outcome is
 * deterministic on every member.
 */

import * as api from "../../api/index.ts";
import { decodeMemberChange, type MemberChange, type MemberRecord } from "../../api/member-change.ts";
import { RpcError, rpcError } from "../../api/rpc-errors.ts";
import { checkLeaseWrite, checkPut, checkTxn, requireDeleteRange } from "../../auth/index.ts";
import { assert, InvariantError } from "../../base/assert.ts";
import { atOnce, inSlices, type Steps } from "../../base/async/steps.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { type LeaseId, type LogIndex, type MemberId, NO_LEASE, type Revision, type Term } from "../../base/ids.ts";
import { encodeLeaseRow, leaseRowKey } from "../../lease/index.ts";
import {
  BYTES_PER_KEY,
  type ExecutedEvent,
  type ManyEvents,
  type MvccEvent,
  type Prepared,
  type WriteRequest,
  weightOfKeys,
} from "../../mvcc/index.ts";
import {
  type ConfChange,
  ConfChangeDecodeError,
  type ConfState,
  confChangeProblem,
  decodeConfChange,
  type Entry,
} from "../../raft/index.ts";
import type { BackendBatch } from "../../storage/backend/index.ts";
import { Proposal } from "../consensus/proposals.ts";
import { decodeRaftRequest, type RaftRequest } from "../consensus/raft-request.ts";
import type { ActiveAlarm } from "./alarms.ts";
import { type AuthSinks, applyAuth } from "./apply-auth.ts";
import type { State } from "./state.ts";

/** A caller on this member that waits for a request. */
export interface Waiter {
  /** Monotonic ms. */
  readonly startedMs: number;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/** Operations inside an applied request, nested ones included. */
export interface OperationCounts {
  ranges: number;
  puts: number;
  deletes: number;
  /** Transactions of more than one operation. */
  txns: number;
  /** Total size of the keys and values that were put. */
  putBytes: number;
}

/** Callbacks from the state machine to the rest of the member. */
export interface ApplySinks extends AuthSinks {
  /** Removes and returns the request's waiter on this member. */
  takeWaiter(requestId: bigint): Waiter | undefined;
  /** A request is applied for which no caller on this member waits. */
  onUnawaited?(request: RaftRequest, bytes: number): void;
  /** Whether a caller on this member waits for that request. */
  isAwaited(requestId: bigint): boolean;
  /** All events of one revision. */
  onEvents(revision: Revision, events: readonly MvccEvent[]): void;
  /** The same for many. Nothing else is applied before the promise has resolved. */
  onManyEvents(revision: Revision, events: ManyEvents): Promise<void>;
  /**
   * Hands a committed configuration change to raft; undefined when the state machine rejected it.
   */
  onConfChange(change: ConfChange | undefined): ConfState;
  onMembersChanged(change: MemberChange): void;
  /** The empty entry at the start of a term was applied. */
  onTermStart(term: Term): void;
  onCompacted(): void;
  onLeaseRevoked(id: LeaseId): void;
  onAlarmsChanged(change: { action: "activated" | "deactivated"; alarms: readonly ActiveAlarm[] }): void;
  onClusterVersion(version: string): void;
  /** A write was applied although the space quota is used up. */
  onQuotaExceeded(): void;
  onMemberAttributes(id: MemberId, request: bigint): void;
}

/** Result of a member change: all members after it. */
export interface MembersResult {
  readonly members: readonly MemberRecord[];
}

/** A response together with the revision for its header. */
export interface Applied<Response> {
  readonly response: Response;
  readonly revision: Revision;
}

export interface StateMachineOptions {
  readonly sinks: ApplySinks;
  readonly nowMs: () => number;
  /** The time that leases count down by. Default: `nowMs`. */
  readonly leaseNowMs?: () => number;
  /** Infinity for none. */
  readonly quotaBytes: number;
  /**
   * The minimum TTL of leases granted by etcd's rules. Other requests already carry their final
   * TTL. Default: 1 s.
   */
  readonly leaseTtlMin?: number | undefined;
  /**
   * For metrics: how long applying took, and, if it was proposed here, the whole request.
   * Milliseconds.
   */
  readonly onApplied?: (kind: RaftRequest["kind"], ok: boolean, applyMs: number, requestMs: number | undefined) => void;
  readonly onOperations?: (counts: OperationCounts) => void;
  readonly onLeaseGranted?: (ttlSeconds: number) => void;
  readonly onEntry?: (entry: Entry, state: State) => void;
  /** Called after each entry. The entry's rows are the newest ones in `batch`. */
  readonly onRows?: ((batch: BackendBatch) => void) | undefined;
}

export class StateMachine {
  readonly #options: StateMachineOptions;

  constructor(options: StateMachineOptions) {
    this.#options = options;
  }

  /** Decodes what this member did not propose itself. */
  decode(entries: readonly Entry[]): (RaftRequest | undefined)[] {
    return entries.map((entry) => (entry.type === "normal" && entry.data.length > 0 ? requestOf(entry) : undefined));
  }

  /**
   * Loads the rows of the first request, and those that the others will probably read. The next
   * {@link execute} releases them. False if the first needs {@link executeLong}.
   */
  async prefetch(state: State, requests: readonly (RaftRequest | undefined)[], signal: AbortSignal): Promise<boolean> {
    const { prefetcher } = state.store;
    const writes = requests.flatMap((one) => {
      const request = one && readingBody(one);
      return one === undefined || request === undefined ? [] : [{ request, isAnswered: this.#options.sinks.isAwaited(one.id) }];
    });
    const isLoaded = await prefetcher.load(writes, state.slicer(signal));
    if (!isLoaded) prefetcher.release();
    return isLoaded;
  }

  /**
   * How many leading requests fit into one event-loop iteration. 0 means that the first needs
   * {@link executeLong}.
   */
  fitting(state: State, requests: readonly (RaftRequest | undefined)[]): number {
    let left = ITERATION_WEIGHT;
    for (let i = 0; i < requests.length; i++) {
      const request = requests[i];
      if (request === undefined) continue;
      left -= weightOf(state, request);
      // A large value cannot be cut: it is executed alone.
      if (left < 0) return i === 0 && request.kind === "put" && uncheckedKeys(state, request) <= ITERATION_WEIGHT ? 1 : i;
    }
    return requests.length;
  }

  /**
   * Applies consecutive entries, the first being `state.appliedIndex + 1`; `requests` is what
   * {@link decode} gave for them. Stops before one that has become long by what was applied before
   * it. After the first `prefetched` entries, it also stops before one whose rows are not in memory.
   * Returns how many were applied. Throws only when an invariant is broken: then the member stops.
   */
  execute(state: State, entries: readonly Entry[], requests: readonly (RaftRequest | undefined)[], prefetched = entries.length): number {
    let applied: number;
    state.writer.beginEntries();
    try {
      applied = this.#executeAll(state, entries, requests, prefetched);
    } catch (error) {
      state.writer.abandon(Error.isError(error) ? error : new Error(String(error)));
      throw error;
    } finally {
      state.store.prefetcher.release();
    }
    state.writer.advance(state.appliedIndex, state.appliedTerm);
    return applied;
  }

  /**
   * Applies one entry over several event-loop iterations. Readers see the previous state until the
   * change becomes visible atomically, and `onApplied` is called then. Resolves when leases and
   * watchers are updated and the next entry can be applied. Rejects like {@link execute}, or with
   * the signal's reason.
   */
  async executeLong(state: State, entry: Entry, request: RaftRequest, signal: AbortSignal, onApplied: () => void): Promise<void> {
    assert(entry.index === state.appliedIndex + 1, "the entry's index does not follow the applied index");
    const started = this.#options.nowMs();
    const isAnswered = this.#options.sinks.isAwaited(request.id);
    const applied = (batch: BackendBatch): Waiter | undefined => {
      state.appliedIndex = entry.index;
      state.appliedTerm = entry.term;
      entry.context = undefined;
      this.#options.onEntry?.(entry, state);
      this.#options.onRows?.(batch);
      return this.#options.sinks.takeWaiter(request.id);
    };
    let prepared: Prepared<unknown>;
    try {
      if (request.leaderTerm !== 0 && request.leaderTerm !== entry.term) throw rpcError("not-leader");
      if (state.alarms.any) this.#checkAlarms(state, request);
      if (state.auth.enabled) await inSlices(checkPermissions(state, request), state.slicer(signal));
      // Only the permission check of the lease's keys was long, and its result is cached.
      const isShort = request.kind === "put" || this.fitting(state, [request]) === 1;
      if (isShort && (await this.prefetch(state, [request], signal))) {
        this.execute(state, [entry], [request]);
        onApplied();
        return;
      }
      prepared = await prepare(state, request, { isAnswered, signal });
    } catch (error) {
      if (!(error instanceof RpcError) || signal.aborted) throw error;
      const waiter = applied(state.writer.batch);
      state.writer.advance(entry.index, entry.term);
      onApplied();
      this.#measure(request, false, started, waiter);
      waiter?.reject(error);
      return;
    }
    const { store, lessor, writer } = state;
    writer.seal();
    const { response, refusal, events, revision } = prepared.commit();
    if (request.kind === "lease-revoke") {
      state.deleteLeaseRows(request.body.id as LeaseId, prepared.batch);
      lessor.drop(request.body.id as LeaseId);
    }
    for (const event of events.single) lessor.attach(event.key, event.lease as LeaseId);
    const detached = lessor.detachGone(events.deletedKeys, (key) => !store.has(key), state.slicer(signal));
    const waiter = applied(prepared.batch);
    writer.append(prepared.batch, entry.index, entry.term);
    onApplied();
    await detached;
    if (events.length > 0) await this.#options.sinks.onManyEvents(revision, events);
    if (request.kind === "txn") {
      if (txnHasPut(request.body)) this.#checkQuota(state);
      this.#options.onOperations?.(countOperations(request.body, response as api.TxnResponse));
    } else if (request.kind === "lease-revoke") this.#options.sinks.onLeaseRevoked(request.body.id as LeaseId);
    this.#measure(request, true, started, waiter);
    if (refusal === undefined) waiter?.resolve({ response, revision } satisfies Applied<unknown>);
    else waiter?.reject(refusal);
  }

  #executeAll(state: State, entries: readonly Entry[], requests: readonly (RaftRequest | undefined)[], prefetched: number): number {
    for (let i = 0; i < entries.length; i++) {
      const entry = entries[i] as Entry;
      const request = requests[i];
      assert(entry.index === state.appliedIndex + 1, "the entry's index does not follow the applied index");
      if (i > 0 && request !== undefined && canGrow(request) && weightOf(state, request) > ITERATION_WEIGHT) return i;
      if (request !== undefined && !this.#holdRows(state, request) && i >= prefetched) return i;
      if (request !== undefined) this.#request(state, entry, request);
      else if (entry.type === "conf-change") this.#confChange(state, entry);
      else this.#options.sinks.onTermStart(entry.term);
      // The entry stays in the log for a while; what it carried need not.
      if (entry.context !== undefined) entry.context = undefined;
      state.appliedIndex = entry.index;
      state.appliedTerm = entry.term;
      this.#options.onEntry?.(entry, state);
      this.#options.onRows?.(state.writer.batch);
    }
    return entries.length;
  }

  #holdRows(state: State, request: RaftRequest): boolean {
    const body = readingBody(request);
    return body === undefined || state.store.prefetcher.holdNow(body, this.#options.sinks.isAwaited(request.id));
  }

  #request(state: State, entry: Entry, request: RaftRequest): void {
    const started = this.#options.onApplied === undefined ? 0 : this.#options.nowMs();
    if (request.etcdMark !== 0) state.onEtcdMark(request.etcdMark);
    const waiter = this.#options.sinks.takeWaiter(request.id);
    if (waiter === undefined) this.#options.sinks.onUnawaited?.(request, entry.data.length);
    let result: unknown;
    try {
      if (request.leaderTerm !== 0 && request.leaderTerm !== entry.term) throw rpcError("not-leader");
      result = this.#dispatch(state, request, entry.index, waiter !== undefined);
    } catch (error) {
      // An RpcError is a deterministic result on every member. Any other error, such as an
      // unreadable row, is local and may leave the state half changed, so the member stops.
      if (!(error instanceof RpcError)) throw error;
      this.#measure(request, false, started, waiter);
      waiter?.reject(error);
      return;
    }
    this.#measure(request, true, started, waiter);
    waiter?.resolve(result);
  }

  #measure(request: RaftRequest, ok: boolean, startedMs: number, waiter: Waiter | undefined): void {
    const { onApplied, onOperations, nowMs } = this.#options;
    if (onApplied === undefined) return;
    const now = nowMs();
    onApplied(request.kind, ok, now - startedMs, waiter === undefined ? undefined : now - waiter.startedMs);
    if (!ok || onOperations === undefined) return;
    const counts: OperationCounts = { ranges: 0, puts: 0, deletes: 0, txns: 0, putBytes: 0 };
    if (request.kind === "put") {
      counts.puts = 1;
      counts.putBytes = request.body.key.length + request.body.value.length;
    } else if (request.kind === "delete-range") counts.deletes = 1;
    else return;
    onOperations(counts);
  }

  #dispatch(state: State, request: RaftRequest, index: LogIndex, isAnswered: boolean): unknown {
    const { alarms, auth } = state;
    if (alarms.any) this.#checkAlarms(state, request);
    if (auth.enabled) atOnce(checkPermissions(state, request));
    const batch = state.writer.batch;
    switch (request.kind) {
      case "put": {
        const outcome = state.store.put(request.body, state.lessor, batch, isAnswered);
        this.#events(state, outcome.revision, outcome.events);
        this.#checkQuota(state);
        return { response: outcome.response, revision: outcome.revision } satisfies Applied<api.PutResponse>;
      }
      case "delete-range": {
        const outcome = state.store.deleteRange(request.body, batch, isAnswered);
        this.#events(state, outcome.revision, outcome.events);
        return { response: outcome.response, revision: outcome.revision } satisfies Applied<api.DeleteRangeResponse>;
      }
      case "txn": {
        const outcome = state.store.txn(request.body, state.lessor, batch, isAnswered);
        this.#events(state, outcome.revision, outcome.events);
        if (txnHasPut(request.body)) this.#checkQuota(state);
        this.#options.onOperations?.(countOperations(request.body, outcome.response));
        return { response: outcome.response, revision: outcome.revision } satisfies Applied<api.TxnResponse>;
      }
      case "compaction": {
        state.store.compact(request.body, batch);
        this.#options.sinks.onCompacted();
        return { response: undefined, revision: state.store.revision } satisfies Applied<undefined>;
      }
      case "lease-grant": {
        const id = request.body.id as LeaseId;
        const etcdRules = request.etcdMark !== 0;
        const requested = etcdRules ? Math.max(request.body.ttl, this.#options.leaseTtlMin ?? 1) : request.body.ttl;
        const ttl = state.lessor.grant(id, requested, (this.#options.leaseNowMs ?? this.#options.nowMs)(), etcdRules);
        batch.put(leaseRowKey(id), encodeLeaseRow({ id, ttlSeconds: ttl, remainingTtlSeconds: 0 }));
        if (request.deadlineMs !== 0) state.storeDeadline(id, request.deadlineMs);
        this.#options.onLeaseGranted?.(ttl);
        this.#checkQuota(state);
        return { response: { id, ttl }, revision: state.store.revision } satisfies Applied<{ id: LeaseId; ttl: number }>;
      }
      case "lease-revoke": {
        const id = request.body.id as LeaseId;
        const outcome = state.store.deleteKeys(state.lessor.keysOf(id), batch);
        this.#events(state, outcome.revision, outcome.events);
        state.deleteLeaseRows(id, batch);
        state.lessor.revoke(id);
        this.#options.sinks.onLeaseRevoked(id);
        return { response: undefined, revision: state.store.revision } satisfies Applied<undefined>;
      }
      case "lease-checkpoint": {
        const nowMs = (this.#options.leaseNowMs ?? this.#options.nowMs)();
        for (const one of request.body.checkpoints) {
          const id = one.id as LeaseId;
          const ttlSeconds = state.lessor.grantedTtl(id);
          if (ttlSeconds === undefined) continue;
          state.lessor.checkpoint({ id, remainingTtlSeconds: one.remainingTtl }, nowMs);
          batch.put(leaseRowKey(id), encodeLeaseRow({ id, ttlSeconds, remainingTtlSeconds: one.remainingTtl }));
          if (request.deadlineMs > (state.lessor.storedDeadlineMs(id) ?? Number.POSITIVE_INFINITY))
            state.storeDeadline(id, request.deadlineMs);
        }
        if (request.formatLevel > state.membership.formatLevel) state.setFormatLevel(request.formatLevel);
        if (request.inSync !== "") state.setInSync({ ...JSON.parse(request.inSync), index });
        return undefined;
      }
      case "alarm":
        return this.#alarm(state, request.body);
      case "cluster-version-set":
        state.setClusterVersion(request.body.ver);
        this.#options.sinks.onClusterVersion(request.body.ver);
        if (request.endsEtcdRules) {
          if (state.etcdRules) this.#options.sinks.onTokensVoid(undefined);
          state.endEtcdRules(index);
        }
        return undefined;
      case "member-attributes-set": {
        const { memberId, memberAttributes } = request.body;
        state.membership.setAttributes(
          memberId as MemberId,
          { name: memberAttributes?.name ?? "", clientUrls: memberAttributes?.clientUrls ?? [] },
          batch,
        );
        state.setFormatLevel(Math.min(state.membership.formatLevel, request.formatLevel));
        this.#options.sinks.onMemberAttributes(memberId as MemberId, request.id);
        return undefined;
      }
      case "downgrade-info-set":
        state.setDowngrade({ enabled: request.body.enabled, targetVersion: request.body.ver });
        return { index };
      default:
        return applyAuth(state, request, index, this.#options.sinks);
    }
  }

  /**
   * A corrupt cluster rejects everything that changes the store; a full one everything that makes
   * it grow (docs/reference/semantics.md, "Alarms and the quota").
   */
  #checkAlarms(state: State, request: RaftRequest): void {
    switch (request.kind) {
      case "put":
      case "txn":
      case "delete-range":
      case "compaction":
      case "lease-grant":
      case "lease-revoke":
        if (state.alarms.has(api.AlarmType.CORRUPT)) throw rpcError("corrupt-cluster");
        break;
      default:
        return;
    }
    if (!state.alarms.has(api.AlarmType.NOSPACE)) return;
    if (request.kind === "put" || request.kind === "lease-grant" || (request.kind === "txn" && txnHasPut(request.body))) {
      throw rpcError("no-space");
    }
  }

  #checkQuota(state: State): void {
    if (state.sizeInUse >= this.#options.quotaBytes) this.#options.sinks.onQuotaExceeded();
  }

  #events(state: State, revision: Revision, events: readonly ExecutedEvent[]): void {
    if (events.length === 0) return;
    const { lessor } = state;
    for (const event of events) {
      // Deletes detach too. Later events of the same key win, as in the store.
      lessor.attach(event.key, event.lease as LeaseId);
    }
    this.#options.sinks.onEvents(revision, events);
  }

  #alarm(state: State, request: api.AlarmRequest): Applied<readonly ActiveAlarm[]> {
    const alarm = { memberId: request.memberId, alarm: request.alarm };
    const revision = state.store.revision;
    switch (request.action) {
      case api.AlarmAction.GET:
        return { response: state.alarms.list(request.alarm), revision };
      case api.AlarmAction.ACTIVATE: {
        const alarms = state.alarms.activate(alarm, state.writer.batch);
        this.#options.sinks.onAlarmsChanged({ action: "activated", alarms });
        return { response: alarms, revision };
      }
      case api.AlarmAction.DEACTIVATE: {
        const alarms = state.alarms.deactivate(alarm, state.writer.batch);
        this.#options.sinks.onAlarmsChanged({ action: "deactivated", alarms });
        return { response: alarms, revision };
      }
      default:
        // etcd crashes here. The service rejects such a request before it is replicated.
        throw rpcError("unknown-method");
    }
  }

  #confChange(state: State, entry: Entry): void {
    const { sinks } = this.#options;
    const change = decodeConfChange(entry.data);
    if (change instanceof ConfChangeDecodeError) {
      throw new InvariantError("a committed configuration change cannot be decoded", { index: entry.index, error: change.message });
    }
    if (change.steps.length === 0) {
      // Leaving a joint configuration: nothing for the membership.
      state.setConfState(sinks.onConfChange(change));
      return;
    }
    const memberChange = decodeMemberChange(change.context);
    assert(memberChange !== undefined, "a committed configuration change has no member record", { index: entry.index });
    const waiter = memberChange.requestId === 0n ? undefined : sinks.takeWaiter(memberChange.requestId);
    const problem = confChangeProblem(state.confState, change);
    const refusal = state.membership.check(memberChange) ?? (problem === undefined ? undefined : new RejectedConfChangeError(problem));
    if (refusal !== undefined) {
      state.setConfState(sinks.onConfChange(undefined));
      waiter?.reject(refusal);
      return;
    }
    state.membership.apply(memberChange, state.writer.batch);
    state.setConfState(sinks.onConfChange(change));
    sinks.onMembersChanged(memberChange);
    waiter?.resolve({ members: state.membership.list() } satisfies MembersResult);
  }
}

/** Raft's configuration does not allow the change now, although the membership would. */
export class RejectedConfChangeError extends EtcdError {
  constructor(problem: string) {
    super("conf-change-refused", GrpcCode.FailedPrecondition, `etcdserver: configuration change rejected: ${problem}`);
    this.name = "RejectedConfChangeError";
  }
}

/** The work that fits into one event-loop iteration (about 8 ms), in changed keys. */
const ITERATION_WEIGHT = 2000;

function weightOf(state: State, request: RaftRequest): number {
  switch (request.kind) {
    case "put":
      return 1 + request.body.value.length / BYTES_PER_KEY + uncheckedKeys(state, request);
    case "delete-range":
      return state.store.estimates.weight(request.body, ITERATION_WEIGHT);
    case "txn":
      return state.store.estimates.weight(request.body, ITERATION_WEIGHT) + uncheckedKeys(state, request);
    case "lease-revoke":
      return 1 + weightOfLease(state, request.body.id as LeaseId) + uncheckedKeys(state, request);
    default:
      return 1;
  }
}

function weightOfLease({ lessor }: State, id: LeaseId): number {
  const count = lessor.keyCountOf(id);
  let bytes = 0;
  if (count <= ITERATION_WEIGHT) for (const key of lessor.attachedKeys(id)) bytes += key.length;
  return weightOfKeys(count, bytes);
}

/** The number of lease-attached keys that the permission check must visit. */
function uncheckedKeys({ auth, lessor }: State, request: RaftRequest): number {
  if (!auth.enabled) return 0;
  const { username, authRevision } = request;
  const permissions =
    request.kind === "lease-revoke" ? auth.leasePermissions(username, authRevision) : auth.userPermissions(username, authRevision);
  if (permissions.unlimited) return 0;
  let keys = 0;
  for (const id of leasesIn(request)) if (lessor.approvalsOf(id)?.has(permissions) !== true) keys += lessor.keyCountOf(id);
  return keys;
}

function* leasesIn(request: RaftRequest): Generator<LeaseId, void, undefined> {
  if (request.kind === "put" && request.body.lease !== NO_LEASE) yield request.body.lease as LeaseId;
  else if (request.kind === "lease-revoke") yield request.body.id as LeaseId;
  else if (request.kind === "txn") yield* leasesOf(request.body);
}

function* leasesOf({ success, failure }: api.TxnRequest): Generator<LeaseId, void, undefined> {
  for (const ops of [success, failure]) {
    for (const { requestPut, requestTxn } of ops) {
      if (requestPut !== undefined && requestPut.lease !== NO_LEASE) yield requestPut.lease as LeaseId;
      else if (requestTxn !== undefined) yield* leasesOf(requestTxn);
    }
  }
}

/** Undefined for a request that certainly reads no row. */
function readingBody({ kind, body }: RaftRequest): WriteRequest | undefined {
  if (kind === "put") return body.prevKv || body.ignoreValue || body.ignoreLease ? body : undefined;
  return kind === "txn" || (kind === "delete-range" && body.prevKv) ? body : undefined;
}

/** True if the weight depends on what is in the store. */
function canGrow(request: RaftRequest): boolean {
  const { kind } = request;
  return kind === "txn" || kind === "delete-range" || kind === "lease-revoke" || (kind === "put" && request.body.lease !== NO_LEASE);
}

/**
 * Executes the request without making it visible. @throws the request's error, before any change
 */
async function prepare(
  state: State,
  request: RaftRequest,
  options: { isAnswered: boolean; signal: AbortSignal },
): Promise<Prepared<unknown>> {
  const { store, lessor } = state;
  switch (request.kind) {
    case "delete-range":
      return await store.prepareDeleteRange(request.body, options);
    case "txn":
      return await store.prepareTxn(request.body, lessor, options);
    case "lease-revoke":
      return await store.prepareDeleteKeys(
        await inSlices(lessor.keysInSteps(request.body.id as LeaseId), state.slicer(options.signal)),
        options,
      );
    default:
      throw new InvariantError("a request of this kind cannot be applied in slices", { kind: request.kind });
  }
}

/**
 * Checks permissions against the users and roles as of this entry, so that every member decides
 * alike (promise C7). Other request kinds need no key permissions and were authorized on receipt.
 */
function* checkPermissions(state: State, request: RaftRequest): Steps<void> {
  const { auth, lessor } = state;
  const { username, authRevision } = request;
  switch (request.kind) {
    case "put":
      yield* checkPut(auth.userPermissions(username, authRevision), request.body, lessor);
      return;
    case "delete-range":
      requireDeleteRange(auth.userPermissions(username, authRevision), request.body);
      return;
    case "txn":
      yield* checkTxn(auth.userPermissions(username, authRevision), request.body, lessor);
      return;
    case "lease-grant":
      if (isAnonymous(request)) throw rpcError("user-empty");
      return;
    case "lease-revoke":
      // The leader needs no permission to expire leases (test/failure-catalogue.md:
      // BA10).
      if (request.leaderTerm !== 0 && request.etcdMark === 0) return;
      if (isAnonymous(request)) throw rpcError("user-empty");
      yield* checkLeaseWrite(auth.leasePermissions(username, authRevision), request.body.id as LeaseId, lessor);
      return;
  }
}

function isAnonymous({ username, authRevision }: RaftRequest): boolean {
  return username === "" && authRevision === 0;
}

/** The proposer's own object when this member proposed the entry, else decoded. */
function requestOf(entry: Entry): RaftRequest {
  return (entry.context instanceof Proposal ? entry.context.request : undefined) ?? decodeRaftRequest(entry.data);
}

/** What a transaction really executed. */
export function countOperations(request: api.TxnRequest, response: api.TxnResponse): OperationCounts {
  const { responses } = response;
  const counts: OperationCounts = { ranges: 0, puts: 0, deletes: 0, txns: responses.length > 1 ? 1 : 0, putBytes: 0 };
  const requested = response.succeeded ? request.success : request.failure;
  for (let i = 0; i < requested.length; i++) {
    const { requestPut, requestTxn, requestRange, requestDeleteRange } = requested[i] as api.RequestOp;
    if (requestRange !== undefined) counts.ranges++;
    else if (requestPut !== undefined) {
      counts.puts++;
      counts.putBytes += requestPut.key.length + requestPut.value.length;
    } else if (requestDeleteRange !== undefined) counts.deletes++;
    else if (requestTxn !== undefined) {
      const nested = responses[i]?.responseTxn;
      if (nested === undefined) continue;
      const inner = countOperations(requestTxn, nested);
      counts.ranges += inner.ranges;
      counts.puts += inner.puts;
      counts.deletes += inner.deletes;
      counts.putBytes += inner.putBytes;
    }
  }
  return counts;
}

/** True when either branch, at any depth, contains a put. */
function txnHasPut(txn: api.TxnRequest): boolean {
  return txn.success.some(opHasPut) || txn.failure.some(opHasPut);
}

function opHasPut(op: api.RequestOp): boolean {
  return op.requestPut !== undefined || (op.requestTxn !== undefined && txnHasPut(op.requestTxn));
}
