/**
 * A fixed-size ring buffer with the last hour of a member's metrics. Rates and quantiles are
 * computed on request.
 */
import type { SeriesName } from "../../ui/contract.ts";

export const READING_MS = 5000;
/** An hour of samples, plus the preceding one for computing the first rate. */
const SLOTS = 721;

/** The metrics that make up a sample. */
export interface Instruments {
  /** Reported as they are. */
  readonly gauges: readonly SeriesName[];
  /** Cumulative values, reported as rates per second. */
  readonly counters: readonly SeriesName[];
  /**
   * Reported as quantiles of the observations since the previous sample. `bounds` holds the upper
   * bound of every bucket except the last.
   */
  readonly histograms: readonly { readonly quantiles: Readonly<Partial<Record<SeriesName, number>>>; readonly bounds: ArrayLike<number> }[];
}

/** One sample, in the order of the {@link Instruments}. */
export interface Reading {
  readonly gauges: ArrayLike<number>;
  readonly counters: ArrayLike<number>;
  /** The count of each bucket since startup. */
  readonly histograms: readonly ArrayLike<number>[];
}

export interface SeriesImage {
  readonly times: readonly number[];
  readonly series: Readonly<Partial<Record<SeriesName, readonly (number | null)[]>>>;
}

export class SeriesRing {
  readonly #instruments: Instruments;
  /** The number of values per sample: time, gauges, counters and buckets. */
  readonly #width: number;
  readonly #numbers: Float64Array;
  #count = 0;

  constructor(instruments: Instruments) {
    const { gauges, counters, histograms } = instruments;
    this.#instruments = instruments;
    this.#width = histograms.reduce((sum, { bounds }) => sum + bounds.length + 1, 1 + gauges.length + counters.length);
    this.#numbers = new Float64Array(SLOTS * this.#width);
  }

  add({ gauges, counters, histograms }: Reading, timeMs: number): void {
    let at = this.#offsetOf(this.#count);
    for (const numbers of [[timeMs], gauges, counters, ...histograms]) {
      this.#numbers.set(numbers, at);
      at += numbers.length;
    }
    this.#count += 1;
  }

  /** Returns the samples after `timeMs`, oldest first, for the named series or for all. */
  after(timeMs: number, names?: readonly unknown[]): SeriesImage {
    const { gauges, counters, histograms } = this.#instruments;
    const readings: number[] = [];
    for (let n = Math.max(0, this.#count - SLOTS + 1); n < this.#count; n += 1) if (this.#at(n, 0) > timeMs) readings.push(n);
    const series: Partial<Record<SeriesName, (number | null)[]>> = {};
    const addSeries = (name: SeriesName, of: (n: number) => number): void => {
      if (names?.includes(name) !== false) series[name] = readings.map((n) => shortened(of(n)));
    };
    let column = 1;
    for (const name of gauges) {
      addSeries(name, (n) => this.#at(n, column));
      column += 1;
    }
    for (const name of counters) {
      addSeries(name, (n) => (1000 * this.#increase(n, column)) / this.#increase(n, 0));
      column += 1;
    }
    for (const { quantiles, bounds } of histograms) {
      for (const [name, share] of Object.entries(quantiles)) addSeries(name as SeriesName, (n) => this.#quantile(n, column, bounds, share));
      column += bounds.length + 1;
    }
    return { times: readings.map((n) => this.#at(n, 0)), series };
  }

  #offsetOf(reading: number): number {
    return (reading % SLOTS) * this.#width;
  }

  #at(reading: number, column: number): number {
    return this.#numbers[this.#offsetOf(reading) + column] as number;
  }

  /**
   * The increase since the previous sample. NaN for the first sample, and 0 after a counter reset.
   */
  #increase(reading: number, column: number): number {
    return reading === 0 ? Number.NaN : Math.max(0, this.#at(reading, column) - this.#at(reading - 1, column));
  }

  /**
   * The upper bound of the bucket that contains the quantile, or NaN without observations. Values
   * above all bounds count as the last bound.
   */
  #quantile(reading: number, column: number, bounds: ArrayLike<number>, share: number): number {
    if (reading === 0) return Number.NaN;
    const numbers = this.#numbers;
    const now = this.#offsetOf(reading) + column;
    const before = this.#offsetOf(reading - 1) + column;
    const grown = (bucket: number): number => (numbers[now + bucket] as number) - (numbers[before + bucket] as number);
    let total = 0;
    for (let bucket = 0; bucket <= bounds.length; bucket += 1) total += grown(bucket);
    if (total <= 0) return Number.NaN;
    let bucket = 0;
    for (let below = grown(0); below < share * total && bucket < bounds.length - 1; below += grown(bucket)) bucket += 1;
    return bounds[bucket] as number;
  }
}

/** Rounds to six decimals. Serializing long fractions would dominate the cost of a response. */
function shortened(value: number): number | null {
  return Number.isFinite(value) ? Math.round(value * 1e6) / 1e6 : null;
}
