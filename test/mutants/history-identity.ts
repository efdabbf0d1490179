import type { Edit, Mutant } from "./mutant.ts";

const GUARD = "src/server/history-identity/history-guard.ts";

const NO_COMPARISON: readonly Edit[] = [
  { file: GUARD, from: 'if (peer?.stamp === undefined) return "same";', to: 'return "same";' },
  { file: GUARD, from: "const conflict = firstConflict(raft.log, message, raft.log.committed);", to: "const conflict = undefined;" },
];

/** The guards against members that were wiped, restored or rolled back. */
export const HISTORY_IDENTITY_MUTANTS: readonly Mutant[] = [
  {
    name: "histories-not-compared",
    breaks: "a cluster that was founded a second time stays apart from the first",
    edits: NO_COMPARISON,
  },
  {
    name: "join-reuses-cluster-id",
    breaks: "a cluster that join founds a second time has another id than the first",
    edits: [{ file: "src/add-ons/joining/applicant/replica-flags.ts", from: "{random.bits64().toString(16)}", to: '{"same"}' }],
  },
  {
    name: "restore-not-noticed",
    breaks: "a member that was restored alone takes no entries from the running cluster",
    edits: [
      ...NO_COMPARISON,
      { file: "src/server/start/decide.ts", from: "if (replacedData !== undefined) return reject(replacedData);", to: "" },
    ],
  },
  {
    name: "started-only-with-client-urls",
    breaks: "a member without client URLs does not take part again with an empty disk",
    edits: [
      { file: "src/server/start/running-members.ts", from: ' || (name !== "" && appliedIndex > members.length)', to: "" },
      { file: GUARD, from: '? "urls" : "name"', to: '? "urls" : undefined' },
    ],
  },
  {
    name: "rollback-not-noticed",
    breaks: "a member that was rolled back heals or stops with advice",
    edits: [{ file: GUARD, from: "if (raft.quarantined) return message;", to: "return message;" }],
  },
  {
    name: "reported-commits-ignored",
    breaks: "a rolled-back member does not vote for a log that lacks a reported commit",
    edits: [{ file: "src/raft/raft.ts", from: "if (isBehind(index, term, reported)) this.#reportedCommit = reported;", to: "" }],
  },
  {
    name: "survey-skipped",
    breaks: "a member that starts does not vote before the running voters have reported their commit",
    edits: [{ file: "src/server/wiring/consensus.ts", from: "surveysAtStart: booted.soleMemberFrom === 0,", to: "" }],
  },
];
