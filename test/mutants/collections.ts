import type { Mutant } from "./mutant.ts";

const FOLDER = "src/client/concurrency/collection";

export const COLLECTION_MUTANTS: readonly Mutant[] = [
  {
    name: "old-program-marks-nothing",
    breaks: "an index has the records that a program without it writes",
    edits: [{ file: `${FOLDER}/record-writes.ts`, from: "const pending = unknown.map(", to: "const pending = unknown.slice(0, 0).map(" }],
  },
  {
    name: "read-ignores-pending-records",
    breaks: "a page is complete while a program without its index writes",
    edits: [{ file: `${FOLDER}/selection.ts`, from: "added.length === 0 ? keys", to: "true ? keys" }],
  },
  {
    name: "read-passes-the-backfill",
    breaks: "a read of an index waits for its backfill",
    edits: [{ file: `${FOLDER}/stored.ts`, from: " || keys[0]?.key === index.pending", to: "" }],
  },
  {
    name: "concurrent-puts-of-a-transaction-overlap",
    breaks: "two puts of one transaction cannot take the same unique key",
    edits: [{ file: "src/client/concurrency/stm-scope.ts", from: "lastCalls.set(this.attempt, result);", to: "" }],
  },
];
