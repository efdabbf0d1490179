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
    edits: [{ file: `${FOLDER}/selection.ts`, from: "if (added.length > 0) {", to: "if (false) {" }],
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
  {
    name: "read-trusts-a-stale-entry",
    breaks: "a read by index returns only records that match it",
    edits: [{ file: `${FOLDER}/selection.ts`, from: "if (differing.length === 0)", to: "if (true)" }],
  },
  {
    name: "bound-has-any-type",
    breaks: "a bound of another type than the index's deletes nothing",
    edits: [
      { file: `${FOLDER}/key-range.ts`, from: "utf8Bytes(lower ?? first)", to: "utf8Bytes(lower ?? stem)" },
      { file: `${FOLDER}/key-range.ts`, from: "return this.isWhole || (", to: "return true || (" },
    ],
  },
  {
    name: "whole-id-selects-nothing",
    breaks: "the parts of an ID select its record",
    edits: [{ file: `${FOLDER}/selection.ts`, from: "compareBytes(request.key, stem) === 0", to: "false" }],
  },
  {
    name: "every-backfill-suspends-uniqueness",
    breaks: "a unique index rejects duplicates during a rebuild, and in a new version",
    edits: [{ file: `${FOLDER}/unique-keys.ts`, from: "(await this.#wasComplete(index, registered))", to: "false" }],
  },
  {
    name: "claim-ignores-pending-records",
    breaks: "a unique index rejects a key that a program without it has written",
    edits: [{ file: `${FOLDER}/unique-keys.ts`, from: "if (ids !== undefined && ids.length > 0) {", to: "if (false) {" }],
  },
  {
    name: "versions-claim-a-key-together",
    breaks: "two versions of a unique index cannot take the same key concurrently",
    edits: [{ file: `${FOLDER}/unique-keys.ts`, from: "await this.#excludeRivals(index, state);", to: "" }],
  },
  {
    name: "collections-share-a-lease",
    breaks: "a role for one collection suffices to update its expiring records",
    edits: [{ file: `${FOLDER}/record-writes.ts`, from: ", [LEASE_SCOPE]: this.#stored.fullName", to: "" }],
  },
  {
    name: "read-registers-an-index",
    breaks: "reads of an empty collection leave no keys",
    edits: [{ file: `${FOLDER}/selection.ts`, from: "if (keys.length > 0) {", to: "{" }],
  },
  {
    name: "range-misses-a-phantom",
    breaks: "a transaction fails if a record enters the range that it has read",
    edits: [{ file: `${FOLDER}/range-reads.ts`, from: "scope.requireNoPuts(from, end, revision, listed.length);", to: "" }],
  },
  {
    name: "range-misses-a-pending-phantom",
    breaks: "a transaction fails if a program without the index writes into its range",
    edits: [{ file: `${FOLDER}/unlisted.ts`, from: "this.#scope.requireNoPuts(index.pending, endOf(index.skipped), revision);", to: "" }],
  },
  {
    name: "live-list-keeps-a-record",
    breaks: "a watch reports the records that leave its selection",
    edits: [{ file: `${FOLDER}/record-watcher.ts`, from: "return before === undefined ? undefined", to: "return true ? undefined" }],
  },
  {
    name: "count-repeats-a-record",
    breaks: "a count has a record with several keys once",
    edits: [{ file: `${FOLDER}/selection.ts`, from: "if (sameKey === count)", to: "if (true)" }],
  },
  {
    name: "console-marks-nothing",
    breaks: "an index has the records that the console edits or restores",
    edits: [{ file: "src/base/collection-upkeep.ts", from: "write.value === undefined ? [] : indexes", to: "[]" }],
  },
];
