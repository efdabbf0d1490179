import type { EtcdError } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Entry } from "../../raft/index.ts";
import type { State } from "../state/state.ts";
import type { OperationCounts } from "../state/state-machine.ts";
import type { AutopilotActionKind } from "./autopilot-actions.ts";

/** Optional hooks for metrics. */
export interface ServerObserver {
  onWalSync?(milliseconds: number): void;
  onBackendCommit?(milliseconds: number): void;
  onApplied?(kind: string, ok: boolean, applyMs: number, requestMs: number | undefined): void;
  onOperations?(counts: OperationCounts): void;
  /** A range, a chunk of a RangeStream or a read-only transaction has completed or failed. */
  onRead?(kind: ReadKind, ok: boolean, milliseconds: number): void;
  /** A write has read a row on the event loop that was not prefetched. */
  onBlockingRead?(): void;
  onMembers?(members: readonly MemberId[]): void;
  onLeaderChange?(leader: MemberId): void;
  onProposalFailed?(): void;
  onSlowRead?(): void;
  onReadFailed?(): void;
  onLateHeartbeat?(): void;
  onLeaseExpired?(count: number): void;
  onSlowApply?(): void;
  onAlarm?(change: { action: "activated" | "deactivated"; alarm: string }): void;
  onTimed?(work: TimedWork, milliseconds: number): void;
  onDefragment?(running: boolean): void;
  /** A snapshot from the leader is being installed. */
  onInstall?(running: boolean): void;
  /** A deleted store is being copied from its open files, which the end of the process would lose. */
  onSavingStore?(running: boolean): void;
  onCompacted?(revisions: number): void;
  onScrubbed?(bytes: number): void;
  onScrubPassed?(): void;
  /** The running member has found its data damaged. */
  onDamage?(): void;
  onPromotion?(rejection: EtcdError | undefined): void;
  onLeaseGranted?(ttlSeconds: number): void;
  onLeaseRenewed?(): void;
  /** Leases did not count down for this long, because this leader was stalled. */
  onLeasesPaused?(milliseconds: number): void;
  onSlowDisk?(slow: boolean): void;
  /** About once a second: whether this leader's writes wait for an in-sync replica. */
  onWritesStalled?(isStalled: boolean): void;
  /** About once a second: whether this replica's pair would not survive the loss of either. */
  onPairUnprotected?(isUnprotected: boolean): void;
  onSlowDiskTransfer?(): void;
  /** The member needs attention soon. The log has the same warning. */
  onWarning?(code: string, text: string): void;
  /** Why a replica or a standby cannot serve. Undefined when it can. */
  onWaiting?(reason: string | undefined): void;
  onAutopilotAction?(kind: AutopilotActionKind): void;
  /** An entry was applied; `state` is as of it. For the simulator's oracle. */
  onEntry?(entry: Entry, state: State): void;
}

/** Operations whose duration is exported as a metric. */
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

export type ReadKind = "Range" | "RangeStreamChunk" | "ReadonlyTxn";
