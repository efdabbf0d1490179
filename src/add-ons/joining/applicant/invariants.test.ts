import { expect, it } from "vitest";
import { seededRandom } from "../../../base/random.ts";
import type { JoinResponse } from "../protocol.ts";
import { type ReplicaRecord, SOME_CLUSTER } from "../replica-record.ts";
import { type ApplicantStep, applicantStep } from "./applicant-step.ts";
import { assertSafeApplicantStep } from "./invariants.ts";

const [OWN, OTHER] = [
  { to: "a", attempt: "1" },
  { to: "b", attempt: "2" },
];

it("no combination of responses makes an applicant breach its assertions", () => {
  const random = seededRandom(1);
  const pick = <T>(...values: T[]): T => values[random.below(values.length)] as T;
  const pledge = () => pick(undefined, OWN, OWN, OTHER, { ...OTHER, attempt: "1" });
  const response = (): JoinResponse => {
    const empty = {
      outcome: "no-cluster",
      founder: { id: pick("a", "b", "c"), knowsCluster: pick(false, false, true), pledge: pledge() },
    } as const;
    const cluster = { id: pick("1", "2"), peerUrls: [], fromLeader: true };
    return pick<JoinResponse>(
      empty,
      empty,
      empty,
      { outcome: pick("silent", "other-service"), reason: "" },
      { outcome: "reject", reason: "", cluster },
    );
  };
  const outcomes = new Set<string>();
  for (let count = 0; count < 20_000; count++) {
    const record = { id: "a", clusters: pick([], [], [], ["1"], ["1", "2"], [SOME_CLUSTER]), pledge: pledge() };
    const round = {
      ...{ ownUrls: ["a"], founders: pick(["a", "b"], ["b", "a"], ["a", "b", "c"]), expect: 2, nonce: "3", restored: pick(undefined, "x") },
      ...{ hasListened: pick(true, true, false), bootstrap: pick(true, true, false), contactedBy: pick([], [], [], ["2"]) },
      responses: new Map([
        ["a", pick<JoinResponse>({ outcome: "self" }, response())],
        ["b", response()],
        ["c", response()],
      ]),
    };
    const step = applicantStep(record, round);
    assertSafeApplicantStep(record, round, step);
    outcomes.add(step.action.outcome);
  }
  expect([...outcomes].sort()).toEqual(["found", "reject", "wait"]);
});

const FOUND = { action: { outcome: "found" } } as const;

it.each<[string, Partial<ReplicaRecord>, Partial<ReplicaRecord>, Partial<ApplicantStep>]>([
  ["forgets the cluster", { clusters: ["1"] }, { clusters: ["2"] }, {}],
  ["forgets the cluster", { clusters: [SOME_CLUSTER] }, { clusters: [] }, {}],
  ["applies to another cluster", { clusters: ["1"] }, {}, { applyTo: "2" }],
  ["pledges although it has seen", { clusters: ["1"] }, { pledge: OWN }, {}],
  ["ends a pledge", { pledge: OTHER }, { pledge: undefined }, {}],
  ["founds a cluster although", { clusters: ["1"], pledge: OWN }, {}, FOUND],
  ["without a recorded attempt", {}, { pledge: OWN }, FOUND],
  ["without all pledges", { pledge: OWN }, {}, FOUND],
])("an applicant's step is a breach: %s", (message, stored, change, step) => {
  const before = { id: "a", clusters: [], ...stored };
  const responses = new Map<string, JoinResponse>([
    ["b", { outcome: "no-cluster", founder: { id: "b", knowsCluster: false, pledge: OTHER } }],
  ]);
  const next = { record: { ...before, ...change }, action: { outcome: "wait" }, ...step } as const;
  expect(() => assertSafeApplicantStep(before, { founders: ["a", "b"], responses }, next)).toThrow(message);
});
