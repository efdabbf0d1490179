/** Identifies this build of holdfast. */
import { installedFile } from "./installed.ts";

/** As in package.json. It is not read from there: in a user's bundle that file is the user's. */
export const HOLDFAST_VERSION = "0.11.0";

/** The oldest release that a cluster may run beside this one. Stored data of every release opens. */
export const OLDEST_PEER_RELEASE = "0.10.0";

/** Only release builds know their commit. */
export function buildCommit(): string | undefined {
  const bytes = installedFile("dist/commit");
  return bytes === undefined ? undefined : Buffer.from(bytes).toString().trim();
}
