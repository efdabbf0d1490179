/**
 * Shares one event loop between clients (docs/internals/adr/0021-fair-scheduler.md).
 *
 * Client work runs immediately while the iteration is younger than `BUDGET_MS`. Later work, and
 * every further slice of long work, waits in a fair queue. Raft, apply and timers never come here.
 *
 * Invariants:
 * 1. In one iteration, queued work starts only until it has used its budget. That is `BUDGET_MS`,
 *    or half of the time that other work has taken in each of the last two iterations.
 * 2. Background work gets the first slice of an iteration, and clients get at least the second.
 * 3. A scan keeps its place while it reads and encodes, and never while it waits for its client.
 *
 * A slice usually continues in promise callbacks. Node runs those between two deferred functions,
 * so each slice has a pair of them: one starts it, and the next measures it.
 *
 * A slice of long work takes 2 ms on a busy event loop, and 0.25 ms on an idle one, where a write
 * would wait for several.
 *
 * A scan's gate depends on its keys and its bytes, which are estimated from its first 16
 * key-values. For its next piece it gets a place even in a full gate, so begun responses finish
 * first. While the iteration has time, a read from the caches passes no gate if it has up to 64
 * KiB, or 256 KiB on the encoded path. A watcher that catches up uses the background slices, and
 * its reads are only made smaller while writes arrive.
 *
 * Limits: the time of a write is estimated from its size and the keys that it scans, because writes
 * are applied in batches. Work that resumes after a disk read is limited by its gate, but is not
 * charged to the client.
 *
 * An embedding program's own writes pass no gate. A backup's chunks and the store's merges keep
 * their own pace, and the console has its own queue of a lower priority.
 */
import { type LightSignal, signalOf } from "../async/abort-listeners.ts";
import { type CancelSignal, SLICE_MS, Slicer } from "../async/slicer.ts";
import type { Clock } from "../clock.ts";
import { FairQueue, type Ticket } from "./fair-queue.ts";
import { Flow } from "./flow.ts";
import { Gate, type GateParts, type QueueObserver } from "./gate.ts";
import { UsageLedger } from "./usage-ledger.ts";

export const BUDGET_MS = 6;
/** Inside a busy application, a fixed budget would be a small share of the time. */
const BUDGET_MS_MAX = 30;
/** Tracking every iteration would add a tenth to the cost of a sequential client's request. */
const UNTRACKED_MS = 2;
const SLICES_MAX = 256;
/**
 * A scan's cost counts in small key-values. A cheaper read costs about as much as its request. Each
 * further factor is a size class.
 */
const SCAN_COST_MIN = 16;
/** The concurrent scans of each size class. A page therefore never waits for a long list. */
const SCANS_MAX = [16, 8, 2, 2, 2];

/** The part of a call's context that the scheduler uses. */
export interface ScheduledCall {
  /** Undefined for a caller in this process. */
  readonly flow?: Flow | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly lightSignal?: LightSignal | undefined;
  onWaited?(milliseconds: number): void;
}

export interface SchedulerObserver extends QueueObserver {
  onUsed(client: string, ms: number): void;
}

interface Slice extends Ticket {
  readonly sinceMs: number;
  readonly run: () => void;
}

interface Place {
  readonly call: ScheduledCall;
  readonly gate: Gate;
}

export class Scheduler implements GateParts {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly ledger = new UsageLedger();
  readonly observer: SchedulerObserver | undefined;
  /** Stands for the callers that have no connection. */
  readonly ownFlow = new Flow("this process");
  readonly #defer: (fn: () => void) => void;
  readonly #slices = new FairQueue<Slice>(this.ledger);
  readonly #background: (() => void)[] = [];
  readonly #scanGates = SCANS_MAX.map((capacity) => new Gate(this, "scan", { capacity }));
  /** Scans that have read their keys. Each leaves its gate when its call waits for no slice. */
  #encoding: Place[] = [];
  readonly #pausedCalls = new Set<ScheduledCall>();
  readonly #lentCalls = new Set<ScheduledCall>();
  /** The slices deferred to the next iteration. Undefined while iterations are not tracked. */
  #deferred: number | undefined;
  #iterationMs = Number.NEGATIVE_INFINITY;
  #spentMs = 0;
  #budgetMs = BUDGET_MS;
  /** The time of the last iteration without its slices. 0 if no slice was waiting. */
  #otherMs = 0;
  #hasRunBackground = false;
  #hasAccepted = false;
  #sliceEndedMs = 0;
  #running: { readonly slice: Slice | undefined; readonly startMs: number; readonly mark: number } | undefined;
  #chargedMs = 0;

