/** The result of a start, from which the member is assembled. */

import type { ClusterId, LogIndex, MemberId } from "../../base/ids.ts";
import type { PeerAddress } from "../../net/peer/index.ts";
import type { DirectoryLock } from "../../storage/backend/index.ts";
import type { WriteAheadLog } from "../../storage/wal/index.ts";
import type { ServerDependencies } from "../config/config.ts";
import type { ServerStorage } from "../consensus/raft-storage.ts";
import type { IdentityFile } from "../directory/identity-file.ts";
import type { OwnFiles } from "../directory/own-files.ts";
import type { HistoryIdentity } from "../history-identity/history-identity.ts";
import type { State } from "../state/state.ts";

/** A member's opened data, either recovered or newly created. */
export interface MemberData {
  readonly memberId: MemberId;
  readonly clusterId: ClusterId;
  readonly wal: WriteAheadLog;
  readonly storage: ServerStorage;
  readonly state: State;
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
  readonly ownFiles: OwnFiles;
  /** The dependencies to use from now on. Their writes fail if the directory lock is lost. */
  readonly deps: ServerDependencies;
}
