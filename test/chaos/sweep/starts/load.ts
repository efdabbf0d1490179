import { importFaulty } from "../../../support/faulty-code.ts";

/** Always as a bundle, because simulated time would run on while a member imports a module. */
export function loadStartSweep(mutants: readonly string[]): Promise<typeof import("./sweep-starts.ts")> {
  return importFaulty(mutants, "test/chaos/sweep/starts/sweep-starts.ts");
}