  /** `defer` is like `setImmediate`. */
  constructor(clock: Pick<Clock, "monotonicMs">, defer: (fn: () => void) => void, observer?: SchedulerObserver) {
    this.clock = clock;
    this.#defer = defer;
    this.observer = observer;
  }

  /** Until when client work may run. If that is not after `nowMs`, it must wait for a slice. */
  untilMs(nowMs: number): number {
    if (this.#running !== undefined) return this.#running.startMs + SLICE_MS;
    if (this.#deferred === undefined && nowMs - this.#iterationMs >= UNTRACKED_MS) {
      this.#iterationMs = nowMs;
      this.#arm();
    }
    return Math.min(this.#iterationMs + BUDGET_MS, nowMs + SLICE_MS);
  }

  hasTime(): boolean {
    const nowMs = this.clock.monotonicMs();
    return nowMs < this.untilMs(nowMs);
  }

  /** Queues one slice. Each connection, stream or call queues one at a time. */
  later(flow: Flow, run: () => void): void {
    this.#slices.add({ flow, client: flow.client, sinceMs: this.clock.monotonicMs(), run });
    this.#arm();
  }

  /** Resolves at the start of the call's next slice. */
  nextSlice(call: ScheduledCall): Promise<void> {
    this.#pausedCalls.add(call);
    return new Promise((resolve) =>
      this.later(call.flow ?? this.ownFlow, () => {
        this.#pausedCalls.delete(call);
        resolve();
      }),
    );
  }

  /** Like `nextSlice`. @throws the reason why the call has ended */
  async pause(call: ScheduledCall): Promise<void> {
    await this.nextSlice(call);
    const signal = signalOf(call);
    if (signal?.aborted === true) throw signal.reason;
  }

  slicer(call: ScheduledCall, signal: CancelSignal | undefined = signalOf(call)): Slicer {
    return new Slicer({ nowMs: () => this.clock.monotonicMs(), yieldNow: () => this.nextSlice(call), signal });
  }

  /** Resolves at the start of the next slice of the member's own work. */
  readonly nextBackgroundSlice = (): Promise<void> =>
    new Promise((resolve) => {
      this.#background.push(resolve);
      this.#arm();
    });

  /** Whether a small read from the caches may skip `scan`. */
  mayReadNow(cost: () => number): boolean {
    return this.hasTime() || cost() < SCAN_COST_MIN;
  }

  /** Takes a scan's place for a response that exists already, until it is encoded. */
  tryEncode(call: ScheduledCall, cost: number): boolean {
    const gate = this.#gateFor(cost);
    if (gate === undefined) return true;
    if (!this.hasTime() || !gate.tryEnter(call.flow ?? this.ownFlow)) return false;
    this.#keepWhileEncoding(call, gate);
    return true;
  }

  /** Runs `read` when few other scans of about this cost run. It may wait only for the disk. */
  async scan<Result>(call: ScheduledCall, cost: number, read: () => Promise<Result>): Promise<Result> {
    const gate = this.#gateFor(cost);
    if (gate === undefined) {
      // It may have to decompress a block, and one ReadIndex can release thousands of such reads.
      if (call.flow !== undefined && !this.hasTime()) await this.nextSlice(call);
      return read();
    }
    const sinceMs = this.clock.monotonicMs();
    await gate.enter(call.flow ?? this.ownFlow, signalOf(call));
    return this.#runIn(gate, call, () => {
      call.onWaited?.(this.clock.monotonicMs() - sinceMs);
      return read();
    });
  }

  /**
   * Continues a scan whose client has taken its last piece. It gets a place even in a full gate,
   * which then starts no new scan. Begun responses therefore finish first.
   */
  resume<Result>(call: ScheduledCall, cost: number, read: () => Promise<Result>): Promise<Result> {
    const kept = this.#encoding.findIndex((place) => place.call === call);
    if (kept >= 0) return this.#runIn((this.#encoding.splice(kept, 1)[0] as Place).gate, call, read);
    const gate = this.#gateFor(Math.max(cost, SCAN_COST_MIN)) as Gate;
    gate.used += 1;
    return this.#runIn(gate, call, read);
  }

