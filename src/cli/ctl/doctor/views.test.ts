import { expect, it } from "vitest";
import type { ClusterReport, Vitals } from "../../../api/diagnostics.contract.ts";
import { merge } from "./views.ts";

const MIGRATION = { version: "3.7.0", formatLevel: 2 };
const CURRENT = { formatLevel: 2 };

function view(appliedIndex: number, vitals: Vitals, more: Partial<ClusterReport> = {}): ClusterReport {
  const status = {
    ...{ version: "3.7.1", leader: "1", term: "2", raftIndex: "9", appliedIndex: String(appliedIndex), roundTripMs: 1, errors: [] },
    ...{ storeBytes: 1, storeBytesInUse: 1, quotaBytes: 9 },
  };
  const own = { id: "1", name: "n1", peerUrls: [], clientUrls: [], isLearner: false, isThis: true, isUp: true, status, vitals };
  return { clusterId: "7", now: 0, alarms: [], members: [own], ...more };
}

it.for([
  ["etcd", {}],
  ["an earlier release", { formatLevel: 1 }],
] as const)("keeps the migration and the conflicting roles if %s has the most current view", ([, vitals]) => {
  const facts = { migration: MIGRATION, conflictingRoles: ["app"] };
  expect(merge([view(8, CURRENT, facts), view(9, vitals)])).toMatchObject(facts);
});

it("ignores the migration and the conflicting roles of a lagging member", () => {
  const lagging = view(7, CURRENT, { migration: MIGRATION, conflictingRoles: ["app"] });
  const { migration, conflictingRoles } = merge([lagging, view(8, CURRENT, { conflictingRoles: [] }), view(9, {})]);
  expect([migration, conflictingRoles]).toEqual([undefined, []]);
});
