/**
 * Defaults that apply when the member has its own process. An embedding program must opt in to
 * each.
 */
import { type EtcdConfig, settingSpec } from "../config/index.ts";

export function withOwnProcessDefaults(config: EtcdConfig): EtcdConfig {
  return {
    ...config,
    console: config.console ?? "auto",
    walInlineSyncDuration: config.walInlineSyncDuration ?? (settingSpec("wal-inline-sync-duration").default as number),
  };
}
