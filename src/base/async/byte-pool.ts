/**
 * One pool for the bytes in flight of a member (docs/operations/tuning.md, "Memory pool").
 *
 * Work takes its bytes before it allocates them, and waits if they do not fit. Each kind of work
 * has its own queue, so a large write does not wait for two hundred lists.
 *
 * Invariants:
 * 1. The first work in a queue is the oldest of the client and flow that hold least of its kind.
 *    Nothing passes it, so large work does not starve.
 * 2. The first work in a queue starts if it fits, or if no other work of its kind holds bytes. Work
 *    never waits while it holds bytes of the same kind, so there is no deadlock. Waiting work thus
 *    exceeds the capacity by at most the largest hold, or the reserved share, of each kind.
 * 3. While work waits, a client that stops reading or sending loses its call after `STALL_MS`.
 * 4. Beyond its first hold of a kind, a flow or a client leaves a part of the pool to the others.
 *    Bytes that cross a slow link cannot be taken back.
 */
import type { Clock, Timer } from "../clock.ts";
import { EtcdError, GrpcCode } from "../errors.ts";
import type { Flow } from "../scheduler/flow.ts";
import { type AnySignal, addAbortListener, removeAbortListener } from "./abort-listeners.ts";
import { type Hold, KINDS, type PoolAccount, type WorkKind } from "./byte-pool.contract.ts";
import { Holdings, type Owner } from "./holdings.ts";

export { type Carried, type Hold, SMALL_BYTES, type WorkKind } from "./byte-pool.contract.ts";

/** Work up to this size, such as a short list, does not queue behind larger work. */
const SHORT_BYTES = 1024 * 1024;
/** Nor does a response of up to this share of the pool. */
const PAGE_SHARE = 0.25;
const FLOW_SHARE = 0.5;
const CLIENT_SHARE = 0.75;
/** A flow's first hold of these kinds starts while the kind stays within this share. */
const RESERVED_SHARE: Partial<Record<WorkKind, number>> = {
  page: 1 / 3,
  piece: 1 / 8,
  value: 1 / 8,
  request: 1 / 8,
  "short-request": 1 / 8,
};
export const STALL_MS = 5000;
/** For a caller without a shorter deadline. */
export const WAIT_MS_MAX = 60_000;
export const WAITING_MAX = 10_000;
const SWEEP_MS = 1000;

interface Waiter {
  readonly owner: Owner;
  readonly bytes: number;
  readonly untilMs: number;
  settle(outcome: Hold | EtcdError): void;
}

interface Lane {
  readonly reservedShare: number;
  heldBytes: number;
  readonly holdings: Holdings;
  readonly queue: Set<Waiter>;
  /** Caches the first of the queue until the queue or the holdings change. */
  first?: Waiter | undefined;
}

interface Dependent {
  readonly evict: () => void;
  /** Sweeps since its client's last progress. A stall of this process therefore counts as one. */
  sweeps: number;
}

export function requestKind(bytes: number): WorkKind {
  return bytes <= SHORT_BYTES ? "short-request" : "request";
}

export function tooManyBytes(): EtcdError {
  return new EtcdError("too-many-requests", GrpcCode.ResourceExhausted, "etcdserver: too many requests");
}

