/**
 * Authenticates WebSockets. Browsers cannot set headers on them, so the page first gets a ticket
 * with an HTTP call. The socket that presents the ticket acts as that caller.
 */
import { randomUUID } from "node:crypto";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import type { TicketResponse } from "../../ui/contract.ts";
import type { Caller } from "../console.contract.ts";
import type { ConsoleParts } from "./gate.ts";

const TICKET_MS = 10_000;
const TICKETS_MAX = 1000;

export interface Ticket {
  readonly caller: Caller;
  /**
   * Whether authentication was enabled when the ticket was issued. Admission depends on it
   * (`--console auto`, `--host-whitelist`), so the socket closes when it changes.
   */
  readonly withUsers: boolean;
  readonly untilMs: number;
}

export class Tickets {
  readonly #parts: Pick<ConsoleParts, "clock" | "authEnabled">;
  /** In order of expiry. */
  readonly #tickets = new Map<string, Ticket>();

  constructor(parts: Pick<ConsoleParts, "clock" | "authEnabled">) {
    this.#parts = parts;
  }

  /** @throws console-busy */
  give({ token, commonName, caller }: Caller): TicketResponse {
    const nowMs = this.#parts.clock.monotonicMs();
    for (const [name, { untilMs }] of this.#tickets) {
      if (untilMs > nowMs) break;
      this.#tickets.delete(name);
    }
    if (this.#tickets.size >= TICKETS_MAX)
      throw new EtcdError("console-busy", GrpcCode.ResourceExhausted, "too many unused WebSocket tickets; try again");
    const ticket = randomUUID();
    this.#tickets.set(ticket, { caller: { token, commonName, caller }, withUsers: this.#parts.authEnabled(), untilMs: nowMs + TICKET_MS });
    return { ticket };
  }

  /** Redeems a ticket once. Returns undefined if it is unknown or expired. */
  take(name: string): Ticket | undefined {
    const ticket = this.#tickets.get(name);
    this.#tickets.delete(name);
    return ticket !== undefined && ticket.untilMs > this.#parts.clock.monotonicMs() ? ticket : undefined;
  }
}
