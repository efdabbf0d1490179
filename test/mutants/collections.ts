import type { Mutant } from "./mutant.ts";

const FOLDER = "src/client/collections";

export const COLLECTION_MUTANTS: readonly Mutant[] = [
  {
    name: "program-keeps-only-its-own-indexes",
    breaks: "an index has the records that a program without it writes",
    edits: [
      {
        file: `${FOLDER}/record-writes.ts`,
        from: "(index) => index instanceof StoredIndex)",
        to: "(index) => stored.layout.indexes.includes(index))",
      },
    ],
  },
  {
    name: "program-marks-nothing-for-0-10",
    breaks: "a replica of 0.10.0 cannot take a unique key concurrently with a newer one",
    edits: [{ file: `${FOLDER}/record-writes.ts`, from: "[...keys, ...marks]", to: "keys" }],
  },
  {
    name: "page-drops-an-undecodable-record",
    breaks: "a page reports the selected records that its schema rejects",
    edits: [{ file: `${FOLDER}/selection.ts`, from: "parsed === undefined && ids.indexOf(id) < at", to: "true" }],
  },
  {
    name: "descending-record-is-at-its-least-key",
    breaks: "a descending selection orders a record by its greatest key",
    edits: [{ file: `${FOLDER}/key-range.ts`, from: ".sort((a, b) => this.compare(a, b))", to: ".sort(compareKeys)" }],
  },
  {
    name: "read-ignores-pending-records",
    breaks: "a page is complete while a replica of 0.10.0 writes",
    edits: [{ file: `${FOLDER}/selection.ts`, from: "if (added.length > 0) {", to: "if (false) {" }],
  },
  {
    name: "read-passes-the-backfill",
    breaks: "a read of an index waits for its backfill",
    edits: [{ file: `${FOLDER}/pending-marks.ts`, from: " || kvs[0]?.key === index.pending", to: "" }],
  },
  {
    name: "concurrent-puts-of-a-transaction-overlap",
    breaks: "the concurrent puts of one transaction see each other",
    edits: [{ file: "src/client/stm/stm-calls.ts", from: "this.#last = result;", to: "" }],
  },
  {
    name: "read-trusts-a-stale-entry",
    breaks: "a read by index returns only records that match it",
    edits: [{ file: `${FOLDER}/selection.ts`, from: "parsed === undefined ? [text]", to: "true ? [text]" }],
  },
  {
    name: "bound-has-any-type",
    breaks: "a bound of another type than the index's deletes nothing",
    edits: [
      { file: `${FOLDER}/key-range.ts`, from: "utf8Bytes(lower ?? first)", to: "utf8Bytes(lower ?? stem)" },
      { file: `${FOLDER}/key-range.ts`, from: "if (this.#isProvenBy(found))", to: "if (true)" },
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
    breaks: "a unique index rejects a key that a replica of 0.10.0 has written",
    edits: [{ file: `${FOLDER}/unique-keys.ts`, from: "if (ids !== undefined && ids.length > 0) {", to: "if (false) {" }],
  },
  {
    name: "versions-claim-a-key-together",
    breaks: "two releases cannot take the same key concurrently",
    edits: [{ file: `${FOLDER}/unique-keys.ts`, from: "await excludeRivals(this.#stored, scope, index, marks);", to: "" }],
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
    breaks: "a transaction fails if a replica of 0.10.0 writes into its range",
    edits: [{ file: `${FOLDER}/pending-marks.ts`, from: "if (ids !== undefined) requireNoNewMarks(scope, index, revision);", to: "" }],
  },
  {
    name: "live-list-keeps-a-record",
    breaks: "a watch reports the records that leave its selection",
    edits: [{ file: `${FOLDER}/record-watcher.ts`, from: 'else if (before && "record" in before)', to: "else if (false)" }],
  },
  {
    name: "count-repeats-a-record",
    breaks: "a count has a record with several keys once",
    edits: [{ file: `${FOLDER}/selection.ts`, from: "if (sameKey === count)", to: "if (true)" }],
  },
  {
    name: "console-writes-no-entries",
    breaks: "an index has the records that the console edits or restores",
    edits: [{ file: "src/layouts/collection-plan.ts", from: "keys.push(...sames.map((same) => same + id));", to: "" }],
  },
];
