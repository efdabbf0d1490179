/** This member's measurements for the health checks. */

import type { AutoCompaction, Vitals } from "../../doctor/doctor.contract.ts";
import type { ServerConfig } from "../config.ts";
import type { Peers } from "../consensus/peers.ts";
import { type Parts, realWallMs } from "../parts.ts";
import type { Pressure } from "../space/pressure.ts";
import { FORMAT_LEVEL } from "../state/format-level.ts";

export interface VitalsParts extends Parts<"backup" | "consensus"> {
  readonly peers: Peers;
  readonly background: { readonly space: { readonly pressure: Pressure } };
}

export async function vitalsHere(member: VitalsParts): Promise<Vitals> {
  const { deps, config, transport, peers } = member;
  // A diagnosis must not stop the member, which may be out of file descriptors or memory.
  const ofProcess = await deps.processVitals?.().catch((error: unknown) => {
    deps.logger.warn({ error: String(error) }, "failed to measure the process for a health report");
    return undefined;
  });
  return {
    ...ofProcess,
    isComplete: true,
    isReplica: config.replica !== undefined && config.standby !== true,
    formatLevel: FORMAT_LEVEL,
    now: realWallMs(member),
    connected: peers.ids().flatMap((id) => (transport.activeSince(id) === undefined ? [] : String(id))),
    foreignFounders: member.consensus.secondCluster.foreignFounders.map(String),
    memory: member.background.space.pressure.memory,
    autoCompaction: autoCompactionOf(config),
    autopilot: config.autopilot === true ? { actions: member.autopilotActions.recent() } : undefined,
    backup: member.backup?.status,
  };
}

export function autoCompactionOf({ autoCompactionMode: mode, autoCompactionRetention: retention }: ServerConfig): AutoCompaction {
  if (retention === 0) return { mode: "off" };
  return mode === "periodic" ? { mode, seconds: retention / 1000 } : { mode, revisions: retention };
}
