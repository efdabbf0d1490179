/** The calls of the Cluster page. See `../contract.ts`. */
import type { Diagnosis } from "../../../api/diagnostics.contract.ts";
import type { AtRevision, Bytes, Time } from "./basics.ts";

export interface ClusterCalls {
  members: [MembersRequest, MembersResponse];
  series: [SeriesRequest, SeriesResponse];
}

export type MembersRequest = Record<string, never>;

/** The state of all members and the findings, as `holdfastctl doctor` reports them. */
export interface MembersResponse extends AtRevision, Diagnosis {
  /** The prefixes whose limit rejects writes, among those that the caller may read. */
  readonly fullLimits: readonly Bytes[];
  /** A NOSPACE alarm would only need to be disarmed. */
  readonly hasAmpleSpace: boolean;
}

export interface SeriesRequest {
  /** Only samples taken after this time. */
  readonly after?: Time;
  /** Default: all. */
  readonly names?: readonly SeriesName[];
}

/** This member's metrics: one sample every five seconds, for up to an hour. */
export interface SeriesResponse extends AtRevision {
  readonly everyMs: number;
  readonly times: readonly Time[];
  /** Each series has the same length as `times`. Null marks an unknown value. */
  readonly series: Readonly<Partial<Record<SeriesName, readonly (number | null)[]>>>;
}

/** The suffix gives the unit. Names without a unit are plain counts or ratios. */
export type SeriesName =
  | "writes-per-second"
  | "reads-per-second"
  | "sent-bytes-per-second"
  | "received-bytes-per-second"
  | "fsync-p50-seconds"
  | "fsync-p99-seconds"
  | "commit-p99-seconds"
  | "proposals-pending"
  | "proposals-failed-per-second"
  | "leader-changes"
  | "has-leader"
  | "watchers"
  | "watch-streams"
  | "slow-watchers"
  | "events-per-second"
  | "leases"
  | "keys"
  | "revision"
  | "applied-behind"
  | "event-loop-busy"
  | "memory-bytes"
  | "heap-bytes"
  | "store-bytes"
  | "store-bytes-in-use"
  | "open-files";
