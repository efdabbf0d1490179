/** Built checkouts of releases, for the tests that run them beside this build. */
import { NEWEST_RELEASE } from "./releases.ts";

/** The last release without a cluster record and a format level. */
export const RELEASE_0_4 = "e1b1365a";

const VARIABLES = { newest: "HOLDFAST_RELEASED", "0.4": "HOLDFAST_RELEASED_0_4" } as const;

export type Checkout = keyof typeof VARIABLES;

export function checkoutOf(release: Checkout): string | undefined {
  return process.env[VARIABLES[release]];
}

export function missingCheckout(release: Checkout): string {
  return `${VARIABLES[release]} does not name a built checkout of ${release === "newest" ? NEWEST_RELEASE : RELEASE_0_4}`;
}
