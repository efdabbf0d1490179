import type { PasswordHasher, TokenProvider } from "../../auth/index.ts";
import type { AnySignal } from "../../base/async/abort-listeners.ts";
import type { BytePool } from "../../base/async/byte-pool.ts";
import type { Clock } from "../../base/clock.ts";
import type { Disk } from "../../base/disk.ts";
import type { Logger } from "../../base/logger.ts";
import type { MemoryGauge } from "../../base/memory-gauge.ts";
import type { Random } from "../../base/random.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { DirectoryLock, MemberDirectories } from "../../storage/backend/index.ts";

/**
 * What one member runs with: resolved, validated and frozen by `config/config.ts` (all problems
 * reported together), so nothing here is checked again. Units are in the names.
 */
export interface ServerConfig {
  readonly name: string;
  /** Absolute. Ignored when `inMemory`. */
  readonly dataDirectory: string;
  /** Absolute. Default: `<dataDirectory>/member/wal`. */
  readonly walDirectory: string;
  readonly inMemory: boolean;

  readonly initialCluster: readonly { readonly name: string; readonly urls: readonly string[] }[];
  readonly initialClusterState: "new" | "existing";
  readonly initialClusterToken: string;
  /** Sorted. */
  readonly initialAdvertisePeerUrls: readonly string[];
  /** Sorted. */
  readonly advertiseClientUrls: readonly string[];

  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly initialElectionTickAdvance: boolean;
  readonly preVote: boolean;
  readonly strictReconfigCheck: boolean;
  readonly forceNewCluster: boolean;
  readonly maxLearners: number;
  /** See docs/operations/autopilot.md. Default: false. */
  readonly autopilot?: boolean | undefined;
  /** Autopilot never compacts history that is younger than this. Default: 0. */
  readonly autopilotMinHistoryMs?: number | undefined;
  readonly autopilotDeadAfterMs?: number | undefined;
  /** 0 or absent: dead members are removed only to be replaced. */
  readonly autopilotMinVoters?: number | undefined;
  /** Without data, join as a learner instead of founding a cluster. */
  readonly standby?: boolean | undefined;
  /** A member of `joinCluster` or `holdfast join`. It needs the add-on for joining. */
  readonly isReplica?: boolean | undefined;
  /** `--backup-url`, which the store remembers (directory/backup-file.ts). */
  readonly backupUrl?: string | undefined;
  /** The only founder of a cluster first listens for members that know it from before. */
  readonly listensBeforeFounding?: boolean | undefined;
  readonly leaderPriority?: number | undefined;

  readonly snapshotCount: number;
  readonly snapshotCatchUpEntries: number;
  readonly maxWals: number;
  /** 0 = the default of 2 GiB; negative = no quota. */
  readonly quotaBackendBytes: number;
  readonly maxRequestBytes: number;
  readonly maxTxnOps: number;

  readonly autoCompactionMode: "periodic" | "revision";
  /** Periodic: milliseconds; revision: number of revisions; 0 = off. */
  readonly autoCompactionRetention: number;
  /** The user has set the retention, if only to 0. Autopilot then compacts only under pressure. */
  readonly isRetentionSet?: boolean | undefined;
  readonly compactionBatchLimit: number;
  readonly compactionSleepMs: number;
  readonly watchProgressNotifyMs: number;
  readonly warningApplyMs: number;
  readonly leaseCheckpoint: boolean;
  /**
   * Accept lease revocations even while apply lag causes other requests to be rejected (feature
   * gate PriorityRequest).
   */
  readonly urgentRevocations?: boolean;
  /**
   * gRPC health checks fail during a defragmentation, so that clients go elsewhere (feature gate
   * StopGRPCServiceOnDefrag).
   */
  readonly unhealthyWhileDefragmenting?: boolean;
  /**
   * Compare the data with that of the other members before serving; a difference ends the start.
   */
  readonly initialCorruptCheck: boolean;
  /** Interval of the leader's periodic corruption check. 0 disables it. */
  readonly corruptCheckMs: number;
  /** Interval of the compaction hash check. 0 disables it. */
  readonly compactHashCheckMs: number;

