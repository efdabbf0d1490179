/** The consents of a leader without a quorum, where the search of handover.ts ends. */
import { expect, it } from "vitest";
import type { ObservedMember } from "../../../../src/add-ons/joining/leader/observation.ts";
import { whyNeeded } from "../../../../src/add-ons/joining/leader/votes.ts";
import { APPLICANT, DEAD_MS, type Node, observe, STABLE_MS } from "./handover-state.ts";

const POLICY = { autopilot: true, deadAfterMs: DEAD_MS.dead, stableAfterMs: STABLE_MS, minVoters: 3, maxVoters: 3, maxLearners: 1 };
const CLOSING: Node = { ...APPLICANT, role: "voter", intent: "close", report: "close", closing: "overdue" };
const RELEASED: Node = { ...CLOSING, closing: "released" };
const LOST_VOTER: Node = { ...APPLICANT, role: "voter", link: "lost" };
const DOWN_VOTER: Node = { ...LOST_VOTER, link: "down" };
const LOST_LEARNER: Node = { ...LOST_VOTER, role: "learner" };

function whyLeaderWaits(others: readonly Node[], { ephemeral }: { ephemeral: boolean }): string | undefined {
  const observation = observe({ nodes: [CLOSING, ...others], leader: 0, budget: {} }, ephemeral ? [] : [0]);
  return whyNeeded(observation.members[0] as ObservedMember, observation, POLICY);
}

it("a closing leader waits for a disconnected voter that could keep serving alone", () => {
  expect(whyLeaderWaits([LOST_VOTER], { ephemeral: true })).toContain("may still be running");
});

it.each([
  ["has just disconnected", [LOST_VOTER, LOST_VOTER]],
  ["has long been unreachable", [DOWN_VOTER, DOWN_VOTER]],
  ["includes a closing voter without consent", [DOWN_VOTER, { ...CLOSING, link: "lost" } as const]],
  ["is three of five", [RELEASED, DOWN_VOTER, LOST_VOTER, LOST_VOTER]],
])("a closing leader waits for a majority that %s", (_, others) => {
  for (const ephemeral of [true, false]) expect(whyLeaderWaits(others, { ephemeral })).toMatch(/another leader/);
});

it.each([
  ["it has released the others", [RELEASED, RELEASED]],
  ["only half of the voters are unreachable", [RELEASED, DOWN_VOTER, DOWN_VOTER]],
])("a closing leader stops if %s", (_, others) => {
  for (const ephemeral of [true, false]) expect(whyLeaderWaits(others, { ephemeral })).toBeUndefined();
});

// If it waited, it would step down, and close without recording its last upload.
it.each([
  ["voter", [RELEASED, LOST_VOTER]],
  ["learner", [RELEASED, RELEASED, LOST_LEARNER]],
])("with ephemeral: false, the last voter does not wait for a disconnected %s", (_, others) => {
  expect(whyLeaderWaits(others, { ephemeral: false })).toBeUndefined();
});
