/**
 * A deliberate fault in the sources, as data: nothing of it is in the sources themselves.
 * `test/support/faulty-code.ts` makes code that has it.
 */
export interface Mutant {
  readonly name: string;
  /** The promise that no longer holds with it. */
  readonly breaks: string;
  /** All of them together are the fault. */
  readonly edits: readonly Edit[];
}

export interface Edit {
  /** From the repository's root. */
  readonly file: string;
  /** Stands in the file exactly once. */
  readonly from: string;
  readonly to: string;
}

const INVARIANTS = ["autopilot", "joining/applicant", "recovery/protocol"].map((folder) => `src/add-ons/${folder}/invariants.ts`);

/** Turns off the add-ons' assertions, which would otherwise hide whether a test's own checks work. */
export function unasserted(mutant: Mutant): Mutant {
  const to = "const assert = (..._: unknown[]): void => undefined;\nimport {} from";
  return { ...mutant, edits: [...mutant.edits, ...INVARIANTS.map((file) => ({ file, from: "import { assert } from", to }))] };
}
