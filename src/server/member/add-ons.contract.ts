/**
 * The interfaces through which add-ons attach to a member. The core imports no add-on, and runs
 * without any. `wiring/add-ons.ts` lists how they are passed in.
 */

import type { ClusterReport, KeptWrites, RecoveryState, Vitals } from "../../api/diagnostics.contract.ts";
import type * as api from "../../api/index.ts";
import type { MemberChange } from "../../api/member-change.ts";
import type { MemberId, Revision } from "../../base/ids.ts";
import type { JoinHandlers } from "../../net/peer/index.ts";
import type { BackendBatch } from "../../storage/backend/index.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { ServerConfig, ServerDependencies } from "../config/config.ts";
import type { Identity } from "../directory/identity-file.ts";
import type { MemberData } from "./booted.ts";

// -- joining (src/add-ons/joining), autopilot (src/add-ons/autopilot) and recovery (src/add-ons/recovery) --

/** Finds a place in a cluster for a member that has none. */
export interface Applicant {
  /** The settings of the start. A replica replaces the cluster flags. */
  readonly config: ServerConfig;
  /** False with a custom transport, whose peer URLs are only names. */
  readonly canApply: boolean;
  readonly recovery?: PendingRecovery | undefined;
  /**
   * Waits without a time limit, and reports the reason. `restored` is the origin of the backup that
   * an operator has restored into the directory.
   * @throws BootstrapError if the leader rejects the member; the reason why the start was canceled
   */
  place(restored: string | undefined): Promise<Placement>;
}

/**
 * A replica has won the next generation of its service. Each step can be repeated after a crash.
 */
export interface PendingRecovery {
  /** The new cluster starts from this member's data, which `save` has not copied yet. */
  readonly needsOwnData: boolean;
  /** Without usable files, it gives the recovery up. */
  save(files: Pick<MemberData, "storage" | "state"> | undefined): Promise<void>;
  /**
   * Moves any data aside, and writes the new cluster as a restore does. The files must be closed.
   */
  found(): Promise<void>;
}

export type Placement =
  /** `config` lists the member as the only founder. */
  | { readonly outcome: "found"; readonly config: ServerConfig }
  /** `byLog`: the leader may be etcd, which cannot heal a member. */
  | { readonly outcome: "join"; readonly identity: Identity; readonly byLog: boolean }
  /** The next inspection finds a pending recovery. */
  | { readonly outcome: "recover" };

/** "close": the member may return with its data. "leave": it is removed. */
export type Intent = "close" | "leave";

/** Changes the members of a running cluster. Without a hook, the member behaves as etcd does. */
export interface ClusterManager extends Pick<JoinHandlers, "onJoinRequest"> {
  /** Serves the peer request `autopilot`. */
  onProbe(from: MemberId, body: Uint8Array): Uint8Array;
  /** The member takes part in Raft from now on. Its timers end when it stops. */
  start?(): void;
  onMembersChanged?(change: MemberChange): void;
  /** A member has published its attributes, as it does at each start. */
  onMemberStarted?(id: MemberId): void;
  /** This member was removed. It joins again, or `stop` is called. */
  onRemoved?(stop: () => void): void;
  /** Delays the readiness of a member that has published itself. */
  untilResumed?(): Promise<void>;
  /** Whether this learner serves every request. Default: only if it has been a voter. */
  servesAsLearner?(): boolean;
  /** An entry for the errors of Status. */
  statusError?(): string | undefined;
  /** Why the member must not serve, although it may have a quorum. Called for each request. */
  whyFenced?(): string | undefined;
  /**
   * Undefined if a client's write may be proposed or acknowledged now. Otherwise it resolves when
   * that is so, or to false at the request's deadline.
   */
  untilWritable?(context: CallContext): Promise<boolean> | undefined;
  /** Another cluster has replaced this one, so the member takes no part in Raft. */
  isSuperseded?(): boolean;
  recoveryState?(): RecoveryState | undefined;
  keptWrites?(): Promise<readonly KeptWrites[]> | undefined;
  /** In a graceful shutdown, when the member serves nothing but still reaches its peers. */
  onStopped?(): Promise<void> | undefined;
  /** Resolves when it no longer uses the directory. */
  close?(): Promise<void>;
  /** See `Server.handOver`. */
  handOver?(intent: Intent, withinMs: number): Promise<boolean>;
}

// -- job admission (src/add-ons/jobs) --

/**
 * What a check of `services/admission.ts` returns, unless it throws. Undefined: the write passes.
 * "wait": judge it again after a pause. A promise: judge it again when that has resolved.
 */
