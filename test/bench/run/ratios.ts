/** One round of a load on holdfast and on etcd, as figures for the table of all runs. */
import { recordFigure } from "../series/figures.ts";

export interface Measurement {
  readonly perSecond: number;
  readonly p99Ms: number;
  /** CPU time of all members. */
  readonly microsEach: number;
}

export function recordRatios(table: string, row: string, ours: Measurement, theirs: Measurement): void {
  const columns = { "Throughput ratio": "perSecond", "p99 ratio": "p99Ms", "CPU ratio": "microsEach" } as const;
  for (const [column, name] of Object.entries(columns)) recordFigure({ table, row, column, value: ours[name] / theirs[name] });
}
