/** `holdfastutl check-migration --data-dir`: a takeover that only reads. */

import { systemClock } from "../../../base/system/clock.ts";
import { readOnlyDisk } from "../../../base/system/disk.ts";
import { absolutePath } from "../../../base/system/paths.ts";
import { adviceFor, type DryRun, dryRun, TakeoverRefusedError } from "../index.ts";

export { type DryRun, megabytes } from "../index.ts";

/**
 * Returns the reason and the advice as text if the takeover would be rejected, and undefined if
 * there is nothing to take over. @throws the system's error
 */
export async function dryRunTakeover(dataDir: string, walDir: string | undefined): Promise<DryRun | string | undefined> {
  const dataDirectory = absolutePath(dataDir);
  const directories = { dataDirectory, walDirectory: absolutePath(walDir ?? `${dataDirectory}/member/wal`) };
  const clock = systemClock();
  try {
    return await dryRun({ ...directories, disk: readOnlyDisk(), clock, defer: setImmediate });
  } catch (error) {
    if (!(error instanceof TakeoverRefusedError)) throw error;
    const advice = adviceFor(error, { ...directories, wallMs: clock.wallMs() });
    return advice === undefined ? error.message : `${error.message}. ${advice}`;
  }
}
