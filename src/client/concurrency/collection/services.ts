import type { Backfill } from "./backfill.ts";
import type { Stored } from "./stored.ts";
import type { Verifier } from "./verifier.ts";

/** The objects that all calls of one `Collection` share. */
export interface Services<T> {
  readonly stored: Stored<T>;
  readonly backfill: Backfill<T>;
  readonly verifier: Verifier<T>;
}
