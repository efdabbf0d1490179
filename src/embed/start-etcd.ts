/**
 * Starts a member in this thread, or in a worker thread with `thread: true`. The commands and the
 * replicas of `joinCluster` start their members here too.
 */

import { requireFsync } from "../base/system/runtime.ts";
import { type EtcdConfig, resolveConfig } from "../config/config.ts";
import type { EtcdServer } from "./handle/etcd-server.ts";
import { type HandleOptions, MemberHandle } from "./handle/member-handle.ts";
import type { InternalStartOptions } from "./instance/start-options.ts";
import { InProcessTransport } from "./transports/in-process.ts";

export type { EtcdServer, EtcdStatus } from "./handle/etcd-server.ts";

/** See `start.ts`, which loads this file with all that it needs. */
export async function startEtcd(
  config: EtcdConfig = {},
  options: InternalStartOptions = {},
  reword?: HandleOptions["reword"],
): Promise<EtcdServer> {
  const { signal, readyTimeoutMs, onWarning } = options;
  signal?.throwIfAborted();
  if (config.inMemory !== true) requireFsync();
  if (config.thread === true) {
    const { ThreadTransport } = await import("./transports/thread.ts");
    // The thread applies `readyTimeoutMs`, so that a blocked program cannot miss the deadline.
    return new MemberHandle((events) => new ThreadTransport(config, options, events), { signal, onWarning, reword }).start();
  }
  const handleOptions = { signal, readyTimeoutMs, onWarning, reword };
  const server = await new MemberHandle((events) => new InProcessTransport(resolveConfig(config), options, events), handleOptions).start();
  config.clock?.onServer?.(server);
  return server;
}
