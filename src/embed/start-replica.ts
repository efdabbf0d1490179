/**
 * Implements `joinCluster`: starts the data directory's member, or connects to the process that
 * runs it.
 */

import { silentLogger } from "../base/logger.ts";
import { systemClock } from "../base/system/clock.ts";
import { rejectOn, requireCodeGeneration, requireFsync } from "../base/system/runtime.ts";
import { nameOptionsIn } from "./handle/program-errors.ts";
import { startOrReuse } from "./hot-reload.ts";
import { type JoinSettings, readJoinSettings } from "./replica/join-settings.ts";
import type { JoinConfig, JoinOptions, Replica } from "./replica/replica.contract.ts";
import { ReplicaHandle } from "./replica/replica-handle.ts";
import { ReplicaHosting } from "./replica/replica-hosting.ts";
import { startInCluster } from "./start-in-cluster.ts";
import { SharedWorkerTransport } from "./transports/shared-worker.ts";

/** A previous host may still be shutting down. */
const LOCK_TIMEOUT_MS = 10_000;

/** Resolves before the member is ready. @throws ConfigError, the signal's reason */
export async function startReplica(config: JoinConfig, options: JoinOptions): Promise<Replica> {
  // Bun lacks the pre-shared-key cipher that the processes of one host use.
  rejectOn(["bun", "deno"], "joinCluster");
  // A process that shares the member may become its host at any time.
  requireFsync();
  requireCodeGeneration();
  try {
    const settings = readJoinSettings(config, options);
    // The marker keeps a member of `startEtcd` with equal settings from being reused.
    const compared = { ...config, dataDir: settings.dataDirectory, isReplica: true };
    return (await startOrReuse(compared, options, () => start(settings, options))) as Replica;
  } catch (error) {
    throw nameOptionsIn(error);
  }
}

function start(settings: JoinSettings, options: JoinOptions): Promise<Replica> {
  const { signal, lockTimeoutMs = LOCK_TIMEOUT_MS, readyTimeoutMs, onStatus, onWarning } = options;
  const { config, dataDirectory, peers, cluster, explain } = settings;
  const { clock = systemClock(), logger = silentLogger } = config;
  const hosting = new ReplicaHosting({ settings, lockTimeoutMs, clock, logger, startInCluster });
  const own = { address: peers?.own?.text, options: settings.hostOptions, credentials: cluster.credentials };
  const shared = { ...own, dataDirectory, hosting, explain, clock, logger, onStatus };
  const handleOptions = { signal, abortsUntilReady: true, readyTimeoutMs, onWarning, reword: nameOptionsIn };
  return new ReplicaHandle((events) => new SharedWorkerTransport(shared, events), handleOptions).start();
}
