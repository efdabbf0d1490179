import type { Flow, Usage } from "./flow.ts";

const HALF_LIFE_MS = 1000;
const FORGOTTEN_MS = 0.01;

/** Remembers the time that each client and each flow has used in the last few seconds. */
export class UsageLedger {
  readonly #clients = new Map<string, Usage>();
  readonly #flows = new Set<Usage>();
  #decayedMs = 0;

  /** Valid until the client has been idle for some seconds. */
  of(client: string): Usage {
    let usage = this.#clients.get(client);
    if (usage === undefined) {
      usage = { usedMs: 0 };
      this.#clients.set(client, usage);
    }
    return usage;
  }

  charge(client: string, flow: Flow, ms: number): void {
    if (flow.usedMs === 0) this.#flows.add(flow);
    flow.usedMs += ms;
    this.of(client).usedMs += ms;
  }

  decay(nowMs: number): void {
    if (nowMs - this.#decayedMs < HALF_LIFE_MS) return;
    const factor = 0.5 ** ((nowMs - this.#decayedMs) / HALF_LIFE_MS);
    this.#decayedMs = nowMs;
    for (const flow of this.#flows) if (!shrink(flow, factor)) this.#flows.delete(flow);
    for (const [client, usage] of this.#clients) if (!shrink(usage, factor)) this.#clients.delete(client);
  }
}

/** False if nothing is left. */
function shrink(usage: Usage, factor: number): boolean {
  usage.usedMs = usage.usedMs * factor < FORGOTTEN_MS ? 0 : usage.usedMs * factor;
  return usage.usedMs > 0;
}
