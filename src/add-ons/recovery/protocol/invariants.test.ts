import * as fc from "fast-check";
import { expect, it } from "vitest";
import { heartbeatStep } from "./heartbeat-step.ts";
import * as invariants from "./invariants.ts";
import type { ClusterRecord } from "./record.ts";
import type { Survey } from "./recovery-step.ts";
import type { ReplicaStatus } from "./status.ts";

const FIRST = { number: 1, cluster: "aaaaaaaa", replaces: [] };
const SECOND = { number: 2, cluster: "bbbbbbbb", replaces: [FIRST.cluster] };
const record = { generation: SECOND, leaseMs: 100, revision: 50, term: 5 } as unknown as ClusterRecord;
const surveyOf = (replica: object, doubt?: string): Survey => ({ replicas: [replica as ReplicaStatus], doubt, silent: [] });

it("no record in the bucket makes a heartbeat breach its assertions", () => {
  const cluster = fc.constantFrom("aaaaaaaa", "aaaaaaaa-1", "aaaaaaaa-2", "bbbbbbbb", "cccccccc");
  const generation = fc.record({ number: fc.integer(), cluster, replaces: fc.array(cluster, { maxLength: 2 }) });
  const stored = fc.record({ generation, leaseMs: fc.double({ noNaN: true, noDefaultInfinity: true }) });
  let writes = 0;
  const property = fc.property(generation, stored, fc.nat(), (own, fields, staleMs) => {
    const read = { record: { ...record, ...fields }, staleMs };
    const step = heartbeatStep({ ...read, own, leaseMs: 100 });
    if (step.outcome !== "write") return;
    invariants.assertSafeHeartbeat(read, step);
    writes += 1;
  });
  fc.assert(property, { seed: 1, numRuns: 1000 });
  expect(writes).toBeGreaterThan(100);
});

it.each<[string, () => void]>([
  ["a replaced cluster writes", () => invariants.assertSafeHeartbeat({ record, staleMs: 0 }, { generation: FIRST, leaseMs: 100 })],
  ["shortens the previous lease", () => invariants.assertSafeHeartbeat({ record, staleMs: 10 }, { generation: SECOND, leaseMs: 89 })],
  ["within the lease", () => invariants.assertClusterIsGone({ record, staleMs: 99 }, surveyOf({}))],
  ["has a quorum", () => invariants.assertClusterIsGone({ record, staleMs: 100 }, surveyOf({ hasLeader: true }))],
  ["may have data", () => invariants.assertClusterIsGone(undefined, surveyOf({}, "b is starting"))],
  ["omits the end", () => invariants.assertWholeLogApplied(7, 8)],
  ["does not raise", () => invariants.assertNumbersRise({ revision: 50, term: 6 }, { record, staleMs: 0 }, surveyOf({}))],
  [
    "does not raise",
    () => invariants.assertNumbersRise({ revision: 51, term: 6 }, undefined, surveyOf({ data: { revision: 1, currentTerm: 6 } })),
  ],
  ["another cluster", () => invariants.assertFoundedAsClaimed({ ...FIRST, revision: 9 }, { ...SECOND, revision: 9 })],
  ["below its claimed revision", () => invariants.assertFoundedAsClaimed({ ...FIRST, revision: 8 }, { ...FIRST, revision: 9 })],
])("a recovery's breach is reported: %s", (message, breach) => {
  expect(breach).toThrow(message);
});
