/**
 * What the console costs a member in memory. Members of the same age stand side by side: what a
 * start has used is given back over minutes.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { residentBytes } from "../../support/server-process.ts";
import type { Report } from "../run/report.ts";
import { median } from "../run/samples.ts";
import type { Target } from "../run/targets.ts";
import { Visitors } from "./people.ts";
import type { Visit } from "./visit.ts";

/** Of each kind of empty member: the difference is smaller than that between two of them. */
const EMPTY = 3;
const PARTS = ["VmRSS", "RssAnon"] as const;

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
    // The rest is mapped files, which stay resident for as long as the system has
    // no other use for the memory.
    const table = report.table(`Memory after ${durationMs / 60_000} minutes, MB`, ["", "resident", "more", "not of files", "more"]);
    const row = (name: string, some: readonly Target[], others: readonly Target[]): void =>
      table.row([name, ...PARTS.flatMap((part) => [megabytes(some, part), megabytes(some, part) - megabytes(others, part)])]);
    row("empty, --console off", off, off);
    row("empty, nobody looks", on, off);
    for (const [n, one] of filled.entries()) row(`filled, ${companies[n]?.length} browse`, [one], filled.slice(0, 1));
  } finally {
    for (const one of visitors) one.close();
    for (const one of all) await one.close();
  }
}

function megabytes(members: readonly Target[], part: (typeof PARTS)[number]): number {
  return median(members.map(({ first }) => residentBytes(first.process?.pid ?? 0, part))) / 1e6;
}