export class BytePool implements PoolAccount {
  readonly capacityBytes: number;
  usedBytes = 0;
  readonly #clock: Clock;
  readonly #lanes = new Map<WorkKind, Lane>(
    KINDS.map((kind) => [kind, { reservedShare: RESERVED_SHARE[kind] ?? 0, heldBytes: 0, holdings: new Holdings(), queue: new Set() }]),
  );
  readonly #dependents = new Map<Hold, Dependent>();
  readonly #holdings = new Holdings();
  #waiting = 0;
  #sweep: Timer | undefined;

  constructor(clock: Clock, capacityBytes = Number.POSITIVE_INFINITY) {
    this.#clock = clock;
    this.capacityBytes = capacityBytes;
  }

  get waiting(): number {
    return this.#waiting;
  }

  heldBytes(kind: WorkKind): number {
    return (this.#lanes.get(kind) as Lane).heldBytes;
  }

  /** The kind of a list that is in memory as a whole. */
  listKind(bytes: number): WorkKind {
    if (bytes <= SHORT_BYTES) return "value";
    return bytes <= this.capacityBytes * PAGE_SHARE ? "page" : "list";
  }

  open(kind: WorkKind, flow?: Flow): Hold {
    return this.#hold(this.#lanes.get(kind) as Lane, ownerOf(flow));
  }

  /** Undefined if the work would have to wait. */
  tryTake(kind: WorkKind, bytes: number, flow?: Flow): Hold | undefined {
    const hold = this.open(kind, flow);
    return hold.tryGrow(bytes) ? hold : undefined;
  }

  /** Rejects with too-many-requests if the queue is full or the wait too long, or when `signal` aborts. */
  take(
    kind: WorkKind,
    bytes: number,
    signal: AnySignal | undefined,
    aborted: (signal: AnySignal) => EtcdError,
    flow?: Flow,
  ): Promise<Hold> {
    if (signal?.aborted === true) return Promise.reject(aborted(signal));
    const hold = this.tryTake(kind, bytes, flow);
    if (hold !== undefined) return Promise.resolve(hold);
    const lane = this.#lanes.get(kind) as Lane;
    const { queue } = lane;
    if (queue.size >= WAITING_MAX) return Promise.reject(tooManyBytes());
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        waiter.settle(aborted(signal as AnySignal));
        this.#serve();
      };
      const waiter: Waiter = {
        owner: ownerOf(flow),
        bytes,
        untilMs: this.#clock.monotonicMs() + WAIT_MS_MAX,
        settle: (outcome) => {
          if (!queue.delete(waiter)) return;
          if (lane.first === waiter) lane.first = undefined;
          this.#waiting -= 1;
          removeAbortListener(signal, onAbort);
          if (outcome instanceof EtcdError) reject(outcome);
          else resolve(outcome);
        },
      };
      queue.add(waiter);
      if (lane.first !== undefined && lane.holdings.compare(waiter.owner, lane.first.owner) < 0) lane.first = waiter;
      this.#waiting += 1;
      addAbortListener(signal, onAbort);
      this.#sweep ??= this.#clock.timer(SWEEP_MS, () => this.#sweepAll());
      this.#serve();
    });
  }

  #hold(lane: Lane, owner: Owner): Hold {
    let isReleased = false;
    const hold = {
      bytes: 0,
      tryGrow: (bytes: number): boolean => {
        if (bytes <= hold.bytes) return true;
        if (lane.queue.size > 0 || !this.#admits(lane, owner, bytes - hold.bytes, hold.bytes)) return false;
        hold.resize(bytes);
        return true;
      },
      resize: (bytes: number): void => {
        if (isReleased) return;
        const change = Math.ceil(bytes) - hold.bytes;
        if (change === 0) return;
        hold.bytes += change;
        lane.first = undefined;
        lane.holdings.add(owner, change);
        this.#holdings.add(owner, change);
        lane.heldBytes += change;
        this.usedBytes += change;
        if (change < 0) this.#serve();
      },
      awaitClient: (evict: (() => void) | undefined): void => {
        if (evict === undefined || isReleased) this.#dependents.delete(hold);
        else this.#dependents.set(hold, { evict, sweeps: 0 });
      },
      progressed: (): void => {
        const dependent = this.#dependents.get(hold);
        if (dependent !== undefined) dependent.sweeps = 0;
      },
      release: (): void => {
        this.#dependents.delete(hold);
        hold.resize(0);
        isReleased = true;
      },
    };
    return hold;
  }

  #admits(lane: Lane, owner: Owner, moreBytes: number, ownBytes: number): boolean {
    if (lane.heldBytes === ownBytes) return true;
    const fits = (heldBytes: number, share: number): boolean => heldBytes + moreBytes <= share * this.capacityBytes;
    if (owner !== undefined && lane.holdings.ofFlow(owner) <= ownBytes && fits(lane.heldBytes, lane.reservedShare)) return true;
    return (
      fits(this.usedBytes, 1) &&
      (lane.holdings.ofClient(owner) <= ownBytes || fits(this.#holdings.ofClient(owner), CLIENT_SHARE)) &&
      (lane.holdings.ofFlow(owner) <= ownBytes || fits(this.#holdings.ofFlow(owner), FLOW_SHARE))
    );
  }

  /** The kind that holds least goes first. */
  #serve(): void {
    while (this.#waiting > 0) {
      let next: { lane: Lane; waiter: Waiter } | undefined;
      for (const lane of this.#lanes.values()) {
        const waiter = firstOf(lane);
        if (waiter === undefined || !this.#admits(lane, waiter.owner, waiter.bytes, 0)) continue;
        if (next === undefined || lane.heldBytes < next.lane.heldBytes) next = { lane, waiter };
      }
      if (next === undefined) return;
      const hold = this.#hold(next.lane, next.waiter.owner);
      hold.resize(next.waiter.bytes);
      next.waiter.settle(hold);
    }
    this.#sweep?.cancel();
    this.#sweep = undefined;
  }

  #sweepAll(): void {
    this.#sweep = undefined;
    const nowMs = this.#clock.monotonicMs();
    for (const { queue } of this.#lanes.values()) for (const waiter of queue) if (nowMs >= waiter.untilMs) waiter.settle(tooManyBytes());
    this.#serve();
    for (const [hold, dependent] of [...this.#dependents]) {
      dependent.sweeps += 1;
      if (this.#waiting === 0 || dependent.sweeps * SWEEP_MS < STALL_MS) continue;
      dependent.evict();
      hold.release();
    }
    if (this.#waiting > 0) this.#sweep ??= this.#clock.timer(SWEEP_MS, () => this.#sweepAll());
  }
}

function ownerOf(flow: Flow | undefined): Owner {
  return flow === undefined ? undefined : { flow, client: flow.client };
}

function firstOf(lane: Lane): Waiter | undefined {
  if (lane.first !== undefined) return lane.first;
  for (const waiter of lane.queue) {
    if (lane.first === undefined || lane.holdings.compare(waiter.owner, lane.first.owner) < 0) lane.first = waiter;
    if (lane.holdings.ofClient(waiter.owner) === 0) break;
  }
  return lane.first;
}
