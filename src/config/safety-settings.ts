/**
 * The settings that must never be ignored. etcd ignores unknown keys in a configuration file, and
 * all flags beside one. With holdfast's own settings, that would drop a backup or open a port.
 */
import { closestName } from "../base/text/closest-name.ts";
import { SETTING_NAMES, type SettingName, settingSpec } from "./settings.ts";

const TUNING: readonly SettingName[] = ["threads", "value-cache-bytes", "range-cache-bytes", "wal-inline-sync-duration"];
/** The option of `joinCluster`, and the group of the Helm chart. */
const ALIASES = new Map<string, SettingName>([
  ["secret", "cluster-secret"],
  ["backup", "backup-url"],
]);

export function isSafetySetting(name: SettingName): boolean {
  return settingSpec(name).section === "Holdfast's own" && !TUNING.includes(name);
}

/** The safety setting that an unknown key, or the last part of a nested one, probably means. */
export function safetySettingMeantBy(key: string): SettingName | undefined {
  // A single word is too close to unrelated ones to count as a typo.
  const compounds = SETTING_NAMES.filter((name) => isSafetySetting(name) && name.includes("-"));
  const last = key.slice(key.lastIndexOf(".") + 1);
  return ALIASES.get(key) ?? (closestName(last, compounds) as SettingName | undefined);
}
