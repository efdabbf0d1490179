import { isRpcError } from "../../../api/index.ts";
import { warnOnce } from "../../warning.ts";
import type { QueueLayout } from "./layout.ts";

/**
 * Catches the failure of a read in the folders of keyed jobs. A role that was made for an earlier
 * release may cover only the other folders, and must keep working for the jobs in those.
 */
export function ignoreDenied(error: unknown): undefined {
  if (!isRpcError(error, "permission-denied")) throw error;
}

export function warnOfHiddenJobs({ prefix }: QueueLayout): void {
  const finding = `this user's role hides jobs with a key under ${prefix}, so this process does not run, count or list them`;
  warnOnce("HOLDFAST_JOBS_HIDDEN", `${finding}; grant read and write permission on that whole prefix, and restart the workers`);
}
