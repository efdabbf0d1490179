/** The effective settings for the startup log line, keyed by flag name. */

import { formatDurationMs } from "../base/text/go-duration.ts";
import { shownValue } from "../base/text/redaction.ts";
import { SETTING_NAMES, type SettingName, type SettingValues, settingSpec } from "./settings.ts";

/** Whole milliseconds on the command line; etcd shows them as durations. */
const MILLISECONDS: ReadonlySet<SettingName> = new Set(["heartbeat-interval", "election-timeout"]);

/** `inForce` holds the effective values that differ from the given ones. */
export function shownSettings(
  values: SettingValues,
  inForce: Partial<Record<SettingName, unknown>>,
): Readonly<Partial<Record<SettingName, unknown>>> {
  return Object.fromEntries(SETTING_NAMES.map((name) => [name, shown(name, inForce[name] ?? values[name])]));
}

function shown(name: SettingName, value: unknown): unknown {
  const { kind } = settingSpec(name);
  if (kind === "duration" || MILLISECONDS.has(name)) return formatDurationMs(value as number);
  // A program may have given the contents of a file, perhaps a key.
  if (value instanceof Uint8Array) return "(in memory)";
  if (kind === "gates")
    return Object.entries(value as object)
      .map(([gate, on]) => `${gate}=${on}`)
      .join(",");
  if (Array.isArray(value)) return value.map((one) => shownValue(name, one));
  return typeof value === "string" ? shownValue(name, value) : value;
}
