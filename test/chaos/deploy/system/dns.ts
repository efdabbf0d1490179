/** DNS with caches: a response shows the records as they were some time ago. */
import type { Dice } from "../../sim/dice.ts";
import type { Scheduler } from "../../sim/scheduler.ts";
import type { Host } from "./container.ts";

export const DNS_AGE_MS_MAX = 10_000;

interface DnsRecord {
  readonly name: string;
  readonly address: string;
  readonly fromMs: number;
  untilMs: number;
}

export class Dns {
  /** Each response is between half this old and this old, so two in a row may disagree. */
  ageMs = 0;
  isDown = false;
  readonly #scheduler: Scheduler;
  readonly #dice: Dice;
  #records: DnsRecord[] = [];

  constructor(scheduler: Scheduler, dice: Dice) {
    this.#scheduler = scheduler;
    this.#dice = dice;
  }

  /** Returns the function that withdraws the record. */
  publish(name: string, address: string): () => void {
    const { now } = this.#scheduler;
    const record: DnsRecord = { name, address, fromMs: now, untilMs: Infinity };
    this.#records = [...this.#records.filter(({ untilMs }) => untilMs >= now - DNS_AGE_MS_MAX), record];
    return () => {
      record.untilMs = Math.min(record.untilMs, this.#scheduler.now);
    };
  }

  resolve(name: string, { visibleAddresses }: Host): readonly string[] {
    if (this.isDown) return [];
    const atMs = this.#scheduler.now - (this.ageMs * this.#dice.between(50, 100)) / 100;
    const records = this.#records.filter((record) => record.name === name && record.fromMs <= atMs && atMs < record.untilMs);
    return this.#dice.shuffled(records.map(({ address }) => address).filter((address) => visibleAddresses?.includes(address) ?? true));
  }
}
