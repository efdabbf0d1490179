/** A thin slice of `npm run sweep -- --starts`, and proof that it would notice. */
import { expect, test } from "vitest";
import type { PlanName } from "../../../../src/server/start/decide.ts";
import { loadStartSweep } from "./load.ts";

const { START_SCENARIOS, sweepStart } = await loadStartSweep([]);

/** A new plan does not compile until it is here, and then needs a scenario. */
const PLANS: Record<Exclude<PlanName, "wait" | "prepare" | "reject">, true> = {
  ...{ found: true, join: true, heal: true, restart: true, force: true, "take-over": true },
  ...{ "clear restore": true, "clear former-member": true },
  ...{ "recover begin": true, "recover save": true, "recover give-up": true, "recover found": true },
};

test("the start sweep has a scenario for every plan", () => {
  expect(new Set(Object.values(START_SCENARIOS).flatMap(({ plans }) => plans))).toEqual(new Set(Object.keys(PLANS)));
});

test.each(Object.keys(START_SCENARIOS))("%s survives kills and power losses", async (name) => {
  const { plans, checked, violations } = await sweepStart(name, { seed: 1, every: 7, powerLosses: 2 });
  expect(violations).toEqual([]);
  expect(plans).toEqual(START_SCENARIOS[name]?.plans);
  expect(checked).toBeGreaterThan(5);
});

test.each([
  ["recovery-snapshot-not-synced", "a recovery from a survivor", "power-loss"],
  ["heal-marker-inverted", "an outdated log", "is not in quarantine"],
  ["force-spares-half", "a forced start beside half of the voters", "spared"],
])("the start sweep detects %s", async (mutant, name, message) => {
  const { violations } = await (await loadStartSweep([mutant])).sweepStart(name, { seed: 1, every: 7, powerLosses: 2, stopAtFirst: true });
  expect(violations).toEqual([expect.stringContaining(message)]);
});
