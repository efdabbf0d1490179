/** What the console costs a member in memory. Members of the same age stand side by side: what a start has used is given back over minutes. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Report } from "../run/report.ts";
import { median } from "../run/samples.ts";
import type { Target } from "../run/targets.ts";
import { Visitors } from "./people.ts";
import type { Visit } from "./visit.ts";

/** Of each kind of empty member: the difference is smaller than that between two of them. */
const EMPTY = 3;

export interface MemoryOptions {
  /** Makes the `n`th member, with that `--console`. */
  readonly member: (n: number, mode: string) => Target;
  readonly fill: (member: Target) => Promise<void>;
  readonly visits: readonly Visit[];
  readonly durationMs: number;
}

export async function memory({ member, fill, visits, durationMs }: MemoryOptions, report: Report): Promise<void> {
  const companies = [[], visits.slice(-1), visits];
  const filled = companies.map((_, n) => member(n, "on"));
  const [off = [], on = []] = ["off", "on"].map((mode, kind) =>
    Array.from({ length: EMPTY }, (_, n) => member(filled.length + kind * EMPTY + n, mode)),
  );
  const all = [...filled, ...off, ...on];
  const visitors = companies.map(() => new Visitors());
  try {
    for (const one of filled) {
      await fill(one);
      await one.stopAll();
    }
    for (const one of all) await one.startAll();
    const browsing = companies.map((some, n) => visitors[n]?.come({ url: filled[n]?.urls[0] as string, visits: some, durationMs }));
    await Promise.all([sleep(durationMs), ...browsing]);
    const megabytes = (some: readonly Target[]): number => median(some.map((one) => one.residentBytes())) / 1e6;
    const table = report.table(`Resident memory after ${durationMs / 60_000} minutes`, ["", "MB", "more"]);
    table.row(["empty, --console off", megabytes(off)]);
    table.row(["empty, nobody looks", megabytes(on), megabytes(on) - megabytes(off)]);
    for (const [n, one] of filled.entries())
      table.row([`filled, ${companies[n]?.length} browse`, megabytes([one]), megabytes([one]) - megabytes(filled.slice(0, 1))]);
  } finally {
    for (const one of visitors) one.close();
    for (const one of all) await one.close();
  }
}
