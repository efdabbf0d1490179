/**
 * The data that the health checks read and produce. Members exchange it as JSON, also between
 * releases: add fields as optional, and never change the meaning of one.
 */

/** A 64-bit ID in decimal. */
export type Id = string;
/** Milliseconds since the Unix epoch. */
export type Time = number;

/** The observed state of a cluster. */
export interface ClusterReport {
  readonly clusterId: Id;
  /** The clock of the member that collected the report. */
  readonly now: Time;
  readonly members: readonly MemberReport[];
  readonly alarms: readonly { readonly member: Id; readonly alarm: string }[];
  /** The version and level that an unfinished migration from etcd needs for its end. */
  readonly migration?: { readonly version: string; readonly formatLevel: number } | undefined;
  /** The URLs in the collecting member's `--initial-cluster` at which a separate cluster runs. */
  readonly separatePeers?: readonly { readonly url: string; readonly clusterId: Id }[] | undefined;
  /** The roles that have several permission types for one range. Only root sees them. */
  readonly conflictingRoles?: readonly string[] | undefined;
  /** Only for a nearly full store or a NOSPACE alarm, once it is measured. Only root sees it. */
  readonly usage?: StoreUsage | undefined;
  /** The limited prefixes that the caller may read. */
  readonly limits?: readonly PrefixSpace[] | undefined;
  /** The caller is not root, so key prefixes, client addresses and error details are left out. */
  readonly isRestricted?: boolean | undefined;
  /** The outcome of a linearizable read, if one was tried. */
  readonly read?: { readonly error?: string | undefined } | undefined;
}

export interface StoreUsage {
  readonly revision: number;
  readonly compactRevision: number;
  readonly currentBytes: number;
  readonly historyBytes: number;
  /** Absent if no prefix or key stands out. */
  readonly largest?: (PrefixSpace & { readonly isKey?: true | undefined }) | undefined;
}

export interface PrefixSpace {
  /** Decoded as UTF-8. */
  readonly prefix: string;
  readonly keys: number;
  readonly currentBytes: number;
  readonly historyBytes: number;
  readonly limitBytes?: number | undefined;
  readonly limitKeys?: number | undefined;
  /** The limited prefix in base64. */
  readonly key?: string | undefined;
  /** Set while the limit has no space for a write that a member has recently rejected. */
  readonly rejected?: RejectedWrite | undefined;
}

/** What the write would have added to a limited prefix. */
export interface RejectedWrite {
  readonly bytes: number;
  readonly keys: number;
}

export interface MemberReport {
  readonly id: Id;
  /** "" until the member has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
  /** This member collected the report. */
  readonly isThis: boolean;
  /** It responded, or another member is connected to it. It may still have no `status`. */
  readonly isUp: boolean;
  readonly runs?: "holdfast" | "etcd" | undefined;
  /** The etcd version that it runs or implements. */
  readonly version?: string | undefined;
  /** Why there is no status. */
  readonly problem?: string | undefined;
  /** For a member that is down: when the collecting member last received data from it. */
  readonly lastSeen?: Time | undefined;
  readonly status?: MemberStatus | undefined;
  readonly vitals?: Vitals | undefined;
}

/** The result of etcd's Status call. */
export interface MemberStatus {
  readonly version: string;
  /** Absent if the member knows no leader. */
  readonly leader?: Id | undefined;
  readonly term: string;
  readonly raftIndex: string;
  readonly appliedIndex: string;
  readonly roundTripMs: number;
  readonly storeBytes: number;
  readonly storeBytesInUse: number;
  /** Absent if there is no quota, or if the member does not report it. */
  readonly quotaBytes?: number | undefined;
  /** As shown by `endpoint status`. */
  readonly errors: readonly string[];
  /** The entries by which its applied index lags the leader's. Set by `diagnose`. */
  readonly behind?: number | undefined;
}

