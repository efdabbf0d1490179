/**
 * Estimates which key prefixes get the most requests. Memory is bounded, and most
 * requests cost one counter update. The counts are not Prometheus series, because their labels
 * would be unbounded and would expose key names.
 */
import { latin1Text } from "../../base/bytes/bytes.ts";
import { ClientLoads } from "./client-loads.ts";

/** Above this many names, the less frequent half is dropped. */
const NAMES_MAX = 512;
/** The mean distance between samples grows by one for each this many requests of a period. */
const REQUESTS_PER_STEP = 512;
/** Longer prefixes are cut. */
const PREFIX_BYTES_MAX = 64;
const SLASH = 0x2f;

export type Counts = ReadonlyMap<string, number>;

/** Counts names from samples. The counts are exact for the first requests of a period. */
export class SampledCounts {
  #counts = new Map<string, number>();
  #requests = 0;
  #sampledAt = 0;
  #nextAt = 1;
  /** A varying distance keeps a periodic workload from hiding between the samples. */
  #jitter = 1;

  /** Call it once per request. Returns the weight to {@link add}, or 0 to skip this request. */
  sample(): number {
    this.#requests += 1;
    if (this.#requests < this.#nextAt) return 0;
    const weight = this.#requests - this.#sampledAt;
    this.#jitter = (Math.imul(this.#jitter, 1_103_515_245) + 12_345) & 0x3fffffff;
    this.#sampledAt = this.#requests;
    this.#nextAt = this.#requests + 1 + ((this.#jitter >> 8) % (1 + 2 * Math.floor(this.#requests / REQUESTS_PER_STEP)));
    return weight;
  }

  add(name: string, weight: number): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + weight);
    if (this.#counts.size > NAMES_MAX) this.#counts = new Map([...this.#counts].sort((a, b) => b[1] - a[1]).slice(0, NAMES_MAX / 2));
  }

  get counts(): Counts {
    return this.#counts;
  }

  /** Returns the counts and begins a new period. */
  take(): Counts {
    const counts = this.#counts;
    this.#counts = new Map();
    [this.#requests, this.#sampledAt, this.#nextAt] = [0, 0, 1];
    return counts;
  }
}

export class TrafficCounts {
  /** By key prefix, with one character per byte: see {@link countKey}. */
  readonly reads = new SampledCounts();
  readonly writes = new SampledCounts();
  readonly clients = new ClientLoads();
}

/**
 * Counts a key under its first folder and, if it has one, under its second: "/a/b/c/d" counts for
 * "/a/" and "/a/b/". A key outside any folder counts for itself.
 */
export function countKey(counts: SampledCounts, key: Uint8Array): void {
  const weight = counts.sample();
  if (weight === 0) return;
  const start = key.subarray(0, PREFIX_BYTES_MAX);
  const first = start.indexOf(SLASH, 1) + 1;
  counts.add(latin1Text(first === 0 ? start : start.subarray(0, first)), weight);
  const second = first === 0 ? 0 : start.indexOf(SLASH, first) + 1;
  if (second > 0) counts.add(latin1Text(start.subarray(0, second)), weight);
}
