/**
 * Limits the client writes that are in Raft. The log has one order, so only writes that still wait
 * here can be overtaken by those of a quiet client. Beside such a client, on any member, the window
 * narrows (`window-size.ts`).
 *
 * Invariants:
 * 1. The writes of one connection and user are proposed in their order.
 * 2. A write that ends while it waits is never proposed.
 * 3. A write delays others for two ticks at most, because it may have been lost on its way.
 * 4. The window narrows only for a quiet writer, so a client that is alone keeps its rate.
 */
import type { DeleteRangeRequest, TxnRequest } from "../../api/index.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Flow } from "../../base/scheduler/flow.ts";
import { Gate, type GateTicket } from "../../base/scheduler/gate.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { RaftRequest } from "./raft-request.ts";
import { WindowSize, WRITE_MS } from "./window-size.ts";
import { Writers } from "./writers.ts";

export const TICK_MS = 250;
const SHEDDING_MS = 10_000;
/** So many bytes, operations of a transaction, or scanned keys cost as much as one small write. */
const ONE_WRITE = { bytes: 8192, ops: 4, keys: 64 };
const NEVER = Number.POSITIVE_INFINITY;

/** The weight that entered between two ticks, and that still counts. */
interface Period {
  weight: number;
}

export interface WindowPlace {
  readonly weight: number;
  /** Defined while it waits. */
  ticket: GateTicket | undefined;
  period: Period | undefined;
  enteredMs: number;
  /** For a write that had to wait: when half of its time is used. */
  halfTimeMs: number;
  /** Only a write that enters an empty window shows the commit time without queueing. */
  isAlone: boolean;
}

export interface WriteWindowOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  scannedKeys(request: TxnRequest | DeleteRangeRequest): number;
}

export class WriteWindow {
  readonly #options: WriteWindowOptions;
  readonly #gate: Gate;
  #current: Period = { weight: 0 };
  #previous: Period = { weight: 0 };
  /** Runs while writes wait. */
  #tick: Timer | undefined;
  #shedsUntilMs = 0;
  readonly #writers = new Writers();
  readonly #size = new WindowSize();
  /** The weight that was applied since the tick began. */
  #applied = 0;

  constructor(options: WriteWindowOptions) {
    this.#options = options;
    this.#gate = new Gate(options.scheduler, "write", { capacity: this.#size.wide, keepsOrder: true });
  }

  /** The cost of a request of that encoded size, in small writes. */
  weightOf(request: RaftRequest, bytes: number): number {
    const keys = request.kind === "txn" || request.kind === "delete-range" ? this.#options.scannedKeys(request.body) : 0;
    return weigh(request, bytes, keys);
  }

  /** Call it for each applied request of another member. */
  onOtherRequest(request: RaftRequest, bytes: number): void {
    const { kind, username } = request;
    if (kind === "put" || kind === "txn" || kind === "delete-range") this.#writers.add(username, weigh(request, bytes, 0));
  }

  /** Undefined if the write must `wait`. */
  tryEnter(flow: Flow, weight: number, nowMs: number): WindowPlace | undefined {
    this.#resize(nowMs);
    this.#writers.add(flow.client, weight);
    if (!this.#gate.tryEnter(flow, weight)) return undefined;
    this.#options.scheduler.charge(flow, weight * WRITE_MS);
    this.#current.weight += weight;
    return { weight, ticket: undefined, period: this.#current, enteredMs: nowMs, halfTimeMs: NEVER, isAlone: this.#gate.used === weight };
  }

  /**
   * Under a lasting overload, every write would enter just before `deadlineMs`, and none would be
   * acknowledged. Once a write has expired, those that have used half of their time are therefore
   * too late for a while, and `onEntered` must fail them.
   */
  wait(flow: Flow, weight: number, deadlineMs: number, onEntered: (waitedMs: number, isTooLate: boolean) => void): WindowPlace {
    const { clock, scheduler } = this.#options;
    const ticket = this.#gate.wait(flow, weight, () => {
      place.ticket = undefined;
      place.period = this.#current;
      place.enteredMs = clock.monotonicMs();
      // Unless it fills the window, the writes that waited after it share its commit.
      place.isAlone = this.#gate.used === weight && weight >= this.#gate.capacity;
      this.#current.weight += weight;
      const waitedMs = place.enteredMs - ticket.sinceMs;
      const isTooLate = place.enteredMs < this.#shedsUntilMs && place.enteredMs > place.halfTimeMs;
      // Shedding must not prolong itself.
      if (isTooLate) place.halfTimeMs = NEVER;
      if (isTooLate) scheduler.observer?.onDropped("write");
      else scheduler.charge(flow, weight * WRITE_MS, ticket.client);
      onEntered(waitedMs, isTooLate);
    });
    const place: WindowPlace = {
      weight,
      ticket,
      period: undefined,
      enteredMs: 0,
      halfTimeMs: (ticket.sinceMs + deadlineMs) / 2,
      isAlone: false,
    };
    if (this.#tick === undefined) this.#applied = 0;
    this.#tick ??= clock.timer(TICK_MS, this.#onTick);
    return place;
  }

  /** Call it once, when the write has been applied or has failed. */
  leave(place: WindowPlace, isApplied: boolean): void {
    const { weight, ticket, period } = place;
    const nowMs = this.#options.clock.monotonicMs();
    if (isApplied) {
      this.#applied += weight;
      this.#size.onApplied(nowMs - place.enteredMs, weight, place.isAlone);
      // A probe must end even if no further write arrives.
      if (place.isAlone) this.#resize(nowMs);
    } else if (nowMs > place.halfTimeMs) this.#shedsUntilMs = nowMs + SHEDDING_MS;
    if (ticket !== undefined) this.#gate.drop(ticket);
    else if (period === this.#current || period === this.#previous) {
      period.weight -= weight;
      this.#gate.leave(weight);
    }
  }

  stop(): void {
    this.#tick?.cancel();
  }

  #resize(nowMs: number): void {
    const gate = this.#gate;
    gate.capacity = this.#writers.includeQuiet(nowMs) ? this.#size.narrow(gate.used, this.#options.clock.wallMs()) : this.#size.wide;
  }

  readonly #onTick = (): void => {
    this.#size.writesPerMs = this.#gate.waiting > 0 ? this.#applied / TICK_MS : undefined;
    this.#applied = 0;
    this.#gate.leave(this.#previous.weight);
    this.#previous = this.#current;
    this.#current = { weight: 0 };
    this.#tick = this.#gate.waiting > 0 ? this.#options.clock.timer(TICK_MS, this.#onTick) : undefined;
  };
}

function weigh(request: RaftRequest, bytes: number, scannedKeys: number): number {
  const ops = request.kind === "txn" ? Math.max(request.body.success.length, request.body.failure.length) : 0;
  return 1 + Math.floor(bytes / ONE_WRITE.bytes + ops / ONE_WRITE.ops + scannedKeys / ONE_WRITE.keys);
}
