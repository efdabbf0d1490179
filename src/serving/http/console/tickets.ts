/** Browsers can give sockets no headers: so a call, which has them, gets a ticket, and the socket that shows it is theirs who called. */
import { randomUUID } from "node:crypto";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import type { TicketAnswer } from "../../../console/contract.ts";
import type { Caller } from "../../../server/console/console.contract.ts";
import type { ConsoleParts } from "./door.ts";

const TICKET_MS = 10_000;
const TICKETS_MAX = 1000;

export interface Ticket {
  readonly caller: Caller;
  /** Whether users were enabled. Who is let in at all depends on it (`--console auto`, `--host-whitelist`), so a socket ends when it changes. */
  readonly withUsers: boolean;
  readonly untilMs: number;
}

export class Tickets {
  readonly #parts: Pick<ConsoleParts, "clock" | "authEnabled">;
  /** In the order of their ends. */
  readonly #tickets = new Map<string, Ticket>();

  constructor(parts: Pick<ConsoleParts, "clock" | "authEnabled">) {
    this.#parts = parts;
  }

  /** @throws console-busy */
  give({ token, commonName, caller }: Caller): TicketAnswer {
    const nowMs = this.#parts.clock.monotonicMs();
    for (const [name, { untilMs }] of this.#tickets) {
      if (untilMs > nowMs) break;
      this.#tickets.delete(name);
    }
    if (this.#tickets.size >= TICKETS_MAX)
      throw new EtcdError("console-busy", GrpcCode.ResourceExhausted, "too many tickets are waiting to be used; try again");
    const ticket = randomUUID();
    this.#tickets.set(ticket, { caller: { token, commonName, caller }, withUsers: this.#parts.authEnabled(), untilMs: nowMs + TICKET_MS });
    return { ticket };
  }

  /** Once; undefined if it is no good one. */
  take(name: string): Ticket | undefined {
    const ticket = this.#tickets.get(name);
    this.#tickets.delete(name);
    return ticket !== undefined && ticket.untilMs > this.#parts.clock.monotonicMs() ? ticket : undefined;
  }
}
