/**
 * A trial is one more fault at the end of a run, when the cluster is old and healthy again. With a
 * single known fault the simulator can demand progress while the fault lasts.
 */
import { Dice, seedFor } from "./dice.ts";
import type { PlanOptions } from "./plan.ts";

/** Percent of the seeds for the faults that strike every leader in turn (lease-trial.ts). */
const LEASE_SHARES = { "leaders-busy": 4, "leaders-slow": 4, "leaders-move": 5, "leaders-restart": 5 } as const;

export type LeaseTrialKind = keyof typeof LEASE_SHARES;

export function isLeaseTrial(kind: TrialKind): kind is LeaseTrialKind {
  return kind in LEASE_SHARES;
}

/** Percent of the seeds. Those before "all-disks-slow" strike a minority of the voters. */
const SHARES = {
  "hung-disk": 8,
  "slow-disk": 5,
  "slow-apply": 5,
  "disk-full": 3,
  crash: 3,
  pause: 3,
  isolated: 3,
  "cannot-send": 3,
  "cannot-receive": 3,
  "all-disks-slow": 4,
  "majority-wiped": 8,
  ...LEASE_SHARES,
  "voter-rolled-back": 8,
} as const;

export type TrialKind = keyof typeof SHARES;
export const TRIAL_KINDS = Object.keys(SHARES) as readonly TrialKind[];

export interface Trial {
  readonly kind: TrialKind;
  readonly seed: number;
}

/** A plan that names its faults has a trial only if it names that, too. */
export function makeTrial(seed: number, { trial, faults }: PlanOptions): Trial | undefined {
  const dice = new Dice(seedFor(seed, 61));
  const none = 100 - TRIAL_KINDS.reduce<number>((sum, kind) => sum + SHARES[kind], 0);
  const kind = trial ?? (faults === undefined ? dice.weighted({ ...SHARES, none }) : "none");
  return kind === "none" ? undefined : { kind, seed: dice.below(2 ** 31) };
}
