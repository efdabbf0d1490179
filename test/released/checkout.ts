/** A built checkout of the newest release, for the tests that run it beside this build. */
import { join } from "node:path";
import type { ProcessCluster } from "../support/process-cluster.ts";
import { Program } from "../support/program.ts";
import { NEWEST_RELEASE } from "./releases.ts";

export const RELEASED_CHECKOUT = process.env.HOLDFAST_RELEASED;

export const RELEASED_MISSING = `HOLDFAST_RELEASED does not name a built checkout of ${NEWEST_RELEASE}`;

/** Runs the release's `holdfastutl`, which must succeed. */
export async function releasedUtl(...words: string[]): Promise<void> {
  if (RELEASED_CHECKOUT === undefined) throw new Error(RELEASED_MISSING);
  await new Program([process.execPath, join(RELEASED_CHECKOUT, "dist/cli/etcdutl.js"), ...words]).succeeds();
}

/** Starts a cluster of the release, whose stores then have format 2. */
export async function startOnFormat2(cluster: ProcessCluster): Promise<void> {
  await cluster.startAll();
  await cluster.stopAll();
  // This removes the opt-in of a new cluster to format 3, so the next start chooses format 2.
  await Promise.all(cluster.list.map(({ spec }) => releasedUtl("downgrade-store", "--data-dir", spec.dataDir)));
  await cluster.startAll();
}
