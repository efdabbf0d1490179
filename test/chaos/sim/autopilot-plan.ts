/** Turns a plan into one for the autopilot trial (autopilot-trial.ts). No seed draws it by itself. */
import type { ServerConfig } from "../../../src/server/config/config.ts";
import { Dice, seedFor } from "./dice.ts";
import type { ClientPlan, Plan, PlanOptions } from "./plan.ts";

export type EpisodeKind = "faults" | "data-loss" | "restored" | "one-dies" | "outage" | "quorum-loss" | "bad-favorite";

export interface AutopilotOptions {
  /** The election timeout is ten heartbeats. Default: 100. */
  readonly heartbeatMs?: number;
  /** Default: all kinds. */
  readonly episodes?: readonly EpisodeKind[];
  /** Puts the members under quota pressure. Default: false. */
  readonly smallQuota?: boolean;
}

export interface AutopilotPlan {
  readonly standbys: number;
  readonly deadAfterMs: number;
  readonly minVoters: number;
  /** By machine. */
  readonly priorities: readonly number[];
  readonly episodes: readonly EpisodeKind[];
}

const EPISODES: readonly EpisodeKind[] = [
  "faults",
  "data-loss",
  "restored",
  "one-dies",
  "outage",
  "outage",
  "outage",
  "quorum-loss",
  "bad-favorite",
];
/** In election timeouts. */
const DURATION = 1500;
const EMPTY_STORE_BYTES = 16_384;

export function withAutopilot(
  plan: Plan,
  { heartbeatMs = 100, episodes = EPISODES, smallQuota = false }: AutopilotOptions,
  options: PlanOptions,
): Plan {
  const dice = new Dice(seedFor(plan.seed, 101));
  const electionMs = 10 * heartbeatMs;
  const members = options.members ?? dice.pick([3, 3, 3, 5]);
  const standbys = dice.pick([0, 1, 1, 1, 2]);
  const hasPriorities = dice.percent(60);
  const client = (): ClientPlan => ({
    role: "kv",
    seed: dice.below(2 ** 31),
    thinkMs: 8 * electionMs,
    roamPercent: 30,
    timeoutMs: 5 * electionMs,
  });
  const { version, seed, keys, clockPercent, noBattery, network, disk, liveness } = plan;
  return {
    ...{ version, seed, members, keys, clockPercent, noBattery, network, disk, liveness },
    durationMs: options.durationMs ?? DURATION * electionMs,
    valueBytesMax: 60,
    // Without pre-vote, an isolated member forces an election when it returns.
    settings: {
      ...plan.settings,
      ...{ heartbeatMs, electionMs, preVote: true, maxLearners: Math.max(1, standbys) },
      ...{ quotaBackendBytes: smallQuota ? quotaFor(plan) : 0, watchProgressNotifyMs: 600_000, pendingBytesMax: 500 },
    },
    clients: [client(), client()],
    faults: [],
    operator: [],
    autopilot: {
      standbys,
      deadAfterMs: dice.pick([30, 60, 120]) * electionMs,
      minVoters: members > 3 && dice.percent(25) ? 3 : 0,
      priorities: Array.from({ length: members + standbys }, () => (hasPriorities ? dice.between(-1, 2) : 0)),
      episodes,
    },
  };
}

/** In two plans of three, history soon fills the quota. In some of them the live keys do too. */
function quotaFor({ seed, keys }: Plan): number {
  const dice = new Dice(seedFor(seed, 103));
  return dice.percent(33) ? 0 : EMPTY_STORE_BYTES + keys * dice.pick([30, 120]) + dice.pick([1200, 3000]);
}

/** The autopilot settings of the machine with that index. */
export function autopilotConfig({ autopilot, members }: Plan, index: number): Partial<ServerConfig> {
  if (autopilot === undefined) return {};
  return {
    autopilot: true,
    autopilotDeadAfterMs: autopilot.deadAfterMs,
    autopilotMinVoters: autopilot.minVoters,
    standby: index >= members,
    leaderPriority: autopilot.priorities[index],
  };
}
