/** The public ways to start or reach a member. Their code is loaded on the first call. */
// Fixes the module's exports before a test can fake them: see `base/system/timers.ts`.
import "node:timers";
import { rejectOldNode } from "../base/system/runtime.ts";
import type { EtcdClient } from "../client/index.ts";
import type { EtcdConfig } from "../config/config.ts";
import type { AttachOptions } from "./attach.contract.ts";
import type { EtcdServer, StartOptions } from "./handle/etcd-server.ts";
import type { JoinConfig, JoinOptions, Replica } from "./replica/replica.contract.ts";

export { ConfigError } from "../config/config-error.ts";
export type { AttachOptions } from "./attach.contract.ts";
export type { JoinConfig, JoinOptions, Replica } from "./replica/replica.contract.ts";

/**
 * Starts a member. Resolves when its ports are bound, before it is ready. Await `server.ready`
 * before using it.
 * @throws ConfigError with all problems of the configuration
 * @throws DataDirectoryLockedError (`reason` "data-directory-locked") if another member uses the
 * data or WAL directory
 * @throws BootstrapError if the configuration does not match the data or the cluster
 * @throws the system's error if a port is in use
 */
export async function startEtcd(config: EtcdConfig = {}, options: StartOptions = {}): Promise<EtcdServer> {
  rejectOldNode();
  return (await import("./start-for-program.ts")).startForProgram(config, options);
}

/**
 * Starts a member that forms or joins a cluster with the other replicas of this program. Processes
 * that use the same `dataDir` share one member. Resolves when the member is ready, which may need
 * other replicas. There is no time limit unless `readyTimeoutMs` is set.
 * @throws what {@link startEtcd} throws
 */
export async function joinCluster(config: JoinConfig = {}, options: JoinOptions = {}): Promise<Replica> {
  const replica = await startReplica(config, options);
  try {
    await replica.ready;
  } catch (error) {
    await replica.close();
    throw error;
  }
  return replica;
}

/**
 * Returns a client of the member that {@link joinCluster} runs in `dataDir`, for scripts. It never
 * hosts the member and only reads the directory. The client follows restarts and takeovers of the
 * host. Close it to let the process exit.
 * @throws EtcdError whose `reason` is "member-not-running", "not-ready", "not-a-data-directory",
 * "data-directory-unreadable", "member-elsewhere" or "member-not-shared"
 */
export async function attach(options: AttachOptions = {}): Promise<EtcdClient> {
  rejectOldNode();
  return (await import("./attach.ts")).attach(options);
}

/** Like {@link joinCluster}, but resolves before the member is ready. Calls wait for it. */
export async function startReplica(config: JoinConfig, options: JoinOptions): Promise<Replica> {
  rejectOldNode();
  return (await import("./start-replica.ts")).startReplica(config, options);
}
