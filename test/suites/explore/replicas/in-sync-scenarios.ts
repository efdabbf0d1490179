/** The searches for ADR 20. One with a `breach` omits a rule, and shows why that rule is needed. */
import type { Scenario } from "../raft/scenario.ts";
import type { InSyncBounds } from "./in-sync-state.ts";
import type { ReleaseBounds } from "./release.ts";

export type InSyncScenario = Pick<Scenario, "name" | "finds"> & { readonly breach?: string } & (InSyncBounds | ReleaseBounds);

const PROMISES = { events: ["failover"], lease: 1, promises: true } as const;
const OVERLAP = "a failover overlaps a cluster that serves";
const LEASED = "a member holds a lease on a released record";

export const IN_SYNC_SCENARIOS: readonly InSyncScenario[] = [
  {
    name: "in-sync, late heartbeats and elections",
    faultsOf: [["cut off"], ["cut off"], []],
    events: ["late write", "election", "unnoticed lag"],
    finds: ["in-sync-drops-unrecorded", "in-sync-keeps-lagging"],
  },
  {
    name: "in-sync, loss bound",
    faultsOf: [["slow"], [], []],
    events: ["client write", "late write", "unnoticed lag"],
    finds: ["in-sync-lists-early"],
  },
  {
    name: "in-sync, loss in a failover",
    faultsOf: [[], [], ["cut off"], ["cut off"]],
    isPermanent: true,
    events: ["client write", "failover"],
    lease: 1,
    finds: ["in-sync-takes-shortest-log"],
  },
  {
    name: "in-sync, lost quorum",
    faultsOf: [["down"], ["down"], []],
    events: ["failover"],
    lease: 1,
    empty: 1,
    finds: ["in-sync-needs-no-observer", "in-sync-observer-waits"],
  },
  {
    name: "in-sync, stranded learner",
    faultsOf: [[], [], [], ["down", "cut off"]],
    events: ["failover"],
    lease: 1,
    empty: 2,
    finds: ["in-sync-trusts-unlisted", "in-sync-needs-one-replacement"],
  },
  {
    name: "in-sync, promises",
    ...PROMISES,
    faultsOf: [[], [], ["cut off", "down", "lost note", "failed note"]],
    finds: ["in-sync-needs-no-withdrawal", "in-sync-ignores-own-promise", "in-sync-ignores-earlier-promises"],
  },
  {
    name: "in-sync, promises and a long lease",
    ...PROMISES,
    faultsOf: [[], [], ["cut off"]],
    events: ["failover", "late write"],
    lease: 3,
  },
  {
    name: "in-sync, promises and a lost quorum",
    ...PROMISES,
    faultsOf: [[], ["down"], ["down"]],
    isPermanent: true,
    finds: ["in-sync-never-withdraws"],
  },
  {
    name: "in-sync, promises and unlisted survivors",
    ...PROMISES,
    faultsOf: [[], [], ["cut off"], ["cut off"]],
    isPermanent: true,
    empty: 2,
    finds: ["in-sync-unlisted-blocks-restore", "in-sync-unlisted-counts"],
  },
  {
    name: "in-sync, promising after a lost note",
    ...PROMISES,
    faultsOf: [[], [], ["cut off", "lost note"]],
    trustsNotes: true,
    breach: OVERLAP,
  },
  {
    name: "in-sync, promising after a failed note",
    ...PROMISES,
    faultsOf: [[], [], ["cut off", "down", "failed note"]],
    trustsNotes: true,
    breach: OVERLAP,
  },
  {
    name: "in-sync, handover to a spare",
    faultsOf: [["close", "leave"], [], [], []],
    events: ["client write", "outage"],
    finds: ["in-sync-forgets-removed", "in-sync-waits-only-for-listed", "in-sync-awaits-forever"],
  },
  {
    name: "in-sync, deploy during an outage",
    faultsOf: [[], ["close"], [], []],
    events: ["client write", "outage"],
    isPermanent: true,
    isDeploy: true,
    finds: ["in-sync-ready-without-bucket", "in-sync-never-ready"],
  },
  { name: "in-sync, handover to one voter", faultsOf: [["leave"], ["close"], []], events: ["client write"] },
  { name: "in-sync, release", noticeChecks: ["term", "instance"], finds: ["in-sync-stop-releases", "in-sync-ignores-release"] },
  { name: "in-sync, release after a notice of a later term", noticeChecks: ["instance"], breach: LEASED },
  { name: "in-sync, release after an overtaken notice", noticeChecks: ["term"], breach: LEASED },
];
