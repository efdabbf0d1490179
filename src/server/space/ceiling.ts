/**
 * Decides the ceiling of a limit: the size at which its prefix accepts no put, not even cleanup.
 *
 * Invariant: a stricter limit never raises the ceiling, a looser one never lowers it, and the same
 * one keeps it. The ceiling is stored with the limit that it was decided for, so it is the same on
 * all members, also after a restart. A limit that 0.10.0 has set has no stored one. Each member
 * then decides for itself, and they differ only if the prefix's keys exceed the limit.
 */
import { isLimit, type PrefixLimit } from "../../layouts/prefix-limit.ts";

export type Dimension = "bytes" | "keys";

/** Running a job writes about four times its size. */
const FACTOR = 5;
/** A prefix that is already beyond its limit may rewrite each key once between compactions. */
const FACTOR_BEYOND = 2;
/** For tiny limits. */
export const SLACK = { bytes: 1 << 20, keys: 1000 } as const;

/** The value of a key in `CEILINGS_FOLDER`. */
export interface Ceiling {
  readonly limit: PrefixLimit;
  readonly ceiling: PrefixLimit;
}

export function isSameLimit(a: PrefixLimit | undefined, b: PrefixLimit): boolean {
  return a !== undefined && a.bytes === b.bytes && a.keys === b.keys;
}

/** `size` is that of the prefix's keys, without their history, which a runaway could inflate. */
export function decideCeiling(limit: PrefixLimit, size: Record<Dimension, number>, previous: Ceiling | undefined): Ceiling {
  const decide = (what: Dimension): number | undefined => {
    const [max, oldMax, oldCeiling] = [limit[what], previous?.limit[what], previous?.ceiling[what]];
    if (max === undefined) return undefined;
    const fresh = Math.min(Number.MAX_SAFE_INTEGER, (size[what] > max ? FACTOR_BEYOND * size[what] : FACTOR * max) + SLACK[what]);
    if (oldMax === undefined || oldCeiling === undefined) return fresh;
    return max === oldMax ? oldCeiling : (max < oldMax ? Math.min : Math.max)(fresh, oldCeiling);
  };
  return { limit, ceiling: { bytes: decide("bytes"), keys: decide("keys") } };
}

/** Undefined for any other text. */
export function parseCeiling(text: string): Ceiling | undefined {
  try {
    const { limit, ceiling } = JSON.parse(text) as Ceiling;
    const isAbove = (what: Dimension): boolean => (ceiling[what] ?? 0) >= (limit[what] ?? 0);
    return isLimit(limit) && isLimit(ceiling) && isAbove("bytes") && isAbove("keys") ? { limit, ceiling } : undefined;
  } catch {
    return undefined;
  }
}
