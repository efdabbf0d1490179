/** How often a random plan has each of the faults that are drawn independently of the others. */
import type { Dice } from "./dice.ts";
import type { PlanOptions } from "./plan.ts";

/** Percent of the seeds. */
const SHARES = {
  "hung-disk": 20,
  "slow-apply": 25,
  "slow-reads": 25,
  "lose-log": 20,
  wipe: 20,
  "roll-back": 25,
  restore: 12,
  clone: 10,
  "lose-identity": 15,
} as const;

/** A plan that names its faults has exactly those. */
export function isDrawn(kind: keyof typeof SHARES, dice: Dice, { faults }: PlanOptions): boolean {
  return faults === undefined ? dice.percent(SHARES[kind]) : faults.includes(kind);
}
