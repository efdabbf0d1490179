/** The history that `--auto-compaction-retention` keeps, as autopilot's compaction sees it. */
import type { Revision } from "../../base/ids.ts";
import { formatDurationMs } from "../../base/text/go-duration.ts";
import type { RevisionAges } from "../background/revision-ages.ts";
import type { ServerConfig } from "../config/config.ts";

export interface Retention {
  /** A compaction at a greater revision removes history that the user wants to keep. */
  readonly from: Revision;
  /** Such as "5000 revisions". */
  readonly text: string;
}

/** Undefined if the user has not set one. */
export function retentionOf(config: ServerConfig, ages: RevisionAges, current: Revision): Retention | undefined {
  const { isRetentionSet, autoCompactionMode: mode, autoCompactionRetention: amount } = config;
  if (isRetentionSet !== true) return undefined;
  if (amount === 0) return { from: 0, text: "all history" };
  if (mode === "revision") return { from: current - amount, text: `${amount} revisions` };
  return { from: ages.revisionAged(amount), text: formatDurationMs(amount) };
}