  async #runIn<Result>(gate: Gate, call: ScheduledCall, read: () => Promise<Result>): Promise<Result> {
    try {
      await this.nextSlice(call);
      return await read();
    } finally {
      this.#keepWhileEncoding(call, gate);
    }
  }

  #keepWhileEncoding(call: ScheduledCall, gate: Gate): void {
    this.#encoding.push({ call, gate });
    this.#arm();
  }

  /** Keeps a scan's place while a client thread encodes it. Call the result when that has ended. */
  lend(call: ScheduledCall): () => void {
    this.#lentCalls.add(call);
    return () => {
      if (this.#lentCalls.delete(call)) this.#leaveGates();
    };
  }

  /** Node accepts one connection per iteration, so iterations stay short while more may wait. */
  onAccepted(): void {
    this.#hasAccepted = this.#deferred !== undefined;
  }

  /** Starts a measurement for `chargeSince`. Nested measurements are not counted twice. */
  mark(nowMs: number = this.clock.monotonicMs()): number {
    return nowMs - this.#chargedMs;
  }

  chargeSince(flow: Flow, mark: number, client: string = flow.client): void {
    const nowMs = this.clock.monotonicMs();
    const ms = Math.max(0, this.mark(nowMs) - mark);
    this.#chargedMs += ms;
    this.ledger.decay(nowMs);
    this.charge(flow, ms, client);
  }

  /** For work whose time can only be estimated. */
  charge(flow: Flow, ms: number, client: string = flow.client): void {
    this.ledger.charge(client, flow, ms);
    this.observer?.onUsed(client, ms);
  }

  #gateFor(cost: number): Gate | undefined {
    if (cost < SCAN_COST_MIN) return undefined;
    const sizeClass = Math.floor(Math.log2(cost) / Math.log2(SCAN_COST_MIN));
    return this.#scanGates[Math.min(sizeClass, SCANS_MAX.length) - 1];
  }

  get #waiting(): number {
    return this.#slices.size + this.#background.length;
  }

  #arm(slicesMin = 0): void {
    if (this.#deferred === undefined) {
      this.#deferred = 0;
      this.#defer(this.#beginIteration);
    }
    for (; this.#deferred < Math.min(Math.max(this.#waiting, slicesMin), SLICES_MAX); this.#deferred += 1) {
      this.#defer(this.#beginSlice);
      this.#defer(this.#endSlice);
    }
  }

  readonly #beginIteration = (): void => {
    const nowMs = this.clock.monotonicMs();
    const isAccepting = this.#hasAccepted && nowMs - this.#sliceEndedMs < BUDGET_MS;
    const otherMs = nowMs - this.#iterationMs - this.#spentMs;
    this.#hasAccepted = false;
    this.#deferred = undefined;
    this.#budgetMs = Math.min(BUDGET_MS_MAX, Math.max(BUDGET_MS, Math.min(otherMs, this.#otherMs) / 2));
    this.#spentMs = isAccepting ? this.#budgetMs : 0;
    this.#hasRunBackground = false;
    this.#leaveGates();
    this.#otherMs = this.#waiting === 0 ? 0 : otherMs;
    if (this.#waiting === 0) return;
    this.#iterationMs = nowMs;
    // One slice each keeps iterations short. If they are long anyway, it would be too small a
    // share. A slice cannot be added to a running iteration, so the scans that start in it need
    // theirs in advance.
    const isLong = otherMs > BUDGET_MS;
    const starting = this.#scanGates.reduce((sum, { waiting }, sizeClass) => (isLong || sizeClass === 0 ? sum + waiting : sum), 0);
    this.#arm(Math.max(this.#waiting, isLong ? BUDGET_MS / SLICE_MS : 0) + starting);
  };

  readonly #beginSlice = (): void => {
    if (this.#spentMs >= this.#budgetMs || this.#waiting === 0) return;
    const isBackground = this.#background.length > 0 && (!this.#hasRunBackground || this.#slices.size === 0);
    const slice = isBackground ? undefined : this.#slices.take();
    const startMs = this.clock.monotonicMs();
    this.#running = { slice, startMs, mark: this.mark(startMs) };
    if (slice === undefined) {
      this.#hasRunBackground = true;
      this.#background.shift()?.();
    } else {
      this.observer?.onWaited("slice", startMs - slice.sinceMs);
      slice.run();
    }
  };

  readonly #endSlice = (): void => {
    if (this.#running === undefined) return;
    const { slice, startMs, mark } = this.#running;
    this.#running = undefined;
    this.#sliceEndedMs = this.clock.monotonicMs();
    const ms = this.#sliceEndedMs - startMs;
    // A long step of background work must leave time for clients.
    this.#spentMs += slice === undefined ? Math.min(ms, SLICE_MS) : ms;
    if (slice !== undefined) this.chargeSince(slice.flow, mark, slice.client);
    this.#leaveGates();
  };

  #leaveGates(): void {
    if (this.#encoding.length === 0) return;
    this.#encoding = this.#encoding.filter(({ call, gate }) => {
      if (this.#pausedCalls.has(call) || this.#lentCalls.has(call)) return true;
      if (gate.waiting > 0 && signalOf(call)?.aborted === true) gate.onDropped();
      gate.leave();
      return false;
    });
  }
}
