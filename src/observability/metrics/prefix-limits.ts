/** The metrics of limited prefixes. */
import { Family, Gauge, type MetricFamily } from "./text.ts";

export interface LimitedPrefix {
  readonly prefix: string;
  readonly keys: number;
  /** Includes the history. */
  readonly bytes: number;
  readonly historyBytes: number;
  /** Infinite if there is no such limit. */
  readonly bytesMax: number;
  readonly keysMax: number;
  readonly rejections: number;
}

type Definition = readonly [name: string, help: string, read: (limited: LimitedPrefix) => number];

const DEFINITIONS: readonly Definition[] = [
  ["holdfast_prefix_bytes", "The space of a limited prefix, including its history.", ({ bytes }) => bytes],
  ["holdfast_prefix_history_bytes", "The part of that space that a compaction can free.", ({ historyBytes }) => historyBytes],
  ["holdfast_prefix_keys", "The keys of a limited prefix.", ({ keys }) => keys],
  ["holdfast_prefix_limit_bytes", "The prefix's limit of bytes, if it has one.", ({ bytesMax }) => bytesMax],
  ["holdfast_prefix_limit_keys", "The prefix's limit of keys, if it has one.", ({ keysMax }) => keysMax],
  [
    "holdfast_prefix_limit_used_ratio",
    "The used share of the closer limit. Writes are rejected at 1.",
    ({ bytes, bytesMax, keys, keysMax }) => Math.max(bytes / bytesMax, keys / keysMax),
  ],
  ["holdfast_prefix_rejections_total", "Writes that this member has rejected at the prefix's limit.", ({ rejections }) => rejections],
];

class PrefixFamily extends Family<Gauge> {
  readonly #read: Definition[2];
  readonly #source: () => readonly LimitedPrefix[];
  #prefixes: readonly string[] = [];

  constructor([name, help, read]: Definition, source: () => readonly LimitedPrefix[]) {
    super({ name, help, type: name.endsWith("_total") ? "counter" : "gauge", labels: ["prefix"] }, () => new Gauge());
    this.#read = read;
    this.#source = source;
  }

  /** Prefixes with one label are summed up. The ratio is their maximum, so that its alert works. */
  update(all: readonly LimitedPrefix[]): void {
    for (const prefix of this.#prefixes) this.remove(prefix);
    this.#prefixes = all.map(({ prefix }) => prefix);
    for (const limited of all) {
      const value = this.#read(limited);
      if (!Number.isFinite(value)) continue;
      const gauge = this.series(limited.prefix);
      gauge.set(this.name.endsWith("_ratio") ? Math.max(gauge.value, value) : gauge.value + value);
    }
  }

  override get(): ReturnType<MetricFamily["get"]> {
    this.update(this.#source());
    return super.get();
  }
}

export class PrefixLimitMetrics {
  readonly #families: readonly PrefixFamily[];
  #source: () => readonly LimitedPrefix[] = () => [];

  constructor(register: <F extends MetricFamily>(family: F) => F) {
    this.#families = DEFINITIONS.map((definition) => register(new PrefixFamily(definition, () => this.#source())));
  }

  bind(source: () => readonly LimitedPrefix[]): void {
    this.#source = source;
  }

  refresh(): void {
    const all = this.#source();
    for (const family of this.#families) family.update(all);
  }
}