/** A member's measurements. For etcd, a few come from `/metrics`. */
export interface Vitals {
  /** Absent if the values come from `/metrics`. */
  readonly isComplete?: true | undefined;
  /** The version of holdfast. */
  readonly release?: string | undefined;
  /** The highest format level that it understands. */
  readonly formatLevel?: number | undefined;
  /** Its autopilot compacts when history fills the limit of a prefix. */
  readonly compactsForLimits?: boolean | undefined;
  /** It stores the ceilings of limits, and knows separate ones. 0.10.0 does not. */
  readonly storesCeilings?: boolean | undefined;
  /** Random for each start. It distinguishes processes that have the same member ID. */
  readonly instance?: string | undefined;
  /** It joined automatically, so the leader decides whether it votes. */
  readonly isReplica?: boolean | undefined;
  /** The starts of the last 15 minutes that followed a crash. */
  readonly crashes?: number | undefined;
  /** On the file systems of the data directory and the WAL. */
  readonly freeBytes?: { readonly data?: number | undefined; readonly wal?: number | undefined } | undefined;
  /** The member's clock. */
  readonly now?: Time | undefined;
  /** How far its clock is at least ahead of the collecting member's. Negative if it is behind. */
  readonly clockOffsetMs?: number | undefined;
  /** The members to which it has a peer connection. */
  readonly connected?: readonly Id[] | undefined;
  /** The founding members that never started, and at whose peer URLs it found another cluster. */
  readonly foreignFounders?: readonly Id[] | undefined;
  /** The members that it left with `--force-new-cluster`, and that still contact it. */
  readonly splitFrom?: readonly Id[] | undefined;
  readonly fsync?: FsyncLatency | undefined;
  /** In the last 15 minutes. */
  readonly leaderChanges?: number | undefined;
  /** Writes are rejected at `limitBytes`. */
  readonly memory?: { readonly usedBytes: number; readonly limitBytes: number; readonly level: "ok" | "high" | "full" } | undefined;
  /** Absent if no response was too large in the last 15 minutes. */
  readonly oversizedResponse?: OversizedResponse | undefined;
  /** The store's format, and the uncompressed size of the rows that are still slow to read. */
  readonly store?:
    | {
        readonly format: number;
        readonly brotliBytes: number;
        /** Set while the conversion waits until so much disk space is free. */
        readonly awaitedFreeBytes?: number | undefined;
      }
    | undefined;
  readonly compactionDelay?: CompactionDelay | undefined;
  /** Absent until enough samples exist. */
  readonly growth?: Growth | undefined;
  readonly autoCompaction?: AutoCompaction | undefined;
  readonly certificates?: readonly CertificateTimes[] | undefined;
  readonly openFiles?: { readonly used: number; readonly limit: number } | undefined;
  /** The mean event loop utilization of the last minute, 0 to 1. */
  readonly eventLoopBusy?: number | undefined;
  /** Authentication is disabled and CORS allows every origin. */
  readonly openToPages?: boolean | undefined;
  readonly exposure?: Exposure | undefined;
  readonly traffic?: Traffic | undefined;
  /** Absent without `--autopilot`. The actions are this member's since it started, newest first. */
  readonly autopilot?: { readonly actions: readonly AutopilotEvent[] } | undefined;
  /** Absent unless it is a replica with a backup. */
  readonly recovery?: RecoveryState | undefined;
  readonly lastRecovery?: LastRecovery | undefined;
  readonly keptWrites?: readonly KeptWrites[] | undefined;
  /** Absent without `--backup-url`. */
  readonly backup?: BackupState | undefined;
}

export interface OversizedResponse {
  /** Failures that were at most 15 minutes apart. */
  readonly count: number;
  /** The error of the last one, which has its size and the limit. */
  readonly error: string;
}

export interface AutopilotEvent {
  readonly atMs: Time;
  readonly kind: string;
  readonly summary: string;
  readonly reason: string;
}

/** Who can use a member's ports from other machines. */
export interface Exposure {
  /** "clients": the certificate of any client. Absent: only members. */
  readonly peers?: "anyone" | "clients" | undefined;
  /** A client port needs neither a certificate nor a user. */
  readonly clients: boolean;
}

export interface RecoveryState {
  readonly generation: number;
  readonly failover: "off" | "active" | "inactive";
  /** Why the cluster has no heartbeat in the bucket, or why failover is inactive. */
  readonly problem?: string | undefined;
  /** The bucket has no compare-and-swap. */
  readonly isUnsupported?: boolean | undefined;
  /** The record's bucket is versioned. */
  readonly keepsVersions?: boolean | undefined;
  /** On the leader: why writes wait for an in-sync replica. */
  readonly stall?: string | undefined;
  /** Present on two replicas with failover and lasting disks. */
  readonly pair?: PairState | undefined;
}

export interface PairState {
  /** Why the loss of a machine could stop the pair or lose writes. Undefined if it is protected. */
  readonly risk?: string | undefined;
}

/** The recovery or automatic restore that founded the cluster. */
export interface LastRecovery {
  readonly timeMs: Time;
  readonly source: "survivor" | "backup" | "snapshot";
  /** The source in words. */
  readonly origin: string;
  /**
   * - "none": after a clean stop. 0.10.0 has stored "unlikely" for one without failover.
   * - "bounded": an in-sync replica has survived.
   * - "chosen": an operator took an earlier state.
   */
  readonly loss: "none" | "unlikely" | "bounded" | "unknown" | "chosen";
  /** The source's position, where it is known. `cluster` is named as in the cluster record. */
  readonly revision?: number | undefined;
  readonly index?: number | undefined;
  readonly cluster?: string | undefined;
  /** Of a survivor, whose log may end with entries that a later leader has replaced. */
  readonly log?: { readonly term: number; readonly committedRevision: number } | undefined;
  /** The greatest revision that the previous cluster is known to have had. */
  readonly reached?: number | undefined;
}

