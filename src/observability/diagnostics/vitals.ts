/** This member's measurements for the health checks. */

import type { AutoCompaction, CompactionDelay, Vitals } from "../../api/diagnostics.contract.ts";
import type { ServerConfig } from "../../server/config/config.ts";
import type { Parts } from "../../server/member/parts.ts";
import type { Peers } from "../../server/member/peers.ts";
import { keptForLimitsMs } from "../../server/space/prefix-compactor.ts";
import type { Pressure } from "../../server/space/pressure.ts";

export interface VitalsParts extends Parts<"backup" | "consensus"> {
  readonly peers: Peers;
  readonly background: { readonly space: { readonly pressure: Pressure; readonly compactionDelay: CompactionDelay | undefined } };
}

/** Measures the process and its history. */
export type ProcessVitals = () => Promise<Vitals>;

export async function vitalsHere(member: VitalsParts, processVitals: ProcessVitals | undefined): Promise<Vitals> {
  const { deps, config, transport, peers } = member;
  // A diagnosis must not stop the member, which may be out of file descriptors or memory.
  const ofProcess = await processVitals?.().catch((error: unknown) => {
    deps.logger.warn({ error: String(error) }, "failed to measure the process for a health report");
    return undefined;
  });
  return {
    ...ofProcess,
    isComplete: true,
    enforcesLimits: true,
    compactsForLimits: keptForLimitsMs(config) !== undefined,
    isReplica: config.isReplica === true && config.standby !== true,
    connected: peers.ids().flatMap((id) => (transport.activeSince(id) === undefined ? [] : String(id))),
    foreignFounders: member.consensus.secondCluster.foreignFounders.map(String),
    splitFrom: member.consensus.spared.running.map(String),
    memory: member.background.space.pressure.memory,
    compactionDelay: member.background.space.compactionDelay,
    autoCompaction: autoCompactionOf(config),
    autopilot: config.autopilot === true ? { actions: member.autopilotActions.recent() } : undefined,
    backup: member.backup?.status,
  };
}

export function autoCompactionOf({ autoCompactionMode: mode, autoCompactionRetention: retention }: ServerConfig): AutoCompaction {
  if (retention === 0) return { mode: "off" };
  return mode === "periodic" ? { mode, seconds: retention / 1000 } : { mode, revisions: retention };
}
