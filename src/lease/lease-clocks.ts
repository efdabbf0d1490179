import { deadlineOf } from "../api/index.ts";
import { assert } from "../base/assert.ts";
import type { KeyString } from "../base/bytes/bytes.ts";
import type { LargeMap } from "../base/collections/large-map.ts";
import type { LeaseId } from "../base/ids.ts";
import type { Approvals } from "./approvals.ts";
import type { Countdown } from "./checkpoint.ts";
import { ExpiryHeap } from "./expiry-heap.ts";

export class Lease {
  readonly id: LeaseId;
  readonly ttlSeconds: number;
  /** The last checkpoint; 0 when there is none. Invariant: at most ttlSeconds. */
  remainingTtlSeconds: number;
  /**
   * When the checkpointed time is over, by this member's clock. A checkpoint is applied after it
   * was computed, so this is never too early. Undefined without a checkpoint, and after a restart.
   */
  checkpointEndMs: number | undefined = undefined;
  /** This member has already postponed `checkpointEndMs` once. */
  wasPostponed = false;
  /** The deadline in the lease's own row, which keep-alives move. In Unix milliseconds. */
  storedDeadlineMs: number | undefined = undefined;
  /** Attached keys. Most leases hold one key, and a set costs more than the whole lease. */
  keys: KeyString | LargeMap<KeyString, undefined> | undefined = undefined;
  /** Created on first use. */
  approvals: Approvals | undefined = undefined;
  /** The slot in `LeaseClocks`. Valid only if `LeaseClocks.has` is true for this lease. */
  slot = -1;

  constructor(id: LeaseId, ttlSeconds: number, remainingTtlSeconds: number) {
    this.id = id;
    this.ttlSeconds = ttlSeconds;
    this.remainingTtlSeconds = remainingTtlSeconds;
  }

  /** Undefined for an ordinary lease. */
  get deadlineMs(): number | undefined {
    return this.storedDeadlineMs ?? deadlineOf(this.id);
  }

  /** The remaining time according to the replicated state. */
  get storedMs(): number {
    return (this.remainingTtlSeconds > 0 ? this.remainingTtlSeconds : this.ttlSeconds) * 1000;
  }

  /**
   * Returns where a new leader's countdown ends. An end in the past is postponed to now, because
   * keep-alives may be waiting for this leader. Each member does that only once.
   */
  resume(nowMs: number): number {
    if (this.remainingTtlSeconds === 0) return nowMs + this.storedMs;
    this.checkpointEndMs ??= Math.ceil(nowMs + this.storedMs);
    if (this.checkpointEndMs < nowMs && !this.wasPostponed) {
      this.checkpointEndMs = Math.ceil(nowMs);
      this.wasPostponed = true;
    }
    return this.checkpointEndMs;
  }
}

/** The length of the grace period after a stall, in election timeouts. */
const GRACE = 5;

// The fields of a slot.
/** When the TTL is over. */
const END = 0;
/** The earliest expiry: `END`, or later for an inherited lease. */
const EXPIRY = 1;
/** `stalledMs` when the countdown began. Infinite if stalls do not extend the lease. */
const STALLED_AT_START = 2;
/** When the grace period began; NaN before that. */
const GRACE_START = 3;
const STALLED_AT_GRACE_START = 4;
const FIELDS = 5;

/** The leader's clocks of all leases, indexed by slot. They last for one term. */
export class LeaseClocks {
  /**
   * All used slots, keyed by a time at or before their expiry. Once a lease has been offered for
   * revocation, its key is the time of the next offer.
   */
  readonly heap = new ExpiryHeap();
  readonly leases: (Lease | undefined)[] = [];
  /** For how long this leader was stalled in total. */
  stalledMs = 0;
  /** The slot at which the search for due checkpoints continues. */
  checkpointCursor = 0;
  readonly #startedMs: number;
  readonly #electionMs: number;
  #fields: Float64Array;
  readonly #free: number[] = [];

