/** The texts of the Storage page. They load with it. */
import { count, plural } from "../bytes/amounts.ts";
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
  memoryUsed: (used: string, limit: string) => `Memory: ${used} in use, without caches. Writes are rejected at ${limit}.`,
  untilQuota: (amount: string) => `${amount} left before the quota blocks writes`,
  alarmRejects: "The alarm blocks writes",
  historyAndMemory: "History and memory",
  rootCompacts: "Ask root to compact.",
  rootDisarms: "Ask root to disarm the alarm.",
  full: "Full",
  reclaimSpace: "Reclaim space",
  compact: "Compact",
  deleteFirst: "Delete the keys that you no longer need. Their data becomes history, which still takes space.",
  compactEffect: (history: string | undefined) =>
    `Frees the history of all keys${history === undefined ? "" : ` (currently ${history})`}. Deleted keys can no longer be restored.`,
  alreadyCompacted: (revision: string) => `the history before revision ${revision} is already compacted`,
  upToRevision: "Up to revision",
  compactWarning: (revision: string) => `History before revision ${revision} will be permanently deleted on all members.`,
  typeRevision: (revision: string) => `Type ${revision} to confirm`,
  byFolder: "Usage by folder",
  folder: "Folder",
  currentData: "Current data",
  share: "Share",
  total: "Total",
  looseKeys: "Keys in no folder",
  smallerFolders: (folders: number, amount: string) => `Not shown: ${plural(folders, "smaller folder")} with ${amount} in total.`,
  usageSource: (member: string) => `Measured on member ${member}. History consists of old versions and deleted keys.`,
  largestKeys: "Largest keys",
  deletedKey: "(deleted)",
  limits: "Limits",
  ofLimit: (used: string, limit: string, share: number) => `${used} of ${limit} (${Math.floor(share * 100)} %).`,
  separate: "Separate: counts toward no limit around it. Keep --separate when you change it.",
  ofItHistory: (amount: string) => `A compaction frees ${amount}.`,
  whatALimitIs: "A write that would exceed the limit of its prefix is rejected. To change a limit:",
} as const;
