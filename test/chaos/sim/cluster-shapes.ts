/** Varies how the cluster of a plan is formed, how old it is and how its members differ. */
import { Dice, seedFor } from "./dice.ts";
import type { OperatorAction, Plan, PlanOptions } from "./plan.ts";

/** Lasting differences between machines. */
export interface Unevenness {
  /** The machine whose fsyncs take `syncMs`. */
  readonly slowDisk: number;
  readonly syncMs: number;
  /** The machine whose links are slower by `delayMs`. */
  readonly far: number;
  readonly delayMs: number;
}

/** Percent of the seeds. */
const SHARES = { join: 12, old: 15, uneven: 25, noClientUrls: 20 } as const;
const AGING_MS = 20_000;

/** A plan that names its faults has only the traits that it names. */
export function shaped(plan: Plan, options: PlanOptions): Plan {
  let result = plan;
  for (const [number, [trait, shape]] of TRAITS.entries()) {
    const dice = new Dice(seedFor(plan.seed, 71 + number));
    const isDrawn = dice.percent(SHARES[trait]) && options.faults === undefined && options.durationMs === undefined;
    if (options[trait] ?? isDrawn) result = shape(result, dice);
  }
  return result;
}

const TRAITS = [
  ["join", joining],
  ["old", old],
  ["uneven", uneven],
  ["noClientUrls", withoutClientUrls],
] as const;

/** The members change the membership themselves, so the operator leaves it alone. */
function joining(plan: Plan, dice: Dice): Plan {
  if (plan.etcd !== undefined) return plan;
  const operator = plan.operator.filter(({ kind }) => ["move-leader", "defragment", "hash", "backup"].includes(kind));
  return { ...plan, operator, joinFounders: dice.pick([1, Math.min(3, plan.members)]) };
}

/**
 * The faults begin after a period in which founders are replaced and the term rises. The machines
 * have been up for about 2^31 or 2^32 ms, and cross that mark during the run.
 */
function old(plan: Plan, dice: Dice): Plan {
  const aging: OperatorAction[] = [];
  for (let at = 2000; at < AGING_MS; at += 300) {
    const replaces = plan.members >= 3 && plan.joinFounders === undefined && (at === 8000 || at === 14_000);
    aging.push({ kind: replaces ? "replace" : "move-leader", at, target: "follower" });
  }
  if (plan.joinFounders === undefined) aging.push({ kind: "promote", at: AGING_MS });
  const later = <T extends { readonly at: number }>(list: readonly T[]): T[] => list.map((one) => ({ ...one, at: one.at + AGING_MS }));
  return {
    ...plan,
    durationMs: plan.durationMs + AGING_MS,
    uptimeMs: dice.pick([2 ** 31, 2 ** 32]) - 100_000,
    faults: later(plan.faults),
    operator: [...aging, ...later(plan.operator)],
  };
}

function uneven(plan: Plan, dice: Dice): Plan {
  const { members, settings } = plan;
  const [slowDisk, far] = [dice.below(members), dice.below(members)];
  return { ...plan, uneven: { slowDisk, syncMs: dice.pick([5, 15]), far, delayMs: settings.electionMs / dice.pick([10, 40]) } };
}

/** As embedded members usually run. Members that join by themselves need client URLs. */
function withoutClientUrls(plan: Plan, dice: Dice): Plan {
  return plan.joinFounders !== undefined ? plan : { ...plan, withoutClientUrls: dice.pick(["all", "all", "odd"]) };
}