/** A folder with a replica's data from before a recovery, which has more than the cluster. */
export interface KeptWrites {
  readonly summary: string;
  /** It makes a snapshot file of that data. */
  readonly command: string;
}

export interface BackupState {
  readonly url?: string | undefined;
  /** This member is the one that uploads. */
  readonly uploading: boolean;
  /** The age of the oldest change that cannot be restored yet. */
  readonly lagMs: number;
  readonly archivedRevision: number;
  readonly lastSnapshotMs?: Time | undefined;
  /** It stays after a recovery. `failing` is true while it is current. */
  readonly lastError?: { readonly message: string; readonly atMs: Time } | undefined;
  readonly failing: boolean;
}

export interface FsyncLatency {
  /** The upper bound of the histogram bucket that holds the 99th percentile. */
  readonly p99Seconds: number;
  /** With "minute", `p99Seconds` is the highest of the last minute's samples. */
  readonly over: "minute" | "uptime";
  readonly isSlow: boolean;
}

export interface Growth {
  /** 0 if the store does not grow steadily. */
  readonly bytesPerSecond: number;
  readonly overSeconds: number;
}

/** A slow backup or snapshot has kept a compaction from removing rows. */
export interface CompactionDelay {
  readonly seconds: number;
  readonly heldBytes: number;
}

export type AutoCompaction =
  | { readonly mode: "off" }
  | { readonly mode: "periodic"; readonly seconds: number }
  | { readonly mode: "revision"; readonly revisions: number };

export interface CertificateTimes {
  /** The flag that configures the file, such as "--peer-cert-file". */
  readonly flag: string;
  readonly from: Time;
  readonly until: Time;
}

/** Rates of the last one or two minutes, highest first. Those of prefixes come from samples. */
export interface Traffic {
  /** Disjoint: a prefix does not include the requests of a longer prefix that is listed. */
  readonly prefixes: readonly PrefixRate[];
  readonly clients: readonly ClientRate[];
  /**
   * One member's recent rejections, by their limited prefix in base64. They are here because every
   * release hides `traffic` from users other than root.
   */
  readonly rejected?: readonly (RejectedWrite & { readonly prefix: string })[] | undefined;
}

export interface PrefixRate {
  /** Base64. */
  readonly prefix: string;
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
}

export interface ClientRate {
  /** The IP address, followed by the user or the CN of the client certificate if there is one. */
  readonly client: string;
  readonly requestsPerSecond: number;
  /** The time that its calls took, where 1 is one busy thread. Members before 0.6 omit it. */
  readonly timeShare?: number | undefined;
  /** Received and sent. Members before 0.6 omit it. */
  readonly bytesPerSecond?: number | undefined;
}

/** "critical": requests fail. "warning": an operator should act. "note": no action is required. */
export type Severity = "critical" | "warning" | "note";

export interface Finding {
  /** A stable name for scripts, such as "member-down". */
  readonly check: string;
  readonly severity: Severity;
  /** The names of the members concerned. */
  readonly members: readonly string[];
  readonly summary: string;
  readonly advice: string;
}

export type Health = "healthy" | "warning" | "critical";

export interface Diagnosis {
  readonly health: Health;
  /** One line, such as "Cluster healthy: 3 members, leader n1". */
  readonly headline: string;
  /** How many more voting members can fail without loss of quorum. */
  readonly failureTolerance: number;
  /** Most severe first. */
  readonly findings: readonly Finding[];
  /** Sentences about the checks that could not be made. */
  readonly notChecked: readonly string[];
  /** In name order. */
  readonly members: readonly DiagnosedMember[];
  /** The sum over the members that report it. */
  readonly traffic: Traffic;
  /** The recent actions of all members that are up, newest first. Absent without autopilot. */
  readonly autopilot?: { readonly actions: readonly (AutopilotEvent & { readonly by: string })[] } | undefined;
  /** The worst lag and the most relevant error of all members. Absent without a backup. */
  readonly backup?: BackupState | undefined;
}

export interface DiagnosedMember extends MemberReport {
  readonly isLeader: boolean;
  /** A learner that the leader promotes when a voter fails. */
  readonly isStandby: boolean;
  /** Such as "holdfast 0.3.0" or "etcd 3.6.5". */
  readonly product?: string | undefined;
  /** Absent if the member has no status or no known quota. */
  readonly quota?: QuotaUsage | undefined;
}

export interface QuotaUsage {
  readonly usedBytes: number;
  readonly limitBytes: number;
  /** Absent if the growth is unknown, or if the quota is more than 30 days away. */
  readonly fullInSeconds?: number | undefined;
}
