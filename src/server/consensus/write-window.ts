/**
 * Limits the client writes that are in Raft. The log has one order, so only writes that still wait
 * here can be overtaken by those of a quiet client.
 *
 * Invariants: the writes of one connection and user are proposed in their order, and a write that
 * ends while it waits is never proposed.
 */
import type { Flow } from "../../base/scheduler/flow.ts";
import { Gate, type GateTicket } from "../../base/scheduler/gate.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { RaftRequest } from "./raft-request.ts";

/** In small writes. They keep a cluster busy whose commit takes up to `COMMIT_MS`. */
export const WINDOW_WRITES = 512;
const COMMIT_MS = 10;
/** The window grows with the commit time of slow disks and distant members, up to this factor. */
const GROWTH_MAX = 8;
/** So many bytes, or operations of a transaction, cost as much as one small write. */
const WRITE_BYTES = 8192;
const WRITE_OPS = 4;
/** The CPU time of a small write. Batching prevents measuring it for each client. */
const WRITE_MS = 0.02;

export interface WindowPlace {
  readonly weight: number;
  /** Defined while it waits. */
  ticket: GateTicket | undefined;
  /** When it entered an empty window. Only such a write shows the commit time without queueing. */
  readonly aloneSinceMs: number | undefined;
}

export class WriteWindow {
  readonly #scheduler: Scheduler;
  readonly #gate: Gate;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
    this.#gate = new Gate(scheduler, "write", { capacity: WINDOW_WRITES, keepsOrder: true });
  }

  /** Undefined if the write must `wait`. */
  tryEnter(flow: Flow, weight: number): WindowPlace | undefined {
    if (!this.#gate.tryEnter(flow, weight)) return undefined;
    this.#scheduler.charge(flow, weight * WRITE_MS);
    return { weight, ticket: undefined, aloneSinceMs: this.#gate.used === weight ? this.#scheduler.clock.monotonicMs() : undefined };
  }

  wait(flow: Flow, weight: number, propose: () => void): WindowPlace {
    const ticket = this.#gate.wait(flow, weight, () => {
      place.ticket = undefined;
      this.#scheduler.charge(flow, weight * WRITE_MS, ticket.client);
      propose();
    });
    const place: WindowPlace = { weight, ticket, aloneSinceMs: undefined };
    return place;
  }

  /** Call it once, when the write has been applied or has failed. */
  leave({ weight, ticket, aloneSinceMs }: WindowPlace): void {
    const gate = this.#gate;
    if (aloneSinceMs !== undefined) {
      const growth = Math.min(GROWTH_MAX, Math.max(1, (this.#scheduler.clock.monotonicMs() - aloneSinceMs) / COMMIT_MS));
      // One slow commit proves little.
      gate.capacity = Math.min(growth * WINDOW_WRITES, 1.25 * gate.capacity);
    }
    if (ticket === undefined) gate.leave(weight);
    else gate.drop(ticket);
  }
}

/** The cost of a request of that encoded size, in small writes. */
export function weightOf(request: RaftRequest, bytes: number): number {
  const ops = request.kind === "txn" ? Math.max(request.body.success.length, request.body.failure.length) : 0;
  return 1 + Math.floor(bytes / WRITE_BYTES + ops / WRITE_OPS);
}