  /** The bcrypt cost of new password hashes. Each step doubles the work. */
  readonly bcryptCost: number;
  /** How long a simple token lives after its last use. */
  readonly authTokenTtlMs: number;
  /** Use the CN of a verified client certificate as the user name. */
  readonly clientCertAuth: boolean;
  /** Processes other than members can use the peer port, so a join request proves nothing. */
  readonly hasOpenPeerPort?: boolean | undefined;

  /** Bytes of recently used values kept in memory. */
  readonly valueCacheBytes: number;
  /** Size of the range cache. Default: the size of the value cache. */
  readonly rangeCacheBytes?: number | undefined;
  /** The user has set the size of a cache, so the caches keep their sizes under pressure. */
  readonly hasFixedCaches?: boolean | undefined;
  /**
   * WAL fsyncs run on the event loop while they take less than this on average. Default 0: never.
   */
  readonly walInlineSyncMs?: number | undefined;
  readonly unsafeNoFsync: boolean;
  /** From the memory budget. Tests lower them to reach them cheaply. */
  readonly limits?: Partial<ServerLimits> | undefined;
}

/** Bounds that no flag sets. Their defaults are in `wiring/`, or in the module that they limit. */
export interface ServerLimits {
  readonly walSegmentBytes: number;
  readonly appendBytesMax: number;
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  readonly uncommittedBytesMax: number;
  readonly committedBytesMax: number;
  readonly watchStreamBytesMax: number;
  readonly catchUpRevisionsMax: number;
  /** The rate of additional watch responses above which revisions are batched. */
  readonly unbatchedResponsesPerSecond: number;
  /** The key index is not saved to disk if the store has fewer keys. */
  readonly savedIndexKeysMin: number;
  /** The apply loop waits while the store has more unwritten bytes than this. */
  readonly pendingBytesMax: number;
  /** Applied entries in memory, and the WAL between two checkpoints. */
  readonly logBytesMax: number;
  /** Entries that a follower has received and not yet applied. */
  readonly unappliedBytesMax: number;
  /** The cache of recent revisions for lagging watchers. */
  readonly recentEventsBytesMax: number;
  /** All watchers together, without their events. */
  readonly watcherBytesMax: number;
  readonly responseBytesMax: number;
  /** The buffer of a range that is sent while it is read. */
  readonly responsePieceBytes: number;
}

/** The member's injected dependencies. */
export interface ServerDependencies {
  readonly clock: Clock;
  /**
   * Monotonic real time, for measuring stalls when a test can put `clock` forward. Default:
   * `clock`.
   */
  readonly realMs?: (() => number) | undefined;
  /** The wall clock for deadline leases, if the embedding program may fake `clock.wallMs`. */
  readonly realWallMs?: (() => number) | undefined;
  readonly random: Random;
  readonly disk: Disk;
  readonly logger: Logger;
  /**
   * Locks the directories until the lock is closed or the process exits. Rejects with
   * DataDirectoryLockedError if they are already locked.
   */
  readonly lockDirectories: (directories: MemberDirectories) => Promise<DirectoryLock>;
  /**
   * Opens the store in that directory, or creates it. One opener at a time. `guard` wraps the disk
   * that the store writes through.
   */
  readonly openBackend: (directory: string, guard?: (disk: Disk) => Disk) => Promise<Backend>;
  /**
   * Calls `fn` in a later event-loop iteration, after pending I/O (setImmediate). Calls keep their
   * order.
   */
  readonly defer: (fn: () => void) => void;
  /** Returns the addresses of a host name. Default: the system's resolver. */
  readonly resolveHost?: ((host: string) => Promise<readonly string[]>) | undefined;
  /** Closed with the member. Default: a worker thread of its own, started by the first password. */
  readonly passwords?: PasswordHasher | undefined;
  /** Default: memory is not limited. */
  readonly memory?: MemoryGauge | undefined;
  /** The listeners use it too. Default: bytes in flight are not limited. */
  readonly pool?: BytePool | undefined;
  /** The listeners of this thread use it too. Default: one of its own. */
  readonly scheduler?: Scheduler | undefined;
  /** Default: simple tokens. */
  readonly tokens?: TokenProvider<AnySignal> | undefined;
}
