/** Checks the settings of autopilot against each other. */
import { formatDurationMs } from "../base/text/go-duration.ts";
import type { ServerConfig } from "../server/index.ts";
import { isDefault, type SettingName, type SettingValues } from "./settings.ts";

/** A shorter threshold would replace members during an ordinary election. */
const DEAD_AFTER_ELECTIONS_MIN = 10;

export function resolveAutopilot(
  values: SettingValues,
  initialCluster: ServerConfig["initialCluster"],
  report: { problem(setting: SettingName, message: string): void; warn(message: string): void },
): Pick<ServerConfig, "autopilotDeadAfterMs" | "autopilotMinVoters" | "standby" | "leaderPriority"> {
  const { standby, "autopilot-dead-after": configuredMs, "autopilot-min-voters": minVoters, "leader-priority": leaderPriority } = values;
  if (!values.autopilot) {
    if (standby) report.problem("standby", "--standby requires --autopilot");
    if (leaderPriority !== 0) report.warn("--leader-priority has no effect without --autopilot");
    if (minVoters !== 0) report.warn("--autopilot-min-voters has no effect without --autopilot");
    return {};
  }
  const leastMs = DEAD_AFTER_ELECTIONS_MIN * values["election-timeout"];
  const deadAfterMs = isDefault("autopilot-dead-after", configuredMs) ? Math.max(configuredMs, leastMs) : configuredMs;
  if (deadAfterMs < leastMs) {
    const least = `${DEAD_AFTER_ELECTIONS_MIN} election timeouts (${formatDurationMs(leastMs)})`;
    report.problem("autopilot-dead-after", `--autopilot-dead-after is ${formatDurationMs(deadAfterMs)}, but must be at least ${least}`);
  }
  if (minVoters === 1 || minVoters === 2) {
    report.problem(
      "autopilot-min-voters",
      `--autopilot-min-voters is ${minVoters}, but must be 0 or at least 3: fewer voters tolerate no failure`,
    );
  }
  if (standby && initialCluster.every(({ name }) => name === values.name)) {
    report.problem("standby", "--standby needs the peer URLs of the running members in --initial-cluster");
  }
  return { autopilotDeadAfterMs: deadAfterMs, autopilotMinVoters: minVoters, standby, leaderPriority };
}
