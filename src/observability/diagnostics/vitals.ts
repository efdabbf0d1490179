/** This member's measurements for the health checks. */

import type { AutoCompaction, Traffic, Vitals } from "../../api/diagnostics.contract.ts";
import { base64Text, bytesOfKey } from "../../base/bytes/bytes.ts";
import type { ServerConfig } from "../../server/config/config.ts";
import type { Parts } from "../../server/member/parts.ts";
import type { Peers } from "../../server/member/peers.ts";
import { keptForLimitsMs } from "../../server/space/prefix-compactor.ts";
import type { Usage } from "../../server/space/pressure.ts";
import type { SpaceGuard } from "../../server/space/space-guard.ts";

const REJECTED_LISTED_MAX = 1000;

export interface VitalsParts extends Parts<"backup" | "consensus"> {
  readonly peers: Peers;
  readonly background: { readonly space: Pick<SpaceGuard, "pressure" | "compactionDelay" | "limits"> };
}

/** Measures the process and its history. */
export type ProcessVitals = () => Promise<Vitals>;

export async function vitalsHere(member: VitalsParts, processVitals: ProcessVitals | undefined): Promise<Vitals> {
  const { deps, config, transport, peers } = member;
  const { memory } = member.background.space.pressure;
  // A diagnosis must not stop the member, which may be out of file descriptors or memory.
  const ofProcess = await processVitals?.().catch((error: unknown) => {
    deps.logger.warn({ error: String(error) }, "failed to measure the process for a health report");
    return undefined;
  });
  return {
    ...ofProcess,
    isComplete: true,
    compactsForLimits: keptForLimitsMs(config) !== undefined,
    storesCeilings: true,
    isReplica: config.isReplica === true && config.standby !== true,
    connected: peers.ids().flatMap((id) => (transport.activeSince(id) === undefined ? [] : String(id))),
    foreignFounders: member.consensus.secondCluster.foreignFounders.map(String),
    splitFrom: member.consensus.spared.running.map(String),
    traffic: withRejections(member, ofProcess?.traffic),
    memory: memory && withoutReserve(memory),
    compactionDelay: member.background.space.compactionDelay,
    autoCompaction: autoCompactionOf(config),
    autopilot: config.autopilot === true ? { actions: member.autopilotActions.recent() } : undefined,
    backup: member.backup?.status,
  };
}

/** An embedded member's reserve is gigabytes on a large machine, and no memory in use. */
function withoutReserve({ usedBytes, limitBytes, reservedBytes = 0, level }: Usage): Vitals["memory"] {
  return { usedBytes: Math.max(0, usedBytes - reservedBytes), limitBytes: limitBytes - reservedBytes, level };
}

function withRejections({ background, deps }: VitalsParts, traffic: Traffic | undefined): Traffic | undefined {
  const nowMs = deps.clock.monotonicMs();
  const rejected = background.space.limits.all.flatMap((limit) => {
    const write = limit.rejectedWrite(nowMs);
    return write === undefined ? [] : { prefix: base64Text(bytesOfKey(limit.meter.prefix)), bytes: write.bytes, keys: write.keys };
  });
  return rejected.length === 0 ? traffic : { prefixes: [], clients: [], ...traffic, rejected: rejected.slice(0, REJECTED_LISTED_MAX) };
}

export function autoCompactionOf({ autoCompactionMode: mode, autoCompactionRetention: retention }: ServerConfig): AutoCompaction {
  if (retention === 0) return { mode: "off" };
  return mode === "periodic" ? { mode, seconds: retention / 1000 } : { mode, revisions: retention };
}
