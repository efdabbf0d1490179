import { expect, it } from "vitest";
import { amount } from "../../../test/support/amounts.ts";
import type { MemberId } from "../../base/ids.ts";
import { seededRandom } from "../../base/random.ts";
import type { Observation, ObservedMember, Policy, Step } from "../joining/leader/observation.ts";
import { whyNeeded } from "../joining/leader/votes.ts";
import { decide } from "./decide.ts";
import { assertSafeConsent, assertSafeStep } from "./invariants.ts";

const POLICY: Policy = { autopilot: true, maxVoters: 5, deadAfterMs: 300, stableAfterMs: 10, minVoters: 0, maxLearners: 1 };

/** The first value of each is that of a healthy voter. */
const VALUES = {
  ...{ deadMs: [0, 5, 300], workingMs: [10, 0, 5], readyMs: [10, 0], priority: [0, 1, -1, undefined] },
  ...{ presence: ["up", "pending", "lost", "absent"], intent: [undefined, "close", "leave"], movedTo: [undefined, ["http://m0:2380"]] },
  ...Object.fromEntries(["runsAutopilot", "isReady"].map((name) => [name, [true, false]])),
  ...Object.fromEntries(["isLearner", "isCoolingDown", "isHealing", "isOverdue"].map((name) => [name, [false, true]])),
};

function observationOf(differences: readonly Partial<ObservedMember>[]): Observation {
  const healthy = Object.fromEntries(Object.entries(VALUES).map(([name, [value]]) => [name, value]));
  const members = differences.map((one, at) => ({
    ...healthy,
    id: BigInt(at + 1),
    name: `m${at}`,
    peerUrls: [`http://m${at}:2380`],
    ...one,
  }));
  return { leader: 1n as MemberId, members: members as ObservedMember[], applicants: [], canDemote: true };
}

it("no combination of reports makes the leader's decisions breach its assertions, even a contradictory one", () => {
  const random = seededRandom(1);
  const pick = <T>(...values: T[]): T => values[random.below(values.length)] as T;
  const seen = new Set<string>();
  for (let round = 0; round < amount(50_000); round++) {
    const hasReplicas = pick(true, false);
    const differences = Array.from({ length: 1 + random.below(7) }, () => {
      const odd = Object.fromEntries(
        Object.entries(VALUES).flatMap(([name, values]) => (pick(true, false) ? [[name, pick<unknown>(...values)]] : [])),
      );
      const isDemoted = odd.isLearner === true && pick(true, false);
      return hasReplicas ? { ...odd, isDemoted, isReplica: pick(true, true, false), keepsVoters: random.below(20) === 0 } : odd;
    });
    const applicant = { id: 99n as MemberId, name: "new", peerUrls: [`http://m${random.below(8)}:2380`], isReplica: hasReplicas };
    const observation = { ...observationOf(differences), applicants: pick([], [], [applicant]), canDemote: pick(true, true, false) };
    const policy = { ...POLICY, autopilot: pick(true, true, false), minVoters: pick(0, 1, 3), maxVoters: pick(1, 3, 7) };
    const step = decide(observation, policy);
    if (step !== undefined) assertSafeStep(step, observation, policy);
    const released = observation.members.filter((one) => one.intent !== undefined && whyNeeded(one, observation, policy) === undefined);
    for (const member of released) assertSafeConsent(member, observation);
    seen.add(step?.kind ?? "none").add(released.length > 0 ? "consent" : "none");
  }
  expect([...seen].sort()).toEqual(["add-standby", "consent", "demote", "none", "promote", "remove", "transfer-leadership", "update"]);
});

const DEAD = { deadMs: 300, workingMs: 0, presence: "absent" } as const;

it.each<[string, string, Partial<ObservedMember>[]]>([
  ["remove", "without a working quorum", [{}, DEAD]],
  ["promote", "raises the quorum size", [{}, {}, DEAD, { isLearner: true }]],
  ["remove", "before its threshold", [{}, {}, { isLearner: true }, { ...DEAD, deadMs: 299 }]],
  ["remove", "shrinks the cluster", [{}, {}, DEAD]],
  ["transfer-leadership", "without a higher priority", [{}, {}, {}]],
  ["demote", "no quorum after a step", [{}, DEAD, { isReplica: true }]],
  ["consent", "ends the quorum", [{}, DEAD, { intent: "close" }]],
  ["consent", "another will return", [{ intent: "close" }, { intent: "leave" }]],
])("an unsafe %s for the last member is a breach: %s", (kind, message, differences) => {
  const observation = observationOf(differences);
  const member = observation.members.at(-1) as ObservedMember;
  const step = { kind, member, reason: "" } as Step;
  expect(() => (kind === "consent" ? assertSafeConsent(member, observation) : assertSafeStep(step, observation, POLICY))).toThrow(message);
});
