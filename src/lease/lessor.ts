/**
 * The lessor. Leases and their attached keys are replicated state: only the applier changes them,
 * and they are equal on every member. Only the leader tracks expiry. The clocks exist only between
 * `promote` and `demote`, so a follower cannot expire a lease and does not pay for the heaps.
 *
 * Follows etcd's server/lease/lessor.go, with these deliberate differences:
 * - `remainingTtl` never exceeds the granted TTL, although a new leader waits an election timeout
 *   longer (promise L7).
 * - After a leader change, expiries are spread to an exact bound of 750 in any second.
 * - Stalls, checkpoints and deadline leases follow ADR 7.
 * - A grant attaches the keys that already name its id (see `#missing`).
 */
import { LeaseExistsError, LeaseNotFoundError, rpcError } from "../api/index.ts";
import { assert, verify } from "../base/assert.ts";
import type { Slicer } from "../base/async/slicer.ts";
import { atOnce, mapInSteps, STEP_ITEMS, type Steps, sortedInSteps } from "../base/async/steps.ts";
import type { KeyString } from "../base/bytes/bytes.ts";
import { hashOfId, hashOfText, LargeMap } from "../base/collections/large-map.ts";
import { type LeaseId, NO_LEASE } from "../base/ids.ts";
import { Approvals } from "./approvals.ts";
import type { CheckpointPolicy } from "./checkpoint.ts";
import { DeadlineIndex } from "./deadline-index.ts";
import { Lease, LeaseClocks } from "./lease-clocks.ts";
import { LEASE_TTL_SECONDS_MAX, type LeaseRow } from "./lease-row.ts";
import type { KeySpan, LeaseCheckpointItem, LessorInterface } from "./lessor.contract.ts";

/** With at least this many leases, a new leader spreads out their expiries. */
const SPREAD_FROM_LEASES = 1000;
/** The rate to which etcd spreads expiries: three quarters of its revocation limit. */
const EXPIRIES_PER_SECOND_MAX = 750;

/** Checking fewer keys is cheaper than caching the result. */
const APPROVALS_FROM_KEYS = 1000;

/** Keys detached between two clock checks. */
const DETACH_KEYS = 512;

/** Leases that one search for due checkpoints visits, in about a millisecond. */
const CHECKPOINT_VISITS = 20_000;

const NO_KEYS: readonly KeyString[] = [];

export interface LessorOptions {
  /** Shorter grants are raised to this: {@link minimumTtlSeconds}. */
  readonly minTtlSeconds: number;
}

/**
 * ceil(1.5 election timeouts) in whole seconds, by etcd's integer arithmetic; 2 for ten ticks of
 * 100 ms.
 */
export function minimumTtlSeconds(electionTicks: number, tickMs: number): number {
  return Math.ceil((Math.floor((3 * electionTicks) / 2) * tickMs) / 1000);
}

export class Lessor implements LessorInterface {
  readonly #minTtlSeconds: number;
  readonly #leases = new LargeMap<LeaseId, Lease>(hashOfId);
  /**
   * Invariant (I19): key k is here with lease l exactly when l.keys holds k and l is in #leases or
   * in #missing.
   */
  readonly #leaseOf = new LargeMap<KeyString, Lease>(hashOfText);
  /**
   * Placeholders for the leases that stored keys name but that do not exist. Data from etcd can
   * have such keys. As in etcd, they never expire and clients cannot see or revoke the lease.
   *
   * If a client grants the id again, `restore` attaches those keys at the next start. So the grant
   * attaches them too: otherwise a revocation would delete them only on members that have
   * restarted. etcd has that flaw, and members must copy it while etcd members apply the same log.
   */
  readonly #missing = new LargeMap<LeaseId, Lease>(hashOfId);
  /** The deadline leases among `#leases`. */
  readonly #deadlines = new DeadlineIndex();
  /** Set during `detachGone`. Keys for which it is true already count as detached. */
  #isGone: ((key: KeyString) => boolean) | undefined;
  #detaching: Promise<void> | undefined;
  /** Present exactly while this lessor is primary; then it has a slot for every lease. */
  #clocks: LeaseClocks | undefined;
  /**
   * The latest time seen. Callers read the clock separately, and an expired lease must stay
   * expired.
   */
  #nowMs = Number.NEGATIVE_INFINITY;

