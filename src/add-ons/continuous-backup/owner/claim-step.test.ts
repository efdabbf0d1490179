import { expect, it } from "vitest";
import type { Summary } from "../format/lineage.ts";
import { NO_PARENT, objectAt, timelineName } from "../format/names.ts";
import type { Origin } from "../format/object.ts";
import { type ClaimFacts, claimStep, isEntitled } from "./claim-step.ts";
import type { Provenance } from "./provenance.ts";

function timelineOf(history: string, origin: Partial<Origin> = {}): Summary {
  const name = timelineName(0, history, "00000000");
  const newest = objectAt(name, { sequence: 1, index: 9, revision: 5, timeMs: 0, id: "1", parent: NO_PARENT }, "snapshot");
  const summary = { name, first: newest, newest, snapshots: [newest], prunedUpTo: -1, header: undefined };
  return { ...summary, origin: { ancestors: [], replaces: {}, ...origin } };
}

const [OWNER, GUEST] = [timelineOf("owner"), timelineOf("guest", { isGuest: true })];
const CLAIM = { history: "owner", cluster: "c1", revision: 1, former: ["former"] };
const STRANGER: Provenance = {
  ...{ history: "own", cluster: "c2", revision: 1, restoredFrom: undefined, replaces: [] },
  ...{ isManual: false, mustReplace: false, isRenamed: false, isTolerant: false },
};

it.for<readonly [string, string, Partial<Provenance>, Partial<ClaimFacts>]>([
  ["a store beside a claim that has no timeline yet", "reject", {}, { timelines: [], staleMs: 29_000 }],
  ["a store beside an abandoned claim", "claim", {}, { timelines: [], staleMs: 30_000 }],
  ["a store beside the old claim of a store with data", "reject", {}, { timelines: [], staleMs: 1e9, claim: { ...CLAIM, revision: 2 } }],
  ["a store beside an old claim with a timeline", "reject", {}, { staleMs: 1e9 }],
  ["a failover of an owner without a timeline", "claim", { replaces: ["c1-owner"] }, { timelines: [] }],
  ["a failover of a guest", "guest", { replaces: ["c3-guest"] }, { timelines: [OWNER, GUEST] }],
  [
    "a restore that a later one has overtaken",
    "guest",
    { restoredFrom: OWNER.name, revision: 1e9 },
    { claim: { ...CLAIM, revision: 2e9 } },
  ],
  ["an automatic restore of another backup", "reject", { restoredFrom: "elsewhere", replaces: ["c3-other"] }, {}],
  ["--replace for another backup", "guest", { restoredFrom: "elsewhere", isManual: true, mustReplace: true }, {}],
  ["a former owner that was restored by hand", "reject", { history: "former", isManual: true }, {}],
  ["a forced member of the owner", "guest", { isRenamed: true, cluster: "c1" }, {}],
  ["a store from etcd with another cluster ID", "reject", { isRenamed: true }, {}],
  ["an upgraded store beside another timeline", "guest", {}, { claim: undefined, timelines: [OWNER, timelineOf("own")] }],
  ["a guest with the only timeline", "claim", { history: "guest" }, { timelines: [GUEST] }],
])("%s: %s", ([, outcome, provenance, facts]) => {
  const all = { store: { ...STRANGER, ...provenance }, claim: CLAIM, staleMs: 0, timelines: [OWNER], mustTake: false, ...facts };
  expect(claimStep(all).outcome).toBe(outcome);
  if (outcome === "reject") expect(isEntitled(all.store, all.claim)).toBe(false);
});
