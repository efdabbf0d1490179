import { crc32, equalBytes } from "../../base/bytes/bytes.ts";
import type { EtcdError } from "../../base/errors.ts";
import { FORMAT_3_KEY } from "../../storage/backend/index.ts";
import type { Services } from "../calls/services.contract.ts";
import { StateCopy } from "../snapshots/state-copy.ts";
import { RECOVERY_KEY } from "../state/meta-rows.ts";
import type { State } from "../state/state.ts";
import { type AuthDependencies, createAuthService } from "./auth.ts";
import { createClusterService } from "./cluster.ts";
import { createCoordination } from "./coordination.ts";
import type { ServiceCore } from "./core.ts";
import { createKvService } from "./kv.ts";
import { createLeaseService } from "./lease.ts";
import { alarmName, createMaintenanceService } from "./maintenance.ts";
import { measureUsage } from "./usage.ts";
import { createWatchService } from "./watch.ts";

export interface ServerServices extends Services {
  /** Ends every stream with `error`. */
  stop(error: EtcdError): void;
  /** Ends the watch streams that need a read of the store, so that their clients resume elsewhere. */
  endWatchesOnDisk(error: EtcdError): void;
}

export interface ServicesDependencies {
  /** In [0, 1). */
  progressJitter(): number;
  readonly backup: (signal: AbortSignal | undefined) => AsyncIterable<{ blob: Uint8Array; remainingBytes: number }>;
  linearizableProbe(options: { serializable: boolean; signal?: AbortSignal }): Promise<void>;
  versions(): { server: string; cluster: string; storage: string };
  discardSavedIndex(): Promise<void>;
  onDefragment?(running: boolean): void;
  /** True if every member is known to run holdfast. */
  allRunHoldfast(): boolean;
  /** Every other member responds now. */
  reachesAll(): Promise<boolean>;
  readonly auth: AuthDependencies;
}

/** All services of one member over its core. */
export function createServices(core: ServiceCore, deps: ServicesDependencies): ServerServices {
  const kv = createKvService(core);
  const watch = createWatchService(core, () => deps.progressJitter());
  const lease = createLeaseService(core, deps.auth.random);
  const coordination = createCoordination({ kv, watch, lease, access: core.access });
  let defragmenting = false;
  return {
    kv,
    watch,
    lease,
    cluster: createClusterService(core),
    maintenance: createMaintenanceService(core, {
      backup: (signal) => deps.backup(signal),
      hashBackend: () => core.reading(undefined, hashBackend),
      allRunHoldfast: () => deps.allRunHoldfast(),
      reachesAll: () => deps.reachesAll(),
      discardSavedIndex: () => deps.discardSavedIndex(),
      onDefragment: (running) => {
        defragmenting = running;
        deps.onDefragment?.(running);
      },
    }),
    auth: createAuthService(core, deps.auth),
    lock: coordination.lock,
    election: coordination.election,
    diagnostics: {
      report: async (_request, context) => ({ json: JSON.stringify(await core.report(context)) }),
      usage: (request, context) => measureUsage(core, request, context),
    },
    health: {
      alarms: () =>
        core.state.alarms.list().map(({ memberId, alarm }) => {
          const name = alarmName(alarm);
          return { memberId, alarm: name === "NOSPACE" || name === "CORRUPT" ? name : "UNKNOWN" };
        }),
      leader: () => core.leader,
      isLearner: () => core.rejectsAsLearner,
      outage: () => core.outage,
      defragmenting: () => defragmenting && core.config.unhealthyWhileDefragmenting === true,
      probeRead: (options) => deps.linearizableProbe(options),
      versions: () => deps.versions(),
    },
    stop: (error) => watch.stop(error),
    endWatchesOnDisk: (error) => watch.endOnDisk(error),
  };
}

/** The CRC of all rows, except two that may differ among healthy members. */
async function hashBackend(state: State): Promise<number> {
  const copy = await StateCopy.take(state);
  let sum = 0;
  try {
    for await (const slice of copy.slices({ verify: true }))
      for (const [key, value] of slice)
        if (!equalBytes(key, RECOVERY_KEY) && !equalBytes(key, FORMAT_3_KEY)) sum = crc32(value, crc32(key, sum));
  } finally {
    copy.close();
  }
  return sum;
}
