/** Faults in a start or a recovery. */
import type { Mutant } from "./mutant.ts";

export const START_MUTANTS: readonly Mutant[] = [
  {
    name: "recovery-snapshot-not-synced",
    breaks: "the old data stays in place until the snapshot of a recovery is durable",
    edits: [{ file: "src/server/directory/transitions.ts", from: "await file.sync();", to: "" }],
  },
  {
    name: "restore-keeps-leftovers",
    breaks: "a repeated restore starts without the files of the interrupted one",
    edits: [{ file: "src/server/directory/transitions.ts", from: "await deleteData(site);\n  return marker;", to: "return marker;" }],
  },
  {
    name: "write-acknowledged-past-loss-bound",
    breaks: "a failover loses no acknowledged write that is older than the loss bound",
    edits: [{ file: "src/server/wiring/replica-writes.ts", from: "? untilWritable(member, request, context) :", to: "? undefined :" }],
  },
  {
    name: "heal-marker-inverted",
    breaks: "a member that has lost data stays in quarantine across a crash",
    edits: [{ file: "src/server/start/execute.ts", from: "(marker !== site.directory.marker", to: "(marker === site.directory.marker" }],
  },
  {
    name: "force-spares-half",
    breaks: "a forced start spares only members that are a quorum",
    edits: [{ file: "src/server/start/inquiry.ts", from: "2 * running.length <= voters.length", to: "2 * running.length < voters.length" }],
  },
  {
    name: "outage-counts-as-stale",
    breaks: "an outage of the bucket makes no heartbeat stale",
    edits: [{ file: "src/add-ons/recovery/replica/record-store.ts", from: "this.problem === undefined ?", to: "true ?" }],
  },
];
