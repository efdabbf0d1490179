/** The last hour of a member in numbers: a ring of readings, which costs the same however long it runs. Rates and quantiles are worked out when somebody asks. */
import type { SeriesName } from "../../console/contract.ts";

export const READING_MS = 5000;
/** An hour, and the reading before it. */
const PLACES = 721;

/** What a member's readings consist of. */
export interface Instruments {
  /** As they stand. */
  readonly gauges: readonly SeriesName[];
  /** Since the start; told per second. */
  readonly counters: readonly SeriesName[];
  /** Told by quantiles of what was measured since the reading before. `bounds` are the upper ones of the buckets but the last. */
  readonly histograms: readonly { readonly quantiles: Readonly<Partial<Record<SeriesName, number>>>; readonly bounds: ArrayLike<number> }[];
}

/** In the order of the {@link Instruments}. */
export interface Reading {
  readonly gauges: ArrayLike<number>;
  readonly counters: ArrayLike<number>;
  /** How many fell into each bucket since the start. */
  readonly histograms: readonly ArrayLike<number>[];
}

export interface SeriesImage {
  readonly times: readonly number[];
  readonly series: Readonly<Partial<Record<SeriesName, readonly (number | null)[]>>>;
}

export class SeriesRing {
  readonly #instruments: Instruments;
  /** Of one reading: its time, gauges, counters and buckets. */
  readonly #width: number;
  readonly #numbers: Float64Array;
  #count = 0;

  constructor(instruments: Instruments) {
    const { gauges, counters, histograms } = instruments;
    this.#instruments = instruments;
    this.#width = histograms.reduce((sum, { bounds }) => sum + bounds.length + 1, 1 + gauges.length + counters.length);
    this.#numbers = new Float64Array(PLACES * this.#width);
  }

  add({ gauges, counters, histograms }: Reading, timeMs: number): void {
    let at = this.#placeOf(this.#count);
    for (const numbers of [[timeMs], gauges, counters, ...histograms]) {
      this.#numbers.set(numbers, at);
      at += numbers.length;
    }
    this.#count += 1;
  }

  /** Readings after that time, oldest first: of those series, or of all. */
  after(timeMs: number, names?: readonly unknown[]): SeriesImage {
    const { gauges, counters, histograms } = this.#instruments;
    const readings: number[] = [];
    for (let n = Math.max(0, this.#count - PLACES + 1); n < this.#count; n += 1) if (this.#at(n, 0) > timeMs) readings.push(n);
    const series: Partial<Record<SeriesName, (number | null)[]>> = {};
    const tell = (name: SeriesName, of: (n: number) => number): void => {
      if (names?.includes(name) !== false) series[name] = readings.map((n) => shortened(of(n)));
    };
    let column = 1;
    for (const name of gauges) {
      tell(name, (n) => this.#at(n, column));
      column += 1;
    }
    for (const name of counters) {
      tell(name, (n) => (1000 * this.#grown(n, column)) / this.#grown(n, 0));
      column += 1;
    }
    for (const { quantiles, bounds } of histograms) {
      for (const [name, share] of Object.entries(quantiles)) tell(name as SeriesName, (n) => this.#quantile(n, column, bounds, share));
      column += bounds.length + 1;
    }
    return { times: readings.map((n) => this.#at(n, 0)), series };
  }

  #placeOf(reading: number): number {
    return (reading % PLACES) * this.#width;
  }

  #at(reading: number, column: number): number {
    return this.#numbers[this.#placeOf(reading) + column] as number;
  }

  /** Since the reading before; NaN for the first. A member that began anew counts from nothing. */
  #grown(reading: number, column: number): number {
    return reading === 0 ? Number.NaN : Math.max(0, this.#at(reading, column) - this.#at(reading - 1, column));
  }

  /** The bound below which that share lies; NaN if there was nothing. What is above all bounds counts as the last one. */
  #quantile(reading: number, column: number, bounds: ArrayLike<number>, share: number): number {
    if (reading === 0) return Number.NaN;
    const numbers = this.#numbers;
    const now = this.#placeOf(reading) + column;
    const before = this.#placeOf(reading - 1) + column;
    const grown = (bucket: number): number => (numbers[now + bucket] as number) - (numbers[before + bucket] as number);
    let total = 0;
    for (let bucket = 0; bucket <= bounds.length; bucket += 1) total += grown(bucket);
    if (total <= 0) return Number.NaN;
    let bucket = 0;
    for (let below = grown(0); below < share * total && bucket < bounds.length - 1; below += grown(bucket)) bucket += 1;
    return bounds[bucket] as number;
  }
}

/** Writing all the digits of fractions is most of what an answer costs. */
function shortened(value: number): number | null {
  return Number.isFinite(value) ? Math.round(value * 1e6) / 1e6 : null;
}
