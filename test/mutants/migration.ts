/** Deliberate bugs in the end of etcd's rules, which the simulator must detect. */
import type { Mutant } from "./mutant.ts";

const file = "src/server/state/state.ts";

export const MIGRATION_MUTANTS: readonly Mutant[] = [
  {
    name: "outdated-mark-restores-rules",
    breaks: "a request that was in flight does not undo the end of a migration",
    edits: [{ file, from: " || isOutdated(mark, this.#etcdRulesEnd)", to: "" }],
  },
  {
    name: "end-of-rules-not-stored",
    breaks: "a restart does not undo the end of a migration",
    edits: [{ file, from: "this.writer.batch.delete(ETCD_RULES_KEY);", to: "" }],
  },
];
