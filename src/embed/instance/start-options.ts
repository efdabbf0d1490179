import type { ReplicaConfig } from "../../add-ons/joining/index.ts";
import type { MemberApiAccess } from "../../add-ons/joining/network/unmanaged-cluster.ts";
import type { StartOptions } from "../handle/etcd-server.ts";
import type { EmbedContext } from "./context.ts";

/** The options that only this package passes. */
export interface InternalStartOptions extends StartOptions {
  /** The member has a process or a thread to itself. */
  readonly ownsHeap?: boolean;
  /** A start on a full disk waits instead of rejecting. Nothing could handle the error. */
  readonly waitsForSpace?: boolean;
  /** An exit without `close()` is a crash. That does not hold for many embedding programs. */
  readonly countsCrashes?: boolean;
  /** Opens the port for the other processes of `joinCluster`: see `worker-port.ts`. */
  readonly servesWorkers?: boolean | undefined;
  /** Runs once the member is ready. Clients' connections wait until it resolves. It must not reject. */
  readonly enableAuthentication?: ((context: EmbedContext) => Promise<void>) | undefined;
  /** Makes the member a replica. */
  readonly join?: { readonly replica: ReplicaConfig; readonly access: MemberApiAccess } | undefined;
  /** Receives the reason why a replica cannot serve, and undefined when it can. */
  readonly onWaiting?: ((reason: string | undefined) => void) | undefined;
  /** See `ServerObserver`. */
  readonly onSavingStore?: ((running: boolean) => void) | undefined;
}
