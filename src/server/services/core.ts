/** What the services need of the member they serve. One object, made by the assembly; services never see the member itself. */

import type * as api from "../../api/index.ts";
import type { MemberChange, MemberRecord } from "../../api/member-change.ts";
import type { Ending } from "../../base/abort-listeners.ts";
import type { Clock } from "../../base/clock.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { ClusterId, LogIndex, MemberId, Revision, Term } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { PeerRequestKind, PeerRequestOptions } from "../../peer/index.ts";
import type { RaftStatus } from "../../raft/index.ts";
import type { WatchHub } from "../../watch/index.ts";
import type { ServerConfig } from "../config.ts";
import type { RaftRequest } from "../consensus/raft-request.ts";
import type { RequestIdGenerator } from "../consensus/request-id.ts";
import type { State } from "../state/state.ts";
import type { CompactionRunner } from "../upkeep/compactor.ts";
import type { LeaseKeeper } from "../upkeep/lease-keeper.ts";
import type { Access } from "./access.ts";
import type { CallContext } from "./services.contract.ts";

/** Work whose duration operators look at. */
export type TimedWork =
  | "wal-write"
  | "defragmentation"
  | "backup"
  | "hash"
  | "hash-of-revision"
  | "compaction"
  | "compaction-slice"
  | "compaction-pause"
  | "checkpoint"
  | "checkpoint-mark"
  | "snapshot-receive"
  | "snapshot-sync";

export interface ServiceCore {
  readonly config: ServerConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly ids: RequestIdGenerator;
  readonly hub: WatchHub;
  readonly leases: LeaseKeeper;
  readonly compaction: CompactionRunner;
  readonly requestTimeoutMs: number;
  readonly access: Access;
  /** The current one: a snapshot from the leader replaces it. */
  readonly state: State;
  /** Etcd members have, or may get, what is proposed now. */
  readonly byEtcdRules: boolean;
  readonly term: Term;
  /** NO_MEMBER when none is known. */
  readonly leader: MemberId;
  /** Aborted with "leader-changed" when {@link leader} changes next. */
  readonly tenure: Ending;
  readonly isLeader: boolean;
  readonly isLearner: boolean;
  readonly commitIndex: LogIndex;
  raftStatus(): RaftStatus;
  /**
   * Refuses what this member must not serve now: stopped, being healed (unless `healingMay`), learner (unless `learnerMay`), no leader for a call that requires
   * one.
   */
  admit(context: CallContext, options?: { learnerMay?: boolean; healingMay?: boolean }): void;
  /** Why this member serves nobody although it runs; undefined when it serves. */
  readonly outage: string | undefined;
  /** Why this member is not ready, although it still serves; undefined while its disk keeps up. */
  readonly diskProblem: string | undefined;
  /** Undefined when local state may be read at once, else resolves when it may. */
  linearizable(signal: Ending | undefined): Promise<void> | undefined;
  /** Replicates the request in the caller's name. Rejects with invalid-auth-token before it is proposed. */
  propose<Result>(request: RaftRequest, context: CallContext): Promise<Result>;
  proposeMemberChange(change: Omit<MemberChange, "requestId">, context: CallContext): Promise<readonly MemberRecord[]>;
  /** Asks another member; rejects with its EtcdError. */
  askPeer(to: MemberId, kind: PeerRequestKind, body: Uint8Array, options: PeerRequestOptions): Promise<Uint8Array>;
  /** Monotonic ms since when that peer has been connected; undefined when it is not. This member itself is always connected. */
  activeSince(member: MemberId): number | undefined;
  transferLeader(to: MemberId, context: CallContext): Promise<void>;
  /** Ends with the call's signal, the request timeout, or the member. */
  deadline(context: CallContext): PeerRequestOptions & { done(): void };
  /** Resolves when the applied index has reached the commit index of now; rejects after a second. */
  caughtUp(signal: AbortSignal | undefined): Promise<void>;
  /**
   * Runs `read` on the present state, and once more on the new one when a state from the leader has taken its place meanwhile. Waits for that as long as a request
   * may take; then rejects with timeout-waiting-applied. Rejects with auth-old-revision when the new state has other users or rights: the caller was let in by the old.
   */
  reading<Result>(signal: Ending | undefined, read: (state: State) => Promise<Result>): Promise<Result>;
  header(revision: Revision): api.ResponseHeader;
  raiseNoSpace(): void;
  /** Resolves in a later turn of the event loop. */
  yieldNow(): Promise<void>;
  /** For metrics. */
  onRead(kind: "Range" | "ReadonlyTxn", ok: boolean, milliseconds: number): void;
  /** For metrics. */
  onTimed(work: TimedWork, milliseconds: number): void;
  /** For metrics: a learner was promoted by this leader, or why not. */
  onPromotion(refusal: EtcdError | undefined): void;
}
