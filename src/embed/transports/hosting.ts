/** The interface through which a process starts and stops a member that several processes share. */
import type { EtcdServer } from "../handle/etcd-server.ts";
import type { MemberEvents } from "../handle/member-transport.ts";

/** How a process runs the member once it is the host. */
export interface Hosting {
  /** Resolves before the member is ready. The member must have a worker port. */
  start(options: HostingStart): Promise<EtcdServer>;
  /** Whether a recovery is moving the data directory from that cluster to its successor. */
  isLeaving(clusterId: string): Promise<boolean>;
  /**
   * Runs before a graceful shutdown. Resolves to true if the member has left the cluster. "close"
   * follows `leaveOnClose`, and "move" is to another process of the data directory.
   */
  handOver(member: EtcdServer, why: "leave" | "close" | "move"): Promise<boolean>;
}

export interface HostingStart {
  readonly signal: AbortSignal;
  /** The cluster that this process has used, if any. */
  readonly knownCluster: string | undefined;
  /** Receives the reason why the member cannot serve, and undefined when it can. */
  readonly onWaiting: (reason: string | undefined) => void;
  readonly onWarning: MemberEvents["onWarning"];
}
