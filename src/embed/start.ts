/** `startEtcd` as the package gives it: importing it does not load the member yet. */
import type { EtcdConfig } from "./config.ts";
import type { EtcdServer, StartOptions } from "./start-etcd.ts";

export { ConfigError } from "./config-error.ts";

/**
 * Starts a member. Resolves when it is started and bound, before it is ready: await `server.ready` before using it.
 * @throws ConfigError with all problems of the configuration; DataDirectoryLockedError (`reason` "data-directory-locked") when another member uses the data or the log;
 * BootstrapError when the data or the cluster do not fit it; the system's error for ports in use.
 */
export async function startEtcd(config: EtcdConfig = {}, options: StartOptions = {}): Promise<EtcdServer> {
  return (await import("./start-etcd.ts")).startEtcd(config, options);
}
