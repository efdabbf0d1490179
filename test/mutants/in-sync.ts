/** Faults in the rules of ADR 20 that the search must find (test/suites/explore/replicas). */
import type { Mutant } from "./mutant.ts";

const LIST = "src/add-ons/recovery/protocol/in-sync-step.ts";
const RECOVERY = "src/add-ons/recovery/protocol/recovery-step.ts";

export const IN_SYNC_MUTANTS: readonly Mutant[] = [
  {
    name: "in-sync-drops-unrecorded",
    breaks: "every replica that the record may list is awaited",
    edits: [{ file: LIST, from: "recordedIndex >= list.index", to: "true" }],
  },
  {
    name: "in-sync-keeps-lagging",
    breaks: "a lagging replica stops being listed",
    edits: [{ file: LIST, from: "!one.isLagging && ", to: "" }],
  },
  {
    name: "in-sync-lists-early",
    breaks: "a replica is listed only when it has the entry that made it awaited",
    edits: [{ file: LIST, from: " && one.match >= list.index", to: "" }],
  },
  {
    name: "in-sync-waits-only-for-listed",
    breaks: "writes wait for a replica until its removal is recorded",
    edits: [{ file: LIST, from: "list?.awaited ?? []", to: "list?.listed ?? []" }],
  },
  {
    name: "in-sync-awaits-forever",
    breaks: "writes resume when a removal is recorded",
    edits: [{ file: LIST, from: "? list.listed : list.awaited", to: "? (list.awaited ?? []) : list.awaited" }],
  },
  {
    name: "in-sync-forgets-removed",
    breaks: "writes wait for a removed member that the record lists",
    edits: [{ file: LIST, from: "?.match ?? 0", to: "?.match ?? Infinity" }],
  },
  {
    name: "in-sync-takes-shortest-log",
    breaks: "a failover loses no more than a listed survivor lacks",
    edits: [{ file: RECOVERY, from: "b.data.index - a.data.index", to: "a.data.index - b.data.index" }],
  },
  {
    name: "in-sync-needs-no-observer",
    breaks: "a failover after a power failure waits for the volumes",
    edits: [{ file: RECOVERY, from: "sawQuorumLoss === true", to: "true" }],
  },
  {
    name: "in-sync-observer-waits",
    breaks: "a listed observer fails over after the lease",
    edits: [{ file: RECOVERY, from: "sawQuorumLoss === true", to: "false" }],
  },
  {
    name: "in-sync-trusts-unlisted",
    breaks: "only a listed replica counts as an observer",
    edits: [{ file: RECOVERY, from: " && inSync.includes(data.member)", to: "" }],
  },
  {
    name: "in-sync-needs-one-replacement",
    breaks: "replacements end the wait only if they complete a majority",
    edits: [{ file: RECOVERY, from: " && areQuorum(survivors, replacements)", to: "" }],
  },
  {
    name: "in-sync-needs-no-withdrawal",
    breaks: "a failover needs a listed survivor that has withdrawn",
    edits: [{ file: RECOVERY, from: "!hasWithdrawn", to: "false" }],
  },
  {
    name: "in-sync-ignores-own-promise",
    breaks: "a survivor withdraws only after its promise has ended",
    edits: [{ file: LIST, from: "Math.min(staleMs, sincePromiseMs)", to: "staleMs" }],
  },
  {
    name: "in-sync-ignores-earlier-promises",
    breaks: "a survivor waits for the promises from before it was listed",
    edits: [{ file: LIST, from: "Math.min(staleMs, sincePromiseMs)", to: "sincePromiseMs" }],
  },
  {
    name: "in-sync-never-withdraws",
    breaks: "a cluster that relies on promises fails over",
    edits: [{ file: LIST, from: "staleMs >= record.leaseMs", to: "false" }],
  },
  {
    name: "in-sync-unlisted-blocks-restore",
    breaks: "an unlisted survivor does not block a restore",
    edits: [{ file: RECOVERY, from: " && !restores", to: "" }],
  },
  {
    name: "in-sync-unlisted-counts",
    breaks: "an unlisted survivor does not count towards a restore",
    edits: [{ file: RECOVERY, from: "policy, countEmpty(survey))", to: "policy, survey.replicas.length)" }],
  },
  {
    name: "in-sync-ready-without-bucket",
    breaks: "a deploy stalls during an outage of the bucket",
    edits: [{ file: LIST, from: 'isNew ? bucket !== "works" : mayBeDenied', to: "mayBeDenied" }],
  },
  {
    name: "in-sync-never-ready",
    breaks: "a deploy continues when the bucket works",
    edits: [{ file: LIST, from: "isUnlisted && isEarly", to: "isUnlisted" }],
  },
  {
    name: "in-sync-stop-releases",
    breaks: "only a release ends the lease early",
    edits: [{ file: RECOVERY, from: "leaseLeftMs(record, staleMs) > 0", to: 'record.stop !== "saved"' }],
  },
  {
    name: "in-sync-ignores-release",
    breaks: "a restore does not wait for a released lease",
    edits: [{ file: RECOVERY, from: "leaseLeftMs(record, staleMs) > 0", to: "staleMs < record.leaseMs" }],
  },
];
