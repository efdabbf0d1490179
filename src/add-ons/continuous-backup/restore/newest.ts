/** What a recovery needs to know about the end of a timeline. */

import type { LastRecovery } from "../../../api/diagnostics.contract.ts";
import { ArchiveError } from "../errors.ts";
import { endsUnfinished, type Summary } from "../format/lineage.ts";
import type { Point } from "../format/names.ts";
import type { Archive } from "./archive.ts";
import { planRestore, pointText } from "./plan.ts";
import { readTimeline } from "./timeline.ts";

export function backupOrigin({
  revision,
  timeMs,
}: Pick<Point, "revision" | "timeMs">): Pick<LastRecovery, "source" | "origin" | "revision"> {
  return { source: "backup", origin: `the backup of ${new Date(timeMs).toISOString()}`, revision };
}

/** @throws ArchiveError */
export function requireKey({ coding }: Archive, { header }: Summary): void {
  if (header?.encrypted !== true || coding.cipher !== undefined) return;
  throw new ArchiveError("it is encrypted: set --backup-identity-file to the file with its secret key");
}

/**
 * Undefined for the timeline's end. Changes that never got their snapshot are lost for good. After
 * other damage, an operator decides.
 */
export async function lastRestorable(archive: Archive, summary: Summary): Promise<Point | undefined> {
  const timeline = endsUnfinished(summary) ? await readTimeline(archive, summary.name, summary.snapshots.at(-1)?.sequence) : undefined;
  const last = timeline === undefined || planRestore(timeline, {}) !== undefined ? undefined : timeline.ranges().at(-1)?.to;
  if (last !== undefined) archive.onWarning(`the changes after ${pointText(last)} are lost, because their snapshot was never completed`);
  return last;
}
