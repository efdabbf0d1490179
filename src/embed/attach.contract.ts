/** The public types of `attach`. */
import type { Credentials } from "../client/index.ts";

export interface AttachOptions {
  /** The `dataDir` of the application's `joinCluster`. It has the same default, "default.etcd". */
  readonly dataDir?: string | undefined;
  /** A user, if authentication is enabled. The cluster secret is never needed. */
  readonly credentials?: Credentials | undefined;
  /** The default timeout of the client's calls. Default 15,000; 0 disables it. */
  readonly timeoutMs?: number | undefined;
  /** How long to wait for the application to start and become ready. Default 0: do not wait. */
  readonly waitMs?: number | undefined;
  /** Aborting it cancels the wait, which rejects with its reason. It has no effect afterwards. */
  readonly signal?: AbortSignal | undefined;
}