  constructor(options: LessorOptions) {
    assert(options.minTtlSeconds >= 1 && options.minTtlSeconds <= LEASE_TTL_SECONDS_MAX, "minimum TTL is out of range");
    this.#minTtlSeconds = options.minTtlSeconds;
  }

  // -- replicated state --

  grant(id: LeaseId, ttlSeconds: number, nowMs: number, etcdRules = false): number {
    if (ttlSeconds > LEASE_TTL_SECONDS_MAX) throw rpcError("lease-ttl-too-large");
    // 0 means "no lease", and the proposer replaces it with a generated id. It is rejected rather
    // than asserted because it comes from the log.
    if (id === NO_LEASE) throw new LeaseNotFoundError({ lease: id });
    if (this.#leases.has(id)) throw new LeaseExistsError({ lease: id });
    const granted = Math.max(ttlSeconds, this.#minTtlSeconds);
    assert(Number.isInteger(granted), "lease TTL is not an integer", { ttlSeconds });
    const lease = new Lease(id, granted, 0);
    this.#add(lease);
    if (!etcdRules) this.#attachKeysOfMissing(id);
    const clocks = this.#clocks;
    if (clocks !== undefined) {
      const now = this.#advance(nowMs);
      const expiryMs = now + granted * 1000;
      const slot = clocks.add(lease, expiryMs, expiryMs);
      clocks.heap.push(slot, expiryMs);
    }
    return granted;
  }

  #add(lease: Lease): void {
    this.#leases.set(lease.id, lease);
    this.#deadlines.add(lease);
  }

  #attachKeysOfMissing(id: LeaseId): void {
    for (const key of this.orphanedKeys(id)) this.attach(key, id);
    this.#missing.delete(id);
  }

  exists(id: LeaseId): boolean {
    return this.#leases.has(id);
  }

  keysOf(id: LeaseId): readonly KeyString[] {
    return atOnce(this.keysInSteps(id));
  }

  *keysInSteps(id: LeaseId): Steps<readonly KeyString[]> {
    const { keys } = this.#find(id);
    if (keys === undefined || typeof keys === "string") return [...this.attachedKeys(id)];
    // Copies the keys in one step, so later attachments and detachments have no effect.
    const all = this.#isGone === undefined ? keys.allKeys() : [...this.attachedKeys(id)];
    return yield* sortedInSteps(all, (a, b) => (a < b ? -1 : a > b ? 1 : 0));
  }

  keyCountOf(id: LeaseId): number {
    const keys = this.#leases.get(id)?.keys;
    return typeof keys === "string" ? 1 : (keys?.size ?? 0);
  }

  attachedKeys(id: LeaseId): Iterable<KeyString> {
    const keys = this.#leases.get(id)?.keys;
    if (keys === undefined) return NO_KEYS;
    const all = typeof keys === "string" ? [keys] : keys.keys();
    return this.#isGone === undefined ? all : without(all, this.#isGone);
  }

  /** The keys that name this missing lease, and that a grant would attach. */
  orphanedKeys(id: LeaseId): readonly KeyString[] {
    const keys = this.#missing.get(id)?.keys;
    return keys === undefined ? NO_KEYS : typeof keys === "string" ? [keys] : keys.allKeys();
  }

  /** Throws lease-not-found. */
  revoke(id: LeaseId): void {
    const { keys } = this.#find(id);
    if (typeof keys === "string") this.#leaseOf.delete(keys);
    else if (keys !== undefined) for (const key of keys.keys()) this.#leaseOf.delete(key);
    this.drop(id);
  }

