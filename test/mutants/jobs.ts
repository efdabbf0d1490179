import type { Mutant } from "./mutant.ts";

export const JOB_MUTANTS: readonly Mutant[] = [
  {
    name: "claim-ignores-taken-line",
    breaks: "two jobs of one key never hold valid claims at once",
    edits: [{ file: "src/client/concurrency/jobs/moves.ts", from: "conditions.push(compare.absent(layout.taken + line));", to: "" }],
  },
];
