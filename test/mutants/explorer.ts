/** Faults that only the exhaustive search is required to find (test/raft/explorer/scenarios.ts). */
import type { Mutant } from "./mutant.ts";

const RAFT = "src/raft/raft.ts";

export const EXPLORER_MUTANTS: readonly Mutant[] = [
  {
    name: "local-read-with-learner",
    breaks: "a leader reads locally only when it has no other member, not even a learner",
    edits: [{ file: RAFT, from: "this.tracker.peers.length > 1", to: "this.tracker.config.voters.length > 1" }],
  },
  {
    name: "local-read-after-removal",
    breaks: "a leader reads locally only after applying every entry that a removed member may have applied",
    edits: [{ file: RAFT, from: "Math.max(this.#termStart, this.#sharedIndex)", to: "this.#termStart" }],
  },
  {
    name: "removal-counts-healing",
    breaks: "a membership change leaves a quorum of voters that are not healing",
    edits: [{ file: RAFT, from: " || this.#dependsOnHealing(change)", to: "" }],
  },
];
