import type { Ticket } from "../scheduler/fair-queue.ts";
import type { Flow } from "../scheduler/flow.ts";

/** Undefined for the member itself, and for callers in its process. */
export type Owner = Ticket | undefined;

/** The bytes that each client and each of its flows holds. */
export class Holdings {
  readonly #bytes = new Map<Flow | string | undefined, number>();

  ofClient(owner: Owner): number {
    return this.#bytes.get(owner?.client) ?? 0;
  }

  ofFlow(owner: Owner): number {
    return this.#bytes.get(owner?.flow) ?? 0;
  }

  /** Negative if `a` holds less than `b`. */
  compare(a: Owner, b: Owner): number {
    return this.ofClient(a) - this.ofClient(b) || this.ofFlow(a) - this.ofFlow(b);
  }

  add(owner: Owner, change: number): void {
    if (owner === undefined) return;
    for (const key of [owner.client, owner.flow]) {
      const bytes = (this.#bytes.get(key) ?? 0) + change;
      if (bytes === 0) this.#bytes.delete(key);
      else this.#bytes.set(key, bytes);
    }
  }
}
