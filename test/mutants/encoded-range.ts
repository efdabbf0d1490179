import type { Mutant } from "./mutant.ts";

function mutant(name: string, breaks: string, file: string, from: string, to: string): Mutant {
  return { name, breaks, edits: [{ file: `src/mvcc/requests/${file}.ts`, from, to }] };
}

export const ENCODED_RANGE_MUTANTS: readonly Mutant[] = [
  {
    name: "cursor-does-not-pin",
    breaks: "a response completes across a compaction",
    edits: [
      { file: "src/mvcc/requests/range-cursor.ts", from: "parts.readers.enter(revision);", to: "" },
      { file: "src/mvcc/requests/range-cursor.ts", from: "if (this.#isOpen) this.#parts.readers.leave(this.revision);", to: "" },
    ],
  },
  mutant("stretch-sees-later-writes", "all pieces have one revision", "stretch", "if (main > revision) {", "if (false) {"),
  mutant("stretch-joins-scattered-entries", "a cached run has only adjacent keys", "stretch", "=== place + count", "> 0"),
  mutant(
    "piece-is-reused-early",
    "a piece stays valid until the next one is requested",
    "range-cursor",
    "this.#buffer ??= buffers.take(this.pieceBytes);",
    "this.#buffer = buffers.take(this.pieceBytes); buffers.give(this.#buffer);",
  ),
];
