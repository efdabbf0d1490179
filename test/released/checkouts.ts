/** Built checkouts of releases, for the tests that run them beside this build. */
import { NEWEST_RELEASE } from "./releases.ts";

const CHECKOUTS = {
  newest: { variable: "HOLDFAST_RELEASED", commit: NEWEST_RELEASE },
  /** The last release without store format 3, ordered jobs and pauses. */
  "0.6": { variable: "HOLDFAST_RELEASED_0_6", commit: "f2ac547e" },
  /** The last release that cannot finish a migration from etcd, and lists no in-sync replicas. */
  "0.5": { variable: "HOLDFAST_RELEASED_0_5", commit: "fc63867c" },
  /** The last release without a cluster record and a format level. */
  "0.4": { variable: "HOLDFAST_RELEASED_0_4", commit: "e1b1365a" },
} as const;

export type Checkout = keyof typeof CHECKOUTS;

export function checkoutOf(release: Checkout): string | undefined {
  return process.env[CHECKOUTS[release].variable];
}

export function missingCheckout(release: Checkout): string {
  const { variable, commit } = CHECKOUTS[release];
  return `${variable} does not name a built checkout of ${commit}`;
}
