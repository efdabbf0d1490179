/** Accepts a `Temporal.Instant` without `Temporal`, which some browsers and their types lack. */
import { typeName } from "./fingerprint.ts";

/** A `Temporal.Instant`. It stands for the `Date` of its millisecond. */
export interface Instant {
  readonly [Symbol.toStringTag]: "Temporal.Instant";
  readonly epochMilliseconds: number;
}

/** Any other value is returned as it is. */
export function instantToDate<Other>(value: Instant | Other): Date | Other {
  return typeName(value) === "Temporal.Instant" ? new Date((value as Instant).epochMilliseconds) : (value as Other);
}
