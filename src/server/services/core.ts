/** The interface through which the services use their member. `wiring/service-core.ts` implements it. */

import type { ClusterReport, Vitals } from "../../api/diagnostics.contract.ts";
import type * as api from "../../api/index.ts";
import type { MemberChange, MemberRecord } from "../../api/member-change.ts";
import type { AnySignal } from "../../base/async/abort-listeners.ts";
import type { BytePool } from "../../base/async/byte-pool.ts";
import type { Clock } from "../../base/clock.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { ClusterId, LogIndex, MemberId, Revision, Term } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { Flow } from "../../base/scheduler/flow.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { PeerRequestKind, PeerRequestOptions } from "../../net/peer/index.ts";
import type { RaftStatus } from "../../raft/index.ts";
import type { WatchHub } from "../../watch/index.ts";
import type { CompactionRunner } from "../background/compactor.ts";
import type { LeaseKeeper } from "../background/lease-keeper.ts";
import type { QuorumClock } from "../background/quorum-clock.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { ServerConfig } from "../config/config.ts";
import type { RaftRequest } from "../consensus/raft-request.ts";
import type { RequestIdGenerator } from "../consensus/request-id.ts";
import type { ContinuousBackup, TxnAdmission } from "../member/add-ons.contract.ts";
import type { ReadKind, TimedWork } from "../member/observer.ts";
import type { Pressure } from "../space/pressure.ts";
import type { SpaceGuard } from "../space/space-guard.ts";
import type { State } from "../state/state.ts";
import type { Access } from "./access.ts";
import type { OversizedResponses } from "./oversized-responses.ts";

export interface ServingOptions {
  readonly learnerMay?: boolean;
  readonly healingMay?: boolean;
  readonly fencedMay?: boolean;
}

export interface ServiceCore {
  readonly config: ServerConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly ids: RequestIdGenerator;
  readonly hub: WatchHub;
  readonly leases: LeaseKeeper;
  readonly quorumClock: QuorumClock;
  /** See `ServerDependencies.realWallMs`. */
  realWallMs(): number;
  readonly compaction: CompactionRunner;
  readonly space: Pick<SpaceGuard, "checkWrite" | "checkRecord" | "limits" | "prefixCompactor" | "view">;
  readonly pool: BytePool;
  readonly scheduler: Scheduler;
  readonly oversized: OversizedResponses;
  readonly jobAdmission: TxnAdmission | undefined;
  readonly pressure: Pressure;
  readonly requestTimeoutMs: number;
  readonly backup: ContinuousBackup | undefined;
  readonly access: Access;
  /** The current one: a snapshot from the leader replaces it. */
  readonly state: State;
  /** True if new proposals may be replicated to etcd members. */
  readonly byEtcdRules: boolean;
  readonly term: Term;
  /** NO_MEMBER when none is known. */
  readonly leader: MemberId;
  /** Aborted with "leader-changed" when {@link leader} changes next. */
  readonly tenure: AnySignal;
  /** True once the member has stopped or failed. */
  readonly isStopped: boolean;
  readonly isLeader: boolean;
  readonly isLearner: boolean;
  /** False for a learner that serves every request, as a replica does. */
  readonly rejectsAsLearner: boolean;
  readonly commitIndex: LogIndex;
  raftStatus(): RaftStatus;
  /**
   * Throws if the member cannot serve the call: it is stopped, is being healed (unless
   * `healingMay`), is fenced (unless `healingMay` or `fencedMay`), is a learner (unless
   * `learnerMay`), or has no leader and the call requires one.
   */
  requireServing(context: CallContext, options?: ServingOptions): void;
  /** Why this running member cannot serve clients. Undefined if it can. */
  readonly outage: string | undefined;
  /** See `ClusterManager.statusError`. */
  readonly clusterProblem: string | undefined;
  /** Why this member is not ready, although it still serves: a slow disk, or a deleted file. */
  readonly diskProblem: string | undefined;
  /** Resolves when a local read is linearizable. Undefined if it already is. */
  linearizable(signal: AnySignal | undefined): Promise<void> | undefined;
  /** Resolves when the local state may be read without ReadIndex. Undefined if it already may. */
  serializable(): Promise<void> | undefined;
  /**
   * Replicates the request in the caller's name. Rejects with invalid-auth-token before it is
   * proposed.
   */
  propose<Result>(request: RaftRequest, context: CallContext): Promise<Result>;
  proposeMemberChange(change: Omit<MemberChange, "requestId">, context: CallContext): Promise<readonly MemberRecord[]>;
  /** Sends a request to another member. Rejects with that member's EtcdError. */
  requestPeer(to: MemberId, kind: PeerRequestKind, body: Uint8Array, options: PeerRequestOptions, flow?: Flow): Promise<Uint8Array>;
  /**
   * Monotonic ms since when that peer has been connected; undefined when it is not. This member
   * itself is always connected.
   */
  activeSince(member: MemberId): number | undefined;
  transferLeader(to: MemberId, context: CallContext): Promise<void>;
  /** Ends with the call's signal, the request timeout, or the member. */
  deadline(context: CallContext): PeerRequestOptions & { done(): void };
  /**
   * Resolves when the applied index has reached the commit index of now; rejects after a second.
   */
  caughtUp(signal: AbortSignal | undefined): Promise<void>;
  /**
   * Runs `read` on the current state, and again if a snapshot replaces the state meanwhile. Rejects
   * with timeout-waiting-applied if the installation exceeds the request timeout. Rejects with
   * auth-old-revision if the new state has a different auth revision, because the caller was
   * authorized against the old one.
   */
  reading<Result>(signal: AnySignal | undefined, read: (state: State) => Promise<Result>): Promise<Result>;
  header(revision: Revision): api.ResponseHeader;
  /** The state of all members, for the health checks. Rejects if the caller is no user. */
  report(context: CallContext): Promise<ClusterReport>;
  vitals(): Promise<Vitals>;
  /** Resolves in a later event-loop iteration. */
  yieldNow(): Promise<void>;
  /** For metrics. */
  onRead(kind: ReadKind, ok: boolean, milliseconds: number): void;
  /** For metrics. */
  onTimed(work: TimedWork, milliseconds: number): void;
  /** For metrics: a learner was promoted by this leader, or why not. */
  onPromotion(rejection: EtcdError | undefined): void;
}
