/**
 * Exports for `cli` and the package. `startEtcd` is separate, so that reading a configuration does
 * not load the server.
 */

export { DurationError, formatDurationMs, parseDurationMs } from "../base/go-duration.ts";
export { ConfigError, type ConfigProblem, canReusePort, type EtcdConfig, type ResolvedConfig, resolveConfig } from "./config.ts";
export { ADVERTISE_REQUIRED } from "./config-addresses.ts";
export { parseConfigFile, toConfig, withEtcdAdvertiseDefaults } from "./config-file.ts";
export { type LogRotation, readLogLevel } from "./config-rules.ts";
export { consoleMode, consoleUrl } from "./console/url.ts";
export { describeFeatureGates, type FeatureGate } from "./feature-gates.ts";
export { parseBoolean, ValueError } from "./go-values.ts";
export { successorOf } from "./old-names.ts";
export {
  environmentVariableOf,
  isSettingName,
  parseSetting,
  SECTIONS,
  SETTING_NAMES,
  type SettingName,
  settingSpec,
} from "./settings.ts";
export { SYSTEM_TEXTS, systemText } from "./system-text.ts";
export { type ListenerTlsSettings, openListenerTls } from "./tls/open.ts";
export { parseUrls } from "./urls.ts";
