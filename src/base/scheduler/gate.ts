/**
 * Limits how much work of one kind is in progress, so that work finishes before more starts. The
 * rest waits in a fair queue, where it costs no time and is dropped if its caller gives up.
 *
 * Once callers give up, the oldest calls would expire soon after their start, and none would
 * finish. A gate that need not keep the order therefore serves the newest first for a while.
 */
import { type AnySignal, addAbortListener, removeAbortListener } from "../async/abort-listeners.ts";
import { tooManyBytes } from "../async/byte-pool.ts";
import type { Clock } from "../clock.ts";
import { FairQueue, type Ticket } from "./fair-queue.ts";
import type { Flow } from "./flow.ts";
import type { UsageLedger } from "./usage-ledger.ts";

/** Beyond it, only a flow that has no waiting work may add some. */
const GATE_WAITING_MAX = 100_000;
const NEWEST_FIRST_MS = 1000;
/** While others wait, a client that has no waiting work may exceed the capacity by this factor. */
const RESERVE = 1.25;

export const QUEUES = ["slice", "scan", "write", "forward", "handshake"] as const;
export type QueueName = (typeof QUEUES)[number];

export interface QueueObserver {
  onWaited(queue: QueueName, ms: number): void;
  onDropped(queue: QueueName): void;
}

export interface GateParts {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly ledger: UsageLedger;
  readonly observer: QueueObserver | undefined;
}

export interface GateTicket extends Ticket {
  readonly weight: number;
  readonly sinceMs: number;
  readonly start: () => void;
}

export class Gate {
  /** Work starts while less than this weight is in progress. */
  capacity: number;
  used = 0;
  readonly #parts: GateParts;
  readonly #name: QueueName;
  readonly #keepsOrder: boolean;
  readonly #queue: FairQueue<GateTicket>;
  #droppedMs = Number.NEGATIVE_INFINITY;
  /** The weight that has passed the queue since work last started from it. */
  #passes = 0;
  #willServe = false;

  constructor(parts: GateParts, name: QueueName, { capacity, keepsOrder = false }: { capacity: number; keepsOrder?: boolean }) {
    this.#parts = parts;
    this.#name = name;
    this.#keepsOrder = keepsOrder;
    this.#queue = new FairQueue(parts.ledger);
    this.capacity = capacity;
  }

  get waiting(): number {
    return this.#queue.size;
  }

  tryEnter(flow: Flow, weight = 1): boolean {
    if (this.used >= this.#limitFor(flow)) return false;
    this.used += weight;
    this.#passes = this.#queue.size === 0 ? 0 : this.#passes + weight;
    return true;
  }

  /** For work that `tryEnter` has rejected. The caller bounds the number of its tickets. */
  wait(flow: Flow, weight: number, start: () => void): GateTicket {
    const ticket: GateTicket = { flow, client: flow.client, weight, sinceMs: this.#parts.clock.monotonicMs(), start };
    this.#queue.add(ticket);
    return ticket;
  }

  drop(ticket: GateTicket): void {
    if (this.#queue.delete(ticket)) this.onDropped();
  }

  /** Also for work that has started too late to finish. */
  onDropped(): void {
    this.#droppedMs = this.#parts.clock.monotonicMs();
    this.#parts.observer?.onDropped(this.#name);
  }

  /** Enters with a weight of 1. Rejects with the reason of `signal`, or with too-many-requests. */
  enter(flow: Flow, signal: AnySignal | undefined): Promise<void> {
    if (signal?.aborted === true) return Promise.reject(signal.reason);
    if (this.tryEnter(flow)) return Promise.resolve();
    if (this.#queue.size >= GATE_WAITING_MAX && this.#queue.has(flow)) {
      this.#parts.observer?.onDropped(this.#name);
      return Promise.reject(tooManyBytes());
    }
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        this.drop(ticket);
        reject(signal?.reason);
      };
      const ticket = this.wait(flow, 1, () => {
        removeAbortListener(signal, onAbort);
        resolve();
      });
      addAbortListener(signal, onAbort);
    });
  }

  /** The next work starts in a microtask, and so never inside the caller. */
  leave(weight = 1): void {
    this.used -= weight;
    if (this.#queue.size === 0 || this.#willServe) return;
    this.#willServe = true;
    void Promise.resolve().then(this.#serve);
  }

  #limitFor(flow: Flow): number {
    if (this.#queue.size === 0) return this.capacity;
    // Work in the reserve could otherwise keep the gate full, and starve the queue.
    return this.#passes >= this.capacity || this.#queue.hasClient(flow) ? 0 : RESERVE * this.capacity;
  }

  readonly #serve = (): void => {
    this.#willServe = false;
    const nowMs = this.#parts.clock.monotonicMs();
    const isNewestFirst = !this.#keepsOrder && nowMs - this.#droppedMs < NEWEST_FIRST_MS;
    while (this.used < this.capacity) {
      const ticket = this.#queue.take(isNewestFirst);
      if (ticket === undefined) return;
      this.used += ticket.weight;
      this.#passes = 0;
      this.#parts.observer?.onWaited(this.#name, nowMs - ticket.sinceMs);
      ticket.start();
    }
  };
}
