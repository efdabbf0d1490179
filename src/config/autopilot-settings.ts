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
  "autopilot-dead-after": {
    kind: "duration",
    default: 300_000,
    section: "Holdfast's own",
    help: "How long a member must be unreachable before autopilot replaces it. At least 10 election timeouts.",
  },
  "autopilot-min-voters": {
    kind: "integer",
    type: "uint",
    default: 0,
    section: "Holdfast's own",
    help: "Let autopilot remove dead members without a replacement, down to this many voters (0: never; otherwise at least 3).",
  },
  standby: {
    kind: "switch",
    default: false,
    section: "Holdfast's own",
    help: "If this member has no data, join the members of --initial-cluster as a learner that replaces a dead voter. Requires --autopilot.",
  },
  "leader-priority": {
    kind: "integer",
    type: "int",
    default: 0,
    section: "Holdfast's own",
    help: "Autopilot moves leadership to the healthy voter with the highest priority. May be negative.",
  },
} as const satisfies Record<string, SettingSpec>;
