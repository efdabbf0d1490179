/** The parts of a member, from which each component names those that it uses. */

import type { MemberRecord } from "../../api/member-change.ts";
import type { BytePool } from "../../base/async/byte-pool.ts";
import type { Timers } from "../../base/async/timers.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { ClusterId, LogIndex, MemberId } from "../../base/ids.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { PeerTransport } from "../../net/peer/index.ts";
import type { LogView } from "../../raft/index.ts";
import type { WatchHub } from "../../watch/index.ts";
import type { ServerConfig, ServerDependencies } from "../config/config.ts";
import type { DiskWatchdog } from "../consensus/disk-watchdog.ts";
import type { Leadership } from "../consensus/leadership.ts";
import type { OwnRemoval } from "../consensus/own-removal.ts";
import type { Proposals } from "../consensus/proposals.ts";
import type { RaftDriver } from "../consensus/raft-driver.ts";
import type { ReadBarrier } from "../consensus/read-barrier.ts";
import type { RequestIdGenerator } from "../consensus/request-id.ts";
import type { ServerFailedError } from "../failures/server-failed.ts";
import type { HistoryGuard } from "../history-identity/history-guard.ts";
import type { SecondClusterDetector } from "../history-identity/second-cluster.ts";
import type { SparedMembers } from "../history-identity/spared-members.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import type { ApplyLoop } from "../state/apply-loop.ts";
import type { State } from "../state/state.ts";
import type { ContinuousBackup } from "./add-ons.contract.ts";
import type { AutopilotActions } from "./autopilot-actions.ts";
import type { Booted } from "./booted.ts";
import type { ServerObserver } from "./observer.ts";
import type { Publisher } from "./publisher.ts";

/** Exists before any component, and all may use it. */
export interface MemberBase {
  readonly config: ServerConfig;
  readonly deps: ServerDependencies;
  readonly transport: PeerTransport;
  readonly observer: ServerObserver;
  readonly booted: Booted;
  readonly memberId: MemberId;
  readonly clusterId: ClusterId;
  readonly requestTimeoutMs: number;
  readonly electionTicks: number;
  /** Canceled when the member stops. */
  readonly timers: Timers;
  readonly ids: RequestIdGenerator;
  readonly pool: BytePool;
  readonly scheduler: Scheduler;
  /** Replaced when a snapshot is installed, so read it again after every `await`. */
  state: State;
  readonly autopilotActions: AutopilotActions;
  /** See `ClusterManager.whyFenced`. */
  whyFenced(): string | undefined;
  /** The cluster that responds at a peer URL within a second, if it has ever had a quorum. */
  clusterAt(url: string): Promise<{ readonly clusterId: ClusterId; readonly members: readonly MemberRecord[] } | undefined>;
}

export interface Consensus {
  readonly driver: RaftDriver;
  readonly log: LogView;
  readonly guard: HistoryGuard;
  readonly secondCluster: SecondClusterDetector;
  readonly spared: SparedMembers;
  readonly leadership: Leadership;
  readonly watchdog: DiskWatchdog;
  readonly ownRemoval: OwnRemoval;
  readonly proposals: Proposals;
  readonly barrier: ReadBarrier;
}

export interface Watches {
  readonly hub: WatchHub;
  readonly catchUp: { kick(): void };
}

/** The first three coordinate all others, so the others see them through these interfaces. */
export interface CoreParts {
  readonly startup: {
    readonly ready: Promise<void>;
    readonly takesPart: boolean;
    readonly obstacle: string;
    join(): void;
    abort(error: EtcdError): void;
  };
  readonly shutdown: {
    readonly failed: Promise<ServerFailedError>;
    readonly stopped: EtcdError | undefined;
    waitForMarker(written: Promise<unknown>): void;
    onError(thrown: unknown): void;
    fail(error: ServerFailedError): void;
  };
  readonly installer: { readonly running: boolean; install(index: LogIndex): Promise<void> };
  readonly snapshots: Snapshots;
  readonly consensus: Consensus;
  readonly watches: Watches;
  readonly publisher: Publisher;
  readonly backup: ContinuousBackup | undefined;
  readonly applyLoop: ApplyLoop;
}

export type Parts<Name extends keyof CoreParts = never> = MemberBase & Pick<CoreParts, Name>;

/** This member's time for deadline leases. */
export function realWallMs({ deps }: Pick<MemberBase, "deps">): number {
  return deps.realWallMs?.() ?? deps.clock.wallMs();
}

export function isLearner({ state, memberId }: MemberBase): boolean {
  return state.membership.get(memberId)?.isLearner === true;
}
