/** The input and the result of `bootstrap`. */

import type { Backend, DirectoryLock } from "../../backend/index.ts";
import type { ClusterId, LogIndex, MemberId } from "../../base/ids.ts";
import type { PeerAddress, PeerTransport } from "../../peer/index.ts";
import type { WalOptions, WriteAheadLog } from "../../wal/index.ts";
import type { BackupRestorer } from "../backup.contract.ts";
import type { ServerConfig, ServerDependencies } from "../config.ts";
import type { ServerStorage } from "../consensus/raft-storage.ts";
import type { HistoryIdentity } from "../history-identity/history-identity.ts";
import type { JoinClient } from "../joining/join-client.ts";
import type { ReplicaRecord } from "../joining/replica-record.ts";
import type { State, StateOptions } from "../state/state.ts";
import type { IdentityFile } from "./identity-file.ts";
import type { FetchMembers } from "./running-members.ts";

export interface BootstrapOptions {
  readonly config: ServerConfig;
  readonly deps: ServerDependencies;
  readonly stateOptions: Omit<StateOptions, "backend">;
  readonly fetchMembers: FetchMembers;
  readonly joinClient: JoinClient;
  readonly transport: Pick<PeerTransport, "serveApplicant">;
  /** Present for a replica, once its directory is locked. */
  readonly record?: ReplicaRecord | undefined;
  /** Finds the members of a new cluster that the configuration does not name. */
  readonly discoverCluster?: (() => Promise<ServerConfig["initialCluster"]>) | undefined;
  readonly restorer?: BackupRestorer | undefined;
  /** See `ServerOptions.suspectsDisk`. */
  readonly suspectsDisk?: boolean | undefined;
  readonly walHooks: Partial<Pick<WalOptions, "onSyncMs" | "onWriteMs" | "mayBlock">>;
}

/** A member's opened data, either recovered or newly created. */
export interface MemberData {
  readonly memberId: MemberId;
  readonly clusterId: ClusterId;
  readonly wal: WriteAheadLog;
  readonly storage: ServerStorage;
  readonly state: State;
  readonly backend: Backend;
  /** Other members, as far as known before the log is applied. */
  readonly peers: readonly PeerAddress[];
  /** True when this start created the data. */
  readonly fresh: boolean;
  /** Must be updated on membership changes. Undefined for an in-memory member. */
  readonly identity: IdentityFile | undefined;
  /** Undefined when it is unknown (docs/internals/adr/0006-history-identity.md). */
  readonly historyIdentity: HistoryIdentity | undefined;
  /** See `Identity.spared`. */
  readonly spared?: readonly MemberId[] | undefined;
  /** Why this member must be healed by the others before it votes; undefined when it need not. */
  readonly healing: string | undefined;
  /**
   * With `forceNewCluster`, the index at which this member becomes the only one, otherwise 0. No
   * peer may be contacted before it is applied.
   */
  readonly soleMemberFrom: LogIndex;
}

export interface Booted extends MemberData {
  /** Close this last. */
  readonly lock: DirectoryLock;
  /** The dependencies to use from now on. Their writes fail if the directory lock is lost. */
  readonly deps: ServerDependencies;
}
