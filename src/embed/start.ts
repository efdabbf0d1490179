/** The public `startEtcd`. The server code is loaded on the first call, not on import. */
// Fixes the module's exports before a test can fake them: see `base/system/timers.ts`.
import "node:timers";
import type { EtcdConfig } from "../config/config.ts";
import type { EtcdServer, StartOptions } from "./etcd-server.ts";

export { ConfigError } from "../config/config-error.ts";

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
  return (await import("./start-for-program.ts")).startForProgram(config, options);
}
