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
];
