/** A built checkout of the previous release, for the tests that run it beside this build. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { ServerKind } from "../support/server-process.ts";
import { PREVIOUS_RELEASE } from "./releases.ts";

export const RELEASED_CHECKOUT = process.env.HOLDFAST_RELEASED;

export const RELEASED_MISSING = `HOLDFAST_RELEASED does not name a built checkout of ${PREVIOUS_RELEASE}`;

/** The release may run on an older Node than this build does. */
const RELEASED_NODE = process.env.HOLDFAST_RELEASED_NODE ?? process.execPath;

export function releasedServer(checkout: string): ServerKind {
  return { name: "holdfast", command: [RELEASED_NODE, join(checkout, "dist/cli/holdfast.cjs")] };
}

/** An entry point of the release's package, by its path in `dist`. */
export function releasedEntry<Module>(checkout: string, entry: string): Promise<Module> {
  return import(pathToFileURL(join(checkout, "dist", entry)).href) as Promise<Module>;
}