  constructor(capacity: number, nowMs: number, electionMs: number) {
    this.heap.reserve(capacity);
    this.#fields = new Float64Array(FIELDS * Math.max(capacity, 64));
    this.#startedMs = nowMs;
    this.#electionMs = electionMs;
  }

  expiryMs(slot: number): number {
    return this.#get(slot, EXPIRY);
  }

  /** Starts the countdown of a slot that is in the heap again. */
  restart(slot: number, endMs: number): void {
    this.#start(slot, endMs, endMs);
    // The heap handles a later expiry lazily.
    if (this.heap.dueMs(slot) > endMs) this.heap.move(slot, endMs);
  }

  /**
   * The earliest time at which the lease can expire. It has expired if that is not after `nowMs`,
   * and then stays expired.
   *
   * The leader's stalls extend a lease, because its keep-alive may be unread. The extension ends
   * with the grace period, of which one election timeout must be free of stalls.
   */
  dueMs(slot: number, nowMs: number): number {
    const expiryMs = this.expiryMs(slot);
    const owedMs = this.#owedMs(slot);
    if (nowMs < expiryMs) return expiryMs;
    if (Number.isNaN(this.#get(slot, GRACE_START))) {
      this.#set(slot, GRACE_START, nowMs);
      this.#set(slot, STALLED_AT_GRACE_START, this.stalledMs);
    }
    const graceMs = Math.max(GRACE * this.#electionMs, this.#electionMs + this.stalledMs - this.#get(slot, STALLED_AT_GRACE_START));
    const dueMs = Math.min(expiryMs + owedMs, this.#get(slot, GRACE_START) + graceMs);
    if (dueMs <= nowMs) this.denyGrace(slot);
    return dueMs;
  }

  /** Stalls no longer extend this countdown. */
  denyGrace(slot: number): void {
    this.#set(slot, STALLED_AT_START, Number.POSITIVE_INFINITY);
  }

  countdown(slot: number, nowMs: number): Countdown {
    const endMs = this.#get(slot, END);
    const isInherited = this.expiryMs(slot) > endMs;
    // Only the first leader passes its grace period on, so that they do not add up.
    const graceMs = isInherited ? 0 : Math.min(this.#owedMs(slot), GRACE * this.#electionMs);
    return { leftMs: endMs + graceMs - nowMs, isInherited, ledMs: nowMs - this.#startedMs };
  }

  /** Takes a slot for the lease. The caller puts it into the heap. */
  add(lease: Lease, endMs: number, expiryMs: number): number {
    const slot = this.#free.pop() ?? this.leases.length;
    if (slot * FIELDS === this.#fields.length) {
      const fields = new Float64Array(2 * this.#fields.length);
      fields.set(this.#fields);
      this.#fields = fields;
    }
    this.leases[slot] = lease;
    lease.slot = slot;
    this.#start(slot, endMs, expiryMs);
    return slot;
  }

  has(lease: Lease): boolean {
    return this.leases[lease.slot] === lease;
  }

  remove(lease: Lease): void {
    const { slot } = lease;
    this.heap.remove(slot);
    this.leases[slot] = undefined;
    this.#free.push(slot);
  }

  /** The lease whose clock this is. */
  at(slot: number): Lease {
    const lease = this.leases[slot];
    assert(lease !== undefined, "lease clock has no lease");
    return lease;
  }

  #start(slot: number, endMs: number, expiryMs: number): void {
    this.#set(slot, END, endMs);
    this.#set(slot, EXPIRY, expiryMs);
    this.#set(slot, STALLED_AT_START, this.at(slot).deadlineMs === undefined ? this.stalledMs : Number.POSITIVE_INFINITY);
    this.#set(slot, GRACE_START, Number.NaN);
  }

  #owedMs(slot: number): number {
    return Math.max(this.stalledMs - this.#get(slot, STALLED_AT_START), 0);
  }

  #get(slot: number, field: number): number {
    return this.#fields[slot * FIELDS + field] as number;
  }

  #set(slot: number, field: number, value: number): void {
    this.#fields[slot * FIELDS + field] = value;
  }
}
