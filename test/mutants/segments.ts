/** Faults in store format 3. */
import type { Mutant } from "./mutant.ts";

export const SEGMENT_MUTANTS: readonly Mutant[] = [
  {
    name: "lz4-before-durable-catalog",
    breaks: "an LZ4 block is written only after a durable catalog says format 3",
    edits: [
      {
        file: "src/storage/backend/segments/segment-backend.ts",
        from: " || this.#format === 3) await catalog.checkpoint();",
        to: ") await catalog.checkpoint();",
      },
    ],
  },
  {
    name: "rows-need-one-dictionary-copy",
    breaks: "a row refers to the dictionary only after two copies are stored",
    edits: [{ file: "src/storage/backend/segments/dictionary.ts", from: "return this.#copies >= 2 ?", to: "return this.#copies >= 1 ?" }],
  },
  {
    name: "merge-skips-sampled-rows",
    breaks: "a dictionary holds only bytes of its own segment's rows",
    edits: [
      {
        file: "src/storage/backend/segments/merge.ts",
        from: "readInSteps(span.segment, rowsOf(span), pacer)",
        to: "readInSteps(span.segment, rowsOf({ ...span, deletions: span.segment.table.deletions() }), pacer)",
      },
    ],
  },
  {
    name: "freeing-waits-for-conversion",
    breaks: "freeing space and erasing never wait for the conversion's reserve",
    edits: [
      {
        file: "src/storage/backend/segments/merger.ts",
        from: "await this.#merge(run, pacer, { format, reserveBytes: FREE_BYTES_MIN });",
        to: "await this.#convert(run, pacer);",
      },
    ],
  },
  {
    name: "defrag-keeps-dense-segments",
    breaks: "after a defragmentation, no file holds a row that was deleted or replaced",
    edits: [
      {
        file: "src/storage/backend/segments/merger.ts",
        from: "segment.table.liveRows < segment.table.rows || segment.hasChanges || ",
        to: "",
      },
    ],
  },
];