export type Verdict = undefined | "wait" | Promise<undefined | "wait">;

/** `pendingBytes` is the size of the writes that are admitted but not applied yet. */
export type JobCheck = (pendingBytes: number, waitedMs: number) => Verdict;

/** May delay or reject transactions that grow the store, before they are proposed. */
export interface TxnAdmission {
  /** Called for each of them, so it must be fast. Undefined if the transaction needs no check. */
  checkFor(request: api.TxnRequest, costBytes: number, pendingBytes: number): JobCheck | undefined;
}

// -- diagnostics (src/observability/diagnostics) --

export interface Diagnostics {
  /** This member's measurements. */
  vitals(): Promise<Vitals>;
  /** The state of all members. Rejects if the caller is no user. */
  report(context: CallContext): Promise<ClusterReport>;
}

// -- takeover of etcd's data (src/add-ons/offline/takeover) --

export interface Takeover {
  /** True if there are files of etcd, or an unfinished takeover. */
  isNeeded(): Promise<boolean>;
  /** Converts the directories, which it locks itself. @throws BootstrapError, with nothing changed */
  run(): Promise<void>;
}

// -- continuous backup (src/add-ons/continuous-backup) --

export interface BackupStatus {
  readonly url: string;
  /** True on the member that uploads, which is normally the leader. */
  readonly uploading: boolean;
  /** The age of the oldest change that cannot be restored yet; 0 if there is none. */
  readonly lagMs: number;
  /** The newest revision that is known to be restorable, or 0. Only the uploader checks it. */
  readonly archivedRevision: Revision;
  /** The time of the newest snapshot, in ms since 1970. Known only on the member that uploads. */
  readonly lastSnapshotMs: number | undefined;
  /** Kept after a recovery. `atMs` is in ms since 1970. */
  readonly lastError: { readonly message: string; readonly atMs: number } | undefined;
  /** True until the work that caused `lastError` has succeeded. */
  readonly failing: boolean;
  readonly failures: number;
  readonly uploadedBytes: number;
}

/** Lets a member serve only while the cluster record names its store. */
export interface BackupOwner {
  /** Why the member must not serve. Clients and probes get this text, so it omits the URL. */
  readonly rejection: string | undefined;
  /** The same for an operator, with the command that ends it. */
  readonly advice: string | undefined;
  /** Defined until the first check has a result, or the member has stopped waiting for it. */
  readonly pending: Promise<void> | undefined;
  /** The same for serializable reads and watches. It also ends for a member without a quorum. */
  readonly pendingForReads: Promise<void> | undefined;
  /** For a published member. Resolves when it may serve, and rejects if it stops before that. */
  start(): Promise<void>;
  /** Reads the record now. Resolves with the reason why it does not name the store, if it does not. */
  check(): Promise<string | undefined>;
  /** The cluster may hand the record over, so the next start must check. False if that is not durable. */
  release(): Promise<boolean>;
  /** The field `backup` of the response to the peer request `autopilot`. */
  readonly report: unknown;
}

/** No method throws or rejects: a failing backup never stops the member. */
export interface ContinuousBackup {
  readonly status: BackupStatus;
  readonly owner: BackupOwner | undefined;
  /** Called after each applied entry. The entry's rows are the newest ones in `batch`. */
  onEntry(batch: BackendBatch): void;
  /** Resolves when the archive can be expected to have `revision`, after at most a second. */
  beforeCompaction(revision: Revision): Promise<void>;
  /** Uploads the remaining changes, for at most a few seconds. The final one warns if it fails. */
  flush(isFinal: boolean): Promise<void>;
  /**
   * For the last replica to stop. It uploads, also without a quorum, until `--backup-flush-timeout`
   * after `sinceMs`. True if the backup has all that the member has applied.
   */
  drain(sinceMs: number): Promise<boolean>;
  /**
   * The same for a replica that has lost its leader and keeps running, because it may be lost next.
   */
  uploadWithoutLeader(): Promise<void>;
  /** The member has applied changes that it has not seen in a restorable backup. */
  readonly isBehind: boolean;
  /** The timeline of `status.archivedRevision`. */
  readonly timeline: string | undefined;
  /** Resolves when the backup no longer reads the store. */
  close(): Promise<void>;
}

/** Present with a backup, for a member that is no replica. */
export interface FoundingGate {
  /** Aborted when the start is canceled. */
  readonly signal: AbortSignal;
  /** Why a member with these settings must not found an empty cluster now, with the command to run. */
  obstacle(config: ServerConfig, deps: ServerDependencies): Promise<string | undefined>;
}
