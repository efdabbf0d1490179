/** The effective settings for the startup log line, keyed by flag name. */
import { formatDurationMs } from "../base/text/go-duration.ts";
import { SETTING_NAMES, type SettingName, type SettingValues, settingSpec } from "./settings.ts";

const SECRETS: ReadonlySet<SettingName> = new Set(["discovery-password"]);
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
  if (SECRETS.has(name)) return value === "" ? "" : "***";
  if (kind === "duration" || MILLISECONDS.has(name)) return formatDurationMs(value as number);
  // A program may have given the contents of a file, perhaps a key.
  if (value instanceof Uint8Array) return "(in memory)";
  if (kind === "gates")
    return Object.entries(value as object)
      .map(([gate, on]) => `${gate}=${on}`)
      .join(",");
  // In the form of a URL's user, a password may follow the name.
  return name === "discovery-user" ? String(value).replace(/:.*/, "") : value;
}
