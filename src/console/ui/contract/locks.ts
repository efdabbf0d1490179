/** The calls of the Locks page. See `../contract.ts`. */
import type { ClaimMode } from "../../../layouts/lock-claims.ts";
import type { Bytes, Int64, Next, Page, Time } from "./basics.ts";

export interface LocksCalls {
  locks: [LocksRequest, LocksResponse];
  leases: [LeasesRequest, LeasesResponse];
}

export interface LocksRequest {
  /** Only locks whose name has this prefix. */
  readonly prefix?: Bytes;
  /** Only the lock with this name. Not with `prefix`. */
  readonly name?: Bytes;
  /** 1 to 1000, default 100. */
  readonly limit?: number;
  readonly from?: Next;
}

/** Locks and elections in name order. `layouts/lock-claims.ts` describes their keys. */
export interface LocksResponse extends Page {
  readonly locks: readonly Lock[];
  /** The caller may not read all the requested locks, and those are left out. */
  readonly restricted: boolean;
}

export interface Lock {
  /** Without the slash that precedes the lease ID. */
  readonly name: Bytes;
  /** The holders, followed by the waiters in queue order. At most 100 are listed. */
  readonly claims: readonly ListedClaim[];
  readonly count: number;
  /** More than 1 if readers share the lock. With a `blocker`, they may still be waiting. */
  readonly holders: number;
  /**
   * An older key under the name, such as the claim of a nested lock. etcd's clients wait for it.
   * holdfast's client does not, but its claim looks the same unless the client is embedded.
   */
  readonly blocker?: Bytes;
}

export interface ListedClaim {
  readonly mode: ClaimMode;
  readonly key: Bytes;
  readonly lease: Int64;
  readonly createRevision: Int64;
  readonly since?: Time;
  /** The `identity` option of the client's recipe, if it was set and the caller may read it. */
  readonly identity?: Bytes;
  /** The first 1024 bytes of the value, which usually identifies the client. */
  readonly value: Bytes;
  readonly size: number;
  /** In seconds. `left` is absent if the leader could not be reached. */
  readonly grantedTtl: number;
  readonly left?: number;
}

export interface LeasesRequest {
  /** 1 to 200, default 50. */
  readonly limit?: number;
  readonly from?: Next;
}

/** Leases in ID order. They are the same that `/v3/` lists for the caller. */
export interface LeasesResponse extends Page {
  /** The total across all pages. */
  readonly count: number;
  /** The number of leases before this page. */
  readonly rank: number;
  readonly leases: readonly LeaseRow[];
  /** The caller may not read all keys, so there may be more leases. */
  readonly restricted: boolean;
}

export interface LeaseRow {
  readonly id: Int64;
  /** In seconds. `left` is absent if the leader could not be reached. */
  readonly grantedTtl: number;
  readonly left?: number;
  /** The number of attached keys. `key` is the first 256 bytes of one of them. */
  readonly keys: number;
  readonly key?: Bytes;
}
