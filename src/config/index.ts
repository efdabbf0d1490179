/** Settings: their table, their sources (flags, variables, files) and their validation. */

export { ADVERTISE_REQUIRED } from "./addresses.ts";
export {
  CONFIG_KEYS,
  ConfigError,
  type ConfigProblem,
  type EtcdConfig,
  type ResolvedConfig,
  resolveConfig,
} from "./config.ts";
export { parseConfigFile, toConfig, withEtcdAdvertiseDefaults } from "./config-file.ts";
export type { Discovery } from "./discovery.ts";
export { describeFeatureGates, type FeatureGate } from "./feature-gates.ts";
export { parseBoolean, ValueError } from "./go-values.ts";
export { successorOf } from "./old-names.ts";
export { type ListenerTlsSettings, openListenerTls } from "./open-tls.ts";
export { removalOf } from "./removed-settings.ts";
export { type LogRotation, readLogLevel } from "./rules.ts";
export { isSafetySetting } from "./safety-settings.ts";
export {
  environmentVariableOf,
  isSettingName,
  keyOf,
  parseSetting,
  SECTIONS,
  SETTING_NAMES,
  type SettingName,
  settingSpec,
} from "./settings.ts";
export { parseUrls } from "./urls.ts";
