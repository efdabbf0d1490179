/**
 * Who notices that something is wrong with the core: the random clusters and the probes. Made anew
 * with each mutant by mutants.test.ts.
 */
import { setVerify } from "../../../src/base/assert.ts";
import { runCluster, Violation } from "./cluster.ts";
import { PROBES } from "./probes.ts";

setVerify(true);

const SEEDS = 25;
const STEPS = 4000;

/** A seed at which the random cluster notices, and what it says. `first` is tried first. */
export function noticedByCluster(first = 1): { readonly seed: number; readonly check: string } | undefined {
  const seeds = Array.from({ length: SEEDS }, (_, i) => i + 1);
  for (const seed of new Set([first, ...seeds])) {
    try {
      runCluster({ seed, steps: STEPS });
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      return { seed, check: error.check };
    }
  }
  return undefined;
}

/** The name of the first probe that notices. */
export function noticedByProbe(): string | undefined {
  for (const probe of PROBES) {
    try {
      probe.run();
    } catch {
      return probe.name;
    }
  }
  return undefined;
}
