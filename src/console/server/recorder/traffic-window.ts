/** Turns a member's request counts into rates over the last one or two minutes. */

import type { PrefixRate, Traffic } from "../../../api/diagnostics.contract.ts";
import { base64Text, latin1Bytes } from "../../../base/bytes/bytes.ts";
import { costliestClients } from "../../../observability/doctor/index.ts";
import type { Counts, Loads, TrafficCounts } from "../../../observability/metrics/index.ts";

const PERIOD_MS = 60_000;
const LISTED = 20;
/** A second-level folder is listed by itself if it has this share of its parent's requests. */
const OWN_ROW_SHARE = 0.1;

type Kind = "reads" | "writes";

export class TrafficWindow {
  readonly #counts: TrafficCounts;
  #previous: Readonly<Record<Kind, Counts> & { clients: Loads }> | undefined;
  #previousFromMs: number;
  #currentFromMs: number;

  /** `fromMs` is the monotonic time at which the counting began. */
  constructor(counts: TrafficCounts, fromMs: number) {
    this.#counts = counts;
    this.#previousFromMs = fromMs;
    this.#currentFromMs = fromMs;
  }

  /** Call it regularly. It discards the counts of the period before the last. */
  tick(nowMs: number): void {
    if (nowMs - this.#currentFromMs < PERIOD_MS) return;
    const { reads, writes, clients } = this.#counts;
    this.#previous = { reads: reads.take(), writes: writes.take(), clients: clients.take() };
    this.#previousFromMs = this.#currentFromMs;
    this.#currentFromMs = nowMs;
  }

  rates(nowMs: number): Traffic {
    const seconds = Math.max(1, (nowMs - this.#previousFromMs) / 1000);
    const clients = costliestClients(
      [...(this.#previous?.clients ?? []), ...this.#counts.clients.loads].map(([client, { requests, ms, bytes }]) => ({
        client,
        requestsPerSecond: requests / seconds,
        timeShare: ms / 1000 / seconds,
        bytesPerSecond: bytes / seconds,
      })),
    );
    return { prefixes: prefixRates(this.#sum("reads"), this.#sum("writes"), seconds).slice(0, LISTED), clients: clients.slice(0, LISTED) };
  }

  #sum(kind: Kind): Counts {
    const sum = new Map(this.#previous?.[kind]);
    for (const [name, count] of this.#counts[kind].counts) sum.set(name, (sum.get(name) ?? 0) + count);
    return sum;
  }
}

/** Lists busy second-level folders by themselves, and subtracts them from their parents. */
function prefixRates(reads: Counts, writes: Counts, seconds: number): PrefixRate[] {
  const total = (prefix: string): number => (reads.get(prefix) ?? 0) + (writes.get(prefix) ?? 0);
  const rows = new Map<string, { reads: number; writes: number }>();
  // A parent sorts before its children.
  for (const prefix of [...new Set([...reads.keys(), ...writes.keys()])].sort()) {
    const parentName = prefix.slice(0, prefix.indexOf("/", 1) + 1);
    const parent = rows.get(parentName);
    const row = { reads: reads.get(prefix) ?? 0, writes: writes.get(prefix) ?? 0 };
    if (parent !== undefined && parentName !== "") {
      if (total(prefix) < OWN_ROW_SHARE * total(parentName)) continue;
      parent.reads = Math.max(0, parent.reads - row.reads);
      parent.writes = Math.max(0, parent.writes - row.writes);
    }
    rows.set(prefix, row);
  }
  return [...rows]
    .filter(([, row]) => row.reads + row.writes > 0)
    .sort(([, a], [, b]) => b.reads + b.writes - a.reads - a.writes)
    .map(([prefix, row]) => ({
      prefix: base64Text(latin1Bytes(prefix)),
      readsPerSecond: row.reads / seconds,
      writesPerSecond: row.writes / seconds,
    }));
}
