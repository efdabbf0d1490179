/** The public types of `joinCluster`. */
import type { Socket } from "node:net";
import type { Credentials } from "../../client/index.ts";
import type { EtcdConfig } from "../../config/config.ts";
import type { EtcdServer, StartOptions } from "../handle/etcd-server.ts";

/** The settings that `joinCluster` decides by itself, or that do not fit a replica. */
export type DecidedSetting =
  | "initialCluster"
  | "initialClusterState"
  | "initialAdvertisePeerUrls"
  | "forceNewCluster"
  | "discoverySrv"
  | "discoveryEndpoints"
  | "standby"
  | "inMemory"
  | "walDir"
  | "transport";

/**
 * The configuration of a replica: the options of `startEtcd`, and how to find the other replicas.
 * Without `peers` and `dns`, the store is for the processes of this machine only.
 */
export interface JoinConfig extends Omit<EtcdConfig, DecidedSetting> {
  /**
   * The replicas of the first deployment, in the same order everywhere: `host`, `host:port` or peer
   * URLs, as an array or separated by commas. The default port is 2380. A new cluster is created
   * when all of them run, after `holdfastutl init`. Replicas that are added later need not be listed.
   */
  readonly peers?: string | readonly string[] | undefined;
  /** One name, `host` or `host:port`, that resolves to the addresses of all replicas. */
  readonly dns?: string | undefined;
  /**
   * With `dns`: a new cluster is created when the name has at least this many addresses. It must be
   * more than half of the replicas of the first deployment. Default 3.
   */
  readonly bootstrapExpect?: number | undefined;
  /**
   * The cluster secret, or several during a rotation. The peer and client ports then require mutual
   * TLS. Generate one with `holdfastutl secret generate`. Without it or certificates, a replica that
   * other machines can reach needs `insecure`.
   */
  readonly secret?: string | readonly (string | undefined)[] | undefined;
  /**
   * Whether the disks end with their replicas, as an `emptyDir` does. If so, the cluster shrinks as
   * replicas close, and new ones restore its backup after a clean stop. Otherwise closed replicas keep
   * their votes, so that any majority can start again. Required with `dns`. Default false.
   */
  readonly ephemeral?: boolean | undefined;
  /**
   * True: an empty cluster starts whenever no member responds, as suits one that holds only locks.
   * False: this replica never creates or restores a cluster. Default: after `holdfastutl init`.
   */
  readonly bootstrap?: boolean | undefined;
  /**
   * The name of the service. A replica without data joins only replicas that share one of its names
   * and its `initialClusterToken`. Default: the `dns` name, or the list of `peers`.
   */
  readonly service?: string | readonly string[] | undefined;
  /** The most replicas that vote: 3, 5, 7 or 9. The others serve the same requests. Default 7. */
  readonly maxVoters?: number | undefined;
  /**
   * Where the other replicas reach this one, in the form of a `peers` entry. Default: the entry of
   * `peers`, or the address of `dns`, that belongs to this machine.
   */
  readonly address?: string | undefined;
  /**
   * Whether `close()` also leaves the cluster. "statefulset" leaves if a scale-down removes this
   * pod. Default false.
   */
  readonly leaveOnClose?: boolean | "statefulset" | (() => boolean | Promise<boolean>) | undefined;
  /** A user with the root role, if authentication is enabled. `client` logs in with it too. */
  readonly credentials?: Credentials | undefined;
}

export interface JoinOptions extends Pick<StartOptions, "signal" | "lockTimeoutMs" | "reuse" | "onWarning"> {
  /** `joinCluster` then rejects with `reason` "not-ready" and the cause. Default 0: no timeout. */
  readonly readyTimeoutMs?: number | undefined;
  /** Receives the reason for waiting whenever it changes. */
  readonly onStatus?: ((status: string) => void) | undefined;
}

/**
 * A process's handle on the cluster. It stays valid, with its `client`, when the member joins again
 * under a new `id` or moves to another process.
 */
export interface Replica extends EtcdServer {
  /**
   * Whether the member runs in this process. In the other processes that share its data directory,
   * `isLeader` is false, and `metrics` and `services.health` throw.
   */
  readonly isHost: boolean;
  /** Why `status` is "starting" or "waiting", such as a lost quorum. */
  readonly waitingFor?: string | undefined;
  /**
   * Removes the member from the cluster and closes. Resolves to false if it stays a member, because
   * it is the last one, the cluster has no quorum, or another process hosts it.
   */
  leave(): Promise<boolean>;
  /**
   * Opens an HTTP/1 connection to the member, wherever it runs. Undefined until it was ready.
   * @internal
   */
  dial(): Socket | undefined;
}
