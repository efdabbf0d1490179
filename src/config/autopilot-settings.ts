/** The rows of the settings table for autopilot (docs/operations/autopilot.md). */
import type { SettingSpec } from "./settings-table.ts";

export const AUTOPILOT_SETTINGS = {
  autopilot: {
    kind: "switch",
    default: false,
    section: "Holdfast's own",
    help: "Compact history when the quota is nearly reached, replace dead members with standbys, and follow leader priorities. Set it on all members.",
  },
  "autopilot-min-history": {
    kind: "duration",
    default: 0,
    section: "Holdfast's own",
    help: "History that autopilot never compacts. If it does not fit into the quota, writes are rejected until it has aged.",
  },
} as const satisfies Record<string, SettingSpec>;
