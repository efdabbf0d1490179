/**
 * What `npm run release` has made. It takes minutes, so that `npm test` does not make it: the
 * command itself runs these tests over what it made.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../support/built.ts";

/** Set by `npm run release`. */
const IS_CHECKED = process.env.HOLDFAST_RELEASE === "1";

/** Why tests of that file are skipped; undefined when they run. */
export function missing(name: string): string | undefined {
  if (!IS_CHECKED) return "npm run release runs this";
  return existsSync(released(name)) ? undefined : `there is no release/${name}`;
}

export function released(name: string): string {
  return join(ROOT, "release", name);
}
