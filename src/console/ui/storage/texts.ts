/** The texts of the Storage page. They load with it. */
import { count } from "../bytes/amounts.ts";
import { type ByteText, shown } from "../bytes/byte-text.ts";
import { texts as common } from "../texts.ts";

export const texts = {
  ...common,
  fileSize: (file: string) => `Database size: ${file}`,
  ofQuota: (file: string, quota: string, share: number) =>
    `Database size: ${file} of ${quota} quota (${share < 0.01 ? "less than 1" : Math.floor(share * 100)} %)`,
  inUse: (amount: string) => `${amount} in use`,
  fullIn: (time: string) => `At the recent growth, the quota is reached in about ${time}, unless history is compacted.`,
  compactionOff: "Auto-compaction is off.",
  compactionOffEffect:
    "Every write adds to the history until a client compacts it or the quota blocks writes. Start the members with --autopilot or --auto-compaction-retention.",
  compactionKeeps: (kept: string) => `Auto-compaction keeps ${kept} of history.`,
  compactionByAutopilot: "Autopilot compacts the oldest history when the store nears its quota.",
  compactedTo: (revision: string) =>
    revision === "-1" ? "The store has never been compacted." : `History starts at revision ${count(revision)}.`,
  memoryUsed: (used: string, limit: string) => `Memory: ${used} in use. Writes are rejected at ${limit}.`,
  untilQuota: (amount: string) => `${amount} left before the quota blocks writes`,
  reclaimSpace: "Reclaim space",
  compact: "Compact",
  compactEffect: (versions: number | undefined) =>
    `Discards the old versions of all keys${versions === undefined ? "" : ` (currently ${count(versions)})`}. Deleted keys can no longer be restored.`,
  upToRevision: "Up to revision",
  compactWarning: (revision: string) => `History before revision ${revision} will be permanently deleted on all members.`,
  typeRevision: (revision: string) => `Type ${revision} to confirm`,
  byFolder: "Usage by folder",
  folder: "Folder",
  keysAndValues: "Data size",
  share: "Share",
  oldVersions: "Old versions",
  whatOldVersionsAre: "Previous values and tombstones, kept until the next compaction",
  total: "Total",
  about: "about ",
  browseKeys: (prefix: ByteText) => `Keys under ${shown(prefix)}`,
  usageSource: (member: string) => `Measured on member ${member}. Sizes marked "about" are estimated from a sample.`,
} as const;
