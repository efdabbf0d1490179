import type { Mutant } from "./mutant.ts";

export const MVCC_MUTANTS: readonly Mutant[] = [
  {
    name: "meter-ignores-long-deletions",
    breaks: "a prefix's meter equals its usage, also after a deletion that runs in slices",
    edits: [{ file: "src/mvcc/requests/long-txn.ts", from: "this.parts.meters.onDeleted(key, main, sub);", to: "" }],
  },
  {
    name: "meter-pins-nothing",
    breaks: "a prefix's meter subtracts the rows that a compaction removes",
    edits: [
      { file: "src/mvcc/usage/prefix-meters.ts", from: "this.#readers.enter(meter.compacted);", to: "" },
      { file: "src/mvcc/usage/prefix-meters.ts", from: "this.#readers.leave(meter.compacted);", to: "void 0;" },
    ],
  },
  {
    name: "prefetch-ignores-own-changes",
    breaks: "a transaction's range reads only prefetched rows, also after the transaction has deleted earlier keys",
    edits: [{ file: "src/mvcc/requests/prefetch.ts", from: "limit: limit + this.#changedKeys", to: "limit" }],
  },
  {
    name: "compaction-removes-tombstone-at-c",
    breaks: "a watch from the compacted revision sees a deletion made exactly there",
    edits: [{ file: "src/mvcc/key-index/key-index.ts", from: "return version !== 0 || main === revision;", to: "return version !== 0;" }],
  },
  {
    name: "strip-txn-ranges",
    breaks: "a read inside a transaction at a compacted or future revision fails the transaction, on every member alike",
    edits: [{ file: "src/mvcc/requests/write-txn.ts", from: "if (requested === 0) return;", to: "return;" }],
  },
  {
    name: "ignore-future-check",
    breaks: "a read above the current revision is refused",
    edits: [
      {
        file: "src/mvcc/store.ts",
        from: "if (requested > current) throw new FutureRevisionError({ requested, current });",
        to: "if (requested > current) return current;",
      },
      {
        file: "src/mvcc/requests/write-txn.ts",
        from: "if (requested > current) throw new FutureRevisionError({ requested, current });",
        to: "",
      },
    ],
  },
  {
    name: "revision-from-rows-only",
    breaks: "after a restart the revision is not behind a compaction, whatever rows are left",
    edits: [{ file: "src/mvcc/open.ts", from: "revision = Math.max(revision, compactRevision);", to: "" }],
  },
  {
    name: "saved-index-ahead",
    breaks: "a saved index knows nothing of what was written while it was saved",
    edits: [
      {
        file: "src/mvcc/saved-index.ts",
        from: "const earlier = findChange(leaf, slot, revision);",
        to: "const earlier = changeCount(leaf, slot) - 1;",
      },
    ],
  },
  {
    name: "saved-index-survives-compaction",
    breaks: "rows that were removed after an index was saved are dropped from it",
    edits: [
      { file: "src/mvcc/saved-index.ts", from: "if (main <= removedUpTo && !list.has(main, sub)) return false;", to: "" },
      // The digest alone would reject such an index, too.
      { file: "src/mvcc/saved-index.ts", from: "rows !== list.size || (digest & 0x7fffffff) !== list.digest", to: "false" },
    ],
  },
  {
    name: "skip-row-checksum",
    breaks: "rows that come back altered from the disk are refused",
    edits: [
      {
        file: "src/mvcc/rows/row.ts",
        from: "crc32In(bytes, from, to, seedOf(main, sub, tombstone)) !== checksum",
        to: "false",
      },
    ],
  },
  {
    name: "skip-block-checksum",
    breaks: "blocks that come back altered from the disk are rejected",
    edits: [{ file: "src/storage/backend/segments/frame.ts", from: " && crc32(stored) === table.checksum(block)", to: "" }],
  },
  {
    name: "compaction-ignores-readers",
    breaks: "the physical part of a compaction waits for the reads that began before it",
    edits: [{ file: "src/mvcc/history/compaction.ts", from: "await readers.noneBelow(job.revision);", to: "" }],
  },
  {
    name: "delete-range-skips-last",
    breaks: "a delete of a range deletes its last key, too",
    edits: [
      {
        file: "src/mvcc/requests/write-txn.ts",
        from: "index.removeRange(from, to, main, sub, before);",
        to: `const all = new PositionList();
    index.collectSlice(from, to, NEWEST, all, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
    index.removeRange(from, all.length === 0 ? from : all.keyAt(all.length - 1), main, sub, before);`,
      },
    ],
  },
  {
    name: "nested-compare-sees-writes",
    breaks: "the compares of nested transactions are decided before anything is written",
    edits: [
      {
        file: "src/mvcc/requests/write-txn.ts",
        from: "const succeeded = this.nextDecision();",
        to: `const decided = this.nextDecision();
    const succeeded = isTop ? decided : allHoldNow(this.parts.index, this.parts.rows, request.compare, NEWEST, true) === true;`,
      },
    ],
  },
];
