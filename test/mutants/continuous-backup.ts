import type { Mutant } from "./mutant.ts";

/** The continuous backup. */
export const CONTINUOUS_BACKUP_MUTANTS: readonly Mutant[] = [
  {
    name: "backup-skips-lost-journal",
    breaks: "changes that the journal has lost are read from the store",
    edits: [{ file: "src/add-ons/continuous-backup/upload/journal.ts", from: "this.#from <= index && ", to: "" }],
  },
  {
    name: "backup-forgets-revocations",
    breaks: "a restore has the leases of its point",
    edits: [
      { file: "src/add-ons/continuous-backup/upload/journal.ts", from: '(type === "put" || !isWrittenOnce(key))', to: 'type === "put"' },
    ],
  },
];
