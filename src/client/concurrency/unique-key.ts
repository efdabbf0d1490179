/**
 * Unique key suffixes in the format of etcd's recipes: decimal nanoseconds since the Unix epoch.
 */

import type { Clock } from "../../base/clock.ts";
import { randomUint32 } from "../random.ts";

/** The last value returned for each clock. */
const lastOf = new WeakMap<Clock, bigint>();

/**
 * Strictly increasing per clock. The last six digits are random, since the clock only has
 * milliseconds.
 */
export function uniqueNanos(clock: Clock): string {
  const now = BigInt(Math.floor(clock.wallMs())) * 1_000_000n + BigInt(randomUint32() % 1_000_000);
  const last = lastOf.get(clock) ?? 0n;
  const unique = now > last ? now : last + 1n;
  lastOf.set(clock, unique);
  return String(unique);
}