  drop(id: LeaseId): void {
    const lease = this.#find(id);
    this.#leases.delete(id);
    this.#deadlines.delete(lease);
    if (this.#clocks?.has(lease)) this.#clocks.remove(lease);
  }

  detachGone(keys: Iterable<KeyString>, isGone: (key: KeyString) => boolean, slicer: Slicer): Promise<void> {
    assert(this.#isGone === undefined, "another request is still executing");
    if (this.#leaseOf.size === 0) return Promise.resolve();
    this.#isGone = isGone;
    this.#detaching = this.#detachGone(keys, isGone, slicer);
    return this.#detaching;
  }

  get detaching(): Promise<void> | undefined {
    return this.#detaching;
  }

  async #detachGone(keys: Iterable<KeyString>, isGone: (key: KeyString) => boolean, slicer: Slicer): Promise<void> {
    let looked = 0;
    for (const key of keys) {
      looked += 1;
      if (isGone(key)) this.attach(key, NO_LEASE);
      if (looked % DETACH_KEYS === 0 && slicer.due) await slicer.pause();
    }
    this.#isGone = undefined;
    this.#detaching = undefined;
  }

  /**
   * Attaching to a lease that does not exist is a bug of the caller: the applier checks `exists`
   * before it writes anything. Only a put with `ignore_lease` can keep a key's missing lease.
   */
  attach(key: KeyString, id: LeaseId): void {
    if (id === NO_LEASE && this.#leaseOf.size === 0) return;
    const before = this.#leaseOf.get(key);
    if (id === NO_LEASE) {
      if (before === undefined) return;
      removeKey(before, key);
      this.#leaseOf.delete(key);
      return;
    }
    const lease = this.#leases.get(id) ?? (before?.id === id ? before : undefined);
    assert(lease !== undefined, "key was attached to a lease that does not exist", { id });
    if (lease === before) return;
    if (before !== undefined) removeKey(before, key);
    addKey(lease, key);
    lease.approvals?.added(key);
    this.#deadlines.onAttached(lease);
    this.#leaseOf.set(key, lease);
  }

  get attachedCount(): number {
    return this.#leaseOf.size;
  }

  leaseOf(key: KeyString): LeaseId {
    return this.#leaseOf.size === 0 || this.#isGone?.(key) === true ? NO_LEASE : (this.#leaseOf.get(key)?.id ?? NO_LEASE);
  }

  checkpoint(item: LeaseCheckpointItem, nowMs: number): void {
    const lease = this.#leases.get(item.id);
    if (lease === undefined) return;
    lease.remainingTtlSeconds = Math.min(Math.max(item.remainingTtlSeconds, 0), lease.ttlSeconds);
    if (lease.remainingTtlSeconds === 0) {
      lease.checkpointEndMs = undefined;
      lease.wasPostponed = false;
      return;
    }
    // No keep-alive was acknowledged since the previous checkpoint, so that one still holds.
    lease.checkpointEndMs = Math.min(lease.checkpointEndMs ?? Number.POSITIVE_INFINITY, Math.ceil(nowMs + lease.storedMs));
  }

  get deadlineCount(): number {
    return this.#deadlines.size;
  }

  get storedDeadlineCount(): number {
    return this.#deadlines.storedCount;
  }

  deadlineMs(id: LeaseId): number | undefined {
    return this.#deadlines.size === 0 ? undefined : this.#leases.get(id)?.deadlineMs;
  }

  storedDeadlineMs(id: LeaseId): number | undefined {
    return this.#deadlines.storedCount === 0 ? undefined : this.#leases.get(id)?.storedDeadlineMs;
  }

  storeDeadline(id: LeaseId, deadlineMs: number | undefined): void {
    const lease = this.#find(id);
    this.#deadlines.delete(lease);
    lease.storedDeadlineMs = deadlineMs;
    this.#deadlines.add(lease);
    if (deadlineMs !== undefined && this.#clocks?.has(lease)) this.#clocks.denyGrace(lease.slot);
  }

  dropStoredDeadlines(): LeaseId[] {
    if (this.#deadlines.storedCount === 0) return [];
    const ids = [...this.#deadlines.leases()].filter((lease) => lease.storedDeadlineMs !== undefined).map(({ id }) => id);
    for (const id of ids) this.storeDeadline(id, undefined);
    return ids;
  }

  mayHaveOverdue(wallMs: number): boolean {
    return this.#deadlines.mayHaveOverdue(wallMs);
  }

  *overdueIn(ranges: Iterable<KeySpan>, wallMs: number, limit: number): Steps<LeaseId[]> {
    const found = new Set<LeaseId>();
    const visit = (key: KeyString): boolean => {
      const id = this.leaseOf(key);
      if ((this.deadlineMs(id) ?? Number.POSITIVE_INFINITY) <= wallMs) found.add(id);
      return found.size < limit;
    };
    for (const { from, to } of ranges) {
      if (to === undefined) visit(from);
      else yield* this.#deadlines.search(from, to, wallMs, visit);
      if (found.size >= limit) break;
    }
    return [...found];
  }

  grantedTtl(id: LeaseId): number | undefined {
    return this.#leases.get(id)?.ttlSeconds;
  }

  ids(): readonly LeaseId[] {
    return atOnce(this.idsInSteps());
  }

  *idsInSteps(): Steps<readonly LeaseId[]> {
    const clocks = this.#clocks;
    const byId = (a: Lease, b: Lease): number => (a.id < b.id ? -1 : 1);
    // An expiry that changes during the sort affects only the position of its lease.
    const compare = clocks === undefined ? byId : (a: Lease, b: Lease) => clocks.expiryMs(a.slot) - clocks.expiryMs(b.slot) || byId(a, b);
    return yield* mapInSteps(yield* sortedInSteps(this.#leases.allValues(), compare), ({ id }) => id);
  }

  unorderedIds(): Iterable<LeaseId> {
    return this.#leases.keys();
  }

  approvalsOf(id: LeaseId): Approvals | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined || this.keyCountOf(id) < APPROVALS_FROM_KEYS) return undefined;
    lease.approvals ??= new Approvals();
    return lease.approvals;
  }

  get size(): number {
    return this.#leases.size;
  }

  /** What is to be stored of a lease (`encodeLeaseRow`); undefined when unknown. */
  row(id: LeaseId): LeaseRow | undefined {
    const lease = this.#leases.get(id);
    return lease === undefined ? undefined : rowOf(lease);
  }

  /** All rows, in no particular order. */
  *rows(): Generator<LeaseRow, void, undefined> {
    for (const lease of this.#leases.values()) yield rowOf(lease);
  }

  /**
   * Replaces all state with the stored rows, at start and after a snapshot is installed. The lessor
   * is not primary afterwards. `attachments` are the stored keys that name a lease, which may be
   * missing.
   */
  restore(rows: Iterable<LeaseRow>, attachments: Iterable<readonly [KeyString, LeaseId]>): void {
    atOnce(this.restoreInSteps(rows, attachments));
  }

  *restoreInSteps(rows: Iterable<LeaseRow>, attachments: Iterable<readonly [KeyString, LeaseId]>): Steps<void> {
    const stored = [...rows];
    this.demote();
    this.#leases.clear();
    this.#deadlines.clear();
    this.#leaseOf.clear();
    this.#missing.clear();
    for (const row of stored) {
      assert(row.id !== NO_LEASE && !this.#leases.has(row.id), "stored lease id is zero or a duplicate", { id: row.id });
      this.#add(new Lease(row.id, row.ttlSeconds, row.remainingTtlSeconds));
      if (this.#leases.size % STEP_ITEMS === 0) yield;
    }
    let attached = 0;
    for (const [key, id] of attachments) {
      if (id === NO_LEASE || this.#leases.has(id)) this.attach(key, id);
      else this.#attachToMissing(key, id);
      attached += 1;
      if (attached % STEP_ITEMS === 0) yield;
    }
  }

  #attachToMissing(key: KeyString, id: LeaseId): void {
    const placeholder = this.#missing.get(id) ?? new Lease(id, 0, 0);
    this.#missing.set(id, placeholder);
    addKey(placeholder, key);
    this.#leaseOf.set(key, placeholder);
  }

  // -- the leader's clock --

  get primary(): boolean {
    return this.#clocks !== undefined;
  }

  promote(nowMs: number, electionMs: number, { resumes = false }: { resumes?: boolean } = {}): void {
    const now = this.#advance(nowMs);
    // Many leases share their end, so sorting the ends is cheaper than sorting the leases.
    const byEnd = new Map<number, Lease[]>();
    for (const lease of this.#leases.values()) {
      const endMs = resumes ? lease.resume(now) : now + lease.storedMs;
      const same = byEnd.get(endMs);
      if (same === undefined) byEnd.set(endMs, [lease]);
      else same.push(lease);
    }
    const clocks = new LeaseClocks(this.#leases.size, now, electionMs);
    const spread = this.#leases.size >= SPREAD_FROM_LEASES;
    for (const endMs of [...byEnd.keys()].sort((a, b) => a - b)) {
      for (const lease of byEnd.get(endMs) as Lease[]) {
        let expiryMs = endMs + electionMs;
        if (spread && clocks.leases.length >= EXPIRIES_PER_SECOND_MAX) {
          // Slots are assigned in expiry order. Expire at least a second after the lease 750 slots
          // earlier.
          expiryMs = Math.max(expiryMs, clocks.expiryMs(clocks.leases.length - EXPIRIES_PER_SECOND_MAX) + 1000);
        }
        const slot = clocks.add(lease, endMs, expiryMs);
        clocks.heap.appendLatest(slot, expiryMs);
      }
    }
    this.#clocks = clocks;
    verify(() => clocks.heap.check());
  }

  demote(): void {
    this.#clocks = undefined;
  }

  stalled(milliseconds: number): void {
    if (this.#clocks !== undefined) this.#clocks.stalledMs += milliseconds;
  }

  applyDeadlines(wallMs: number, nowMs: number, isRenewing: (id: LeaseId) => boolean): void {
    const clocks = this.#clocks;
    if (clocks === undefined) return;
    const now = this.#advance(nowMs);
    for (const { id, slot, deadlineMs } of this.#deadlines.leases()) {
      const endMs = now + ((deadlineMs as number) - wallMs);
      if (endMs < clocks.expiryMs(slot) && !isRenewing(id)) clocks.restart(slot, endMs);
    }
  }

  /**
   * The new expiry takes effect immediately. If `checkpointed` is set, the caller must replicate
   * `{ id, remainingTtlSeconds: 0 }` and respond only once that is applied and the lease still
   * exists. Otherwise the next leader would count from the old checkpoint.
   */
  renew(
    id: LeaseId,
    nowMs: number,
  ): { outcome: "renewed"; ttlSeconds: number; checkpointed: boolean } | { outcome: "unknown" | "expired" | "not-primary" } {
    const clocks = this.#clocks;
    if (clocks === undefined) return NOT_PRIMARY;
    const lease = this.#leases.get(id);
    if (lease === undefined) return UNKNOWN;
    assert(clocks.has(lease), "primary lessor has no clock for a lease");
    const { slot } = lease;
    const now = this.#advance(nowMs);
    if (clocks.dueMs(slot, now) <= now) return EXPIRED;
    if (lease.deadlineMs !== lease.storedDeadlineMs) {
      // Its ID fixes the deadline.
      return { outcome: "renewed", ttlSeconds: Math.max(this.remainingTtl(id, now) ?? 0, 1), checkpointed: false };
    }
    clocks.restart(slot, now + lease.ttlSeconds * 1000);
    return { outcome: "renewed", ttlSeconds: lease.ttlSeconds, checkpointed: lease.remainingTtlSeconds > 0 };
  }

  remainingTtl(id: LeaseId, nowMs: number): number | undefined {
    const leftMs = this.remainingMs(id, nowMs);
    if (leftMs === undefined) return undefined;
    return Math.min(Math.floor(leftMs / 1000), this.#find(id).ttlSeconds);
  }

  /**
   * Milliseconds until the deadline, 0 when it is past; undefined when unknown or not primary. Can
   * exceed the granted TTL.
   */
  remainingMs(id: LeaseId, nowMs: number): number | undefined {
    const clocks = this.#clocks;
    const lease = this.#leases.get(id);
    if (clocks === undefined || lease === undefined) return undefined;
    assert(clocks.has(lease), "primary lessor has no clock for a lease");
    const now = this.#advance(nowMs);
    if (clocks.dueMs(lease.slot, now) <= now) return 0;
    // A grace period is not reported, because a client cannot rely on it.
    return Math.max(clocks.expiryMs(lease.slot) - now, 1);
  }

  /** Earliest first by deadline, or by the time of the repeated offer. */
  expired(nowMs: number, limit: number, retryMs: number): LeaseId[] {
    assert(retryMs > 0, "revocation retry interval is not positive", { retryMs });
    const due: LeaseId[] = [];
    const clocks = this.#clocks;
    if (clocks === undefined) return due;
    const now = this.#advance(nowMs);
    const { heap } = clocks;
    while (due.length < limit && heap.topDueMs <= now) {
      const slot = heap.top;
      const expiryMs = clocks.dueMs(slot, now);
      if (expiryMs > heap.topDueMs) {
        // Renewed or extended since it was put here.
        heap.move(slot, expiryMs);
        continue;
      }
      assert(expiryMs <= now, "lease was offered for revocation before it expired");
      due.push(clocks.at(slot).id);
      heap.move(slot, now + retryMs);
    }
    return due;
  }

  checkpointsDue(nowMs: number, policy: CheckpointPolicy, limit: number): LeaseCheckpointItem[] {
    const items: LeaseCheckpointItem[] = [];
    const clocks = this.#clocks;
    if (clocks === undefined) return items;
    const now = this.#advance(nowMs);
    for (let visits = Math.min(clocks.leases.length, CHECKPOINT_VISITS); visits > 0 && items.length < limit; visits--) {
      const lease = clocks.leases[clocks.checkpointCursor];
      clocks.checkpointCursor = (clocks.checkpointCursor + 1) % clocks.leases.length;
      if (lease === undefined) continue;
      const remainingTtlSeconds = policy(lease, clocks.countdown(lease.slot, now));
      if (remainingTtlSeconds !== undefined) items.push({ id: lease.id, remainingTtlSeconds });
    }
    return items;
  }

  #find(id: LeaseId): Lease {
    const lease = this.#leases.get(id);
    if (lease === undefined) throw new LeaseNotFoundError({ lease: id });
    return lease;
  }

  #advance(nowMs: number): number {
    if (nowMs > this.#nowMs) this.#nowMs = nowMs;
    return this.#nowMs;
  }
}

function* without(keys: Iterable<KeyString>, isGone: (key: KeyString) => boolean): Generator<KeyString, void, undefined> {
  for (const key of keys) if (!isGone(key)) yield key;
}

const NOT_PRIMARY = { outcome: "not-primary" } as const;
const UNKNOWN = { outcome: "unknown" } as const;
const EXPIRED = { outcome: "expired" } as const;

function rowOf(lease: Lease): LeaseRow {
  return { id: lease.id, ttlSeconds: lease.ttlSeconds, remainingTtlSeconds: lease.remainingTtlSeconds };
}

function addKey(lease: Lease, key: KeyString): void {
  const { keys } = lease;
  if (keys === undefined) lease.keys = key;
  else if (typeof keys === "string") {
    const both = new LargeMap<KeyString, undefined>(hashOfText);
    both.set(keys, undefined);
    both.set(key, undefined);
    lease.keys = both;
  } else keys.set(key, undefined);
}

function removeKey(lease: Lease, key: KeyString): void {
  const { keys } = lease;
  if (typeof keys === "string") {
    assert(keys === key, "key is not attached to the lease that it names");
    lease.keys = undefined;
    return;
  }
  const removed = keys?.delete(key);
  assert(keys !== undefined && removed === true, "key is not attached to the lease that it names");
  if (keys.size === 0) lease.keys = undefined;
}
