/**
 * The protocol between the console page and the member, under `/console/`. This file holds only
 * types and constants, and only those two sides import it.
 *
 * **Calls.** A call is `POST console/api/NAME` with a JSON object as its body, `Content-Type:
 * application/json`, {@link CONSOLE_HEADER} and, with authentication, `Authorization: TOKEN` as for
 * `/v3/`. Success is status 200 with the response. Every failure has an {@link ErrorResponse} body,
 * even if the member rejects the request before routing it.
 *
 * **Encoding.** As in `/v3/`, revisions, lease and member IDs, and Raft terms and indexes are
 * decimal strings ({@link Int64}), and keys and values are base64 ({@link Bytes}). Counts, byte
 * sizes and times are numbers. Absent request fields take their defaults. Unknown fields are
 * rejected.
 *
 * **Revisions.** Every response includes the `revision` that it was read at. A request with
 * `revision` reads at that revision. Without it, the request is a serializable read of this
 * member's current state. For consistent numbers, pass the first response's revision to later
 * requests.
 *
 * **Pagination.** `next` is present if there are more results. To continue, repeat the request with
 * `from` set to `next`. The cursor is opaque and valid only at the same revision. A call also stops
 * after a fraction of a second of work, so a page can be short or empty and still have `next`.
 *
 * **Static files.** The build writes `index.html` and `assets/` to `dist/console`. Asset names
 * contain a hash because browsers cache them indefinitely. Each file may have precompressed
 * variants (`x.js.br` and `x.js.gz` for `x.js`). Nothing else in that folder is served.
 */
import type { AtRevision, Bytes, Int64, KeyRow, Next, Page, Time } from "./contract/basics.ts";
import type { ClusterCalls } from "./contract/cluster.ts";
import type { JobsCalls } from "./contract/jobs.ts";
import type { LocksCalls } from "./contract/locks.ts";
import type { StorageCalls } from "./contract/storage.ts";

export type * from "./contract/basics.ts";
export type * from "./contract/cluster.ts";
export * from "./contract/jobs.ts";
export type * from "./contract/locks.ts";
export type * from "./contract/storage.ts";

/** Relative to the page, which is served at `…/console/`. */
export const API_PATH = "api/";
/**
 * `…/console/api/call/kv/range` mirrors `/v3/kv/range`, and so on for every route. Requests,
 * responses and streams are the same, but here a client certificate also identifies the user.
 */
export const CALL_PATH = "api/call/";
/** Every call sends this header with the value "1". Other origins need a preflight for it. */
export const CONSOLE_HEADER = "x-holdfast-console";
/**
 * A mounted console rejects a call from an origin that it does not know with status 403 and this
 * reason. The page then sends `GET` {@link ORIGIN_PATH} with its origin in {@link CONSOLE_HEADER}.
 */
export const FOREIGN_PAGE = "console-foreign-page";
export const ORIGIN_PATH = "api/origin";
/** The page sends its token here, because a login in front of the console may use `Authorization`. */
export const TOKEN_HEADER = "grpc-metadata-token";
/**
 * The newest revision that the page has seen. With this header, the member may return a recently
 * cached response that is not older. Without it, the response is always fresh.
 */
export const SEEN_HEADER = "x-holdfast-seen";

/** The body of every failed call. `message` is the server's text and is meant for display. */
export interface ErrorResponse {
  /**
   * The gRPC status code, for example 3 invalid argument, 5 not found, 7 permission denied, 8
   * overloaded (retry), 11 compacted or future revision, 14 no leader or not serving, 16
   * unauthenticated.
   */
  readonly code: number;
  readonly message: string;
  /**
   * A machine-readable reason such as "compacted", "permission-denied", "console-read-only" or
   * "console-busy". Absent under `call/`, as in `/v3/`.
   */
  readonly reason?: string;
}

/** Maps each call name to its request and response types. */
export interface ConsoleCalls extends ClusterCalls, JobsCalls, LocksCalls, StorageCalls {
  about: [AboutRequest, AboutResponse];
  tree: [TreeRequest, TreeResponse];
  keys: [KeysRequest, KeysResponse];
  search: [SearchRequest, SearchResponse];
  history: [HistoryRequest, HistoryResponse];
  collection: [CollectionRequest, CollectionResponse];
  deleted: [DeletedRequest, DeletedResponse];
  changes: [ChangesRequest, ChangesResponse];
  compare: [CompareRequest, CompareResponse];
  activity: [ActivityRequest, ActivityResponse];
  times: [TimesRequest, TimesResponse];
  access: [AccessRequest, AccessResponse];
  writes: [WritesRequest, WritesResponse];
}

export type ConsoleCall = keyof ConsoleCalls;

// -- Member information (needs no authentication) --

export type AboutRequest = Record<string, never>;

export interface AboutResponse extends AtRevision {
  /** The etcd version that this member implements. The cluster version follows. */
  readonly version: string;
  readonly clusterVersion: string;
  readonly clusterId: Int64;
  readonly member: { readonly id: Int64; readonly name: string; readonly isLearner: boolean };
  /** Absent while there is no leader. */
  readonly leader?: { readonly id: Int64; readonly name: string };
  /** The oldest readable revision; "-1" if the store was never compacted. */
  readonly compactRevision: Int64;
  /** The number of readable schedules whose last run failed. Absent if there are none. */
  readonly failingSchedules?: number;
  /** The namespace of the first of them. */
  readonly failingIn?: Bytes;
  /** Only while there is no leader: the members that this one is not connected to. */
  readonly unreachable?: readonly string[];
  /** Set for a single-node member inside an app. Only root gets its data directory. */
  readonly withoutClientUrl?: { readonly dataDir?: string };
  /** The member rejects writes from the console (`--console read-only`). */
  readonly readOnly: boolean;
  readonly auth: {
    readonly enabled: boolean;
    /**
     * The caller, identified by token or certificate. Absent if the caller is not signed in or
     * authentication is disabled.
     */
    readonly user?: string;
    readonly by?: "token" | "certificate";
    /** The caller has full access. Also true while authentication is disabled. */
    readonly isRoot: boolean;
  };
  readonly alarms: readonly { readonly member: Int64; readonly alarm: "NOSPACE" | "CORRUPT" | "UNKNOWN" }[];
  readonly limits: { readonly txnOps: number; readonly requestBytes: number };
  /**
   * Authentication is disabled and `--cors` is `*`. Any website open in a browser that can reach
   * this port can then read and write through `/v3/`.
   */
  readonly openToPages: boolean;
  /** The member's clock. */
  readonly now: Time;
}

// -- Keys --

export interface TreeRequest {
  /** Default: all keys. */
  readonly prefix?: Bytes;
  /** Default "/". "" is rejected. */
  readonly separator?: Bytes;
  readonly revision?: Int64;
  /** Folders per response: 1 to 1000, default 200. */
  readonly limit?: number;
  readonly from?: Next;
}

export interface TreeResponse extends Page {
  /** The total number of keys with `prefix`, including a key equal to it. */
  readonly count: number;
  readonly folders: readonly Folder[];
}

/** The keys with `prefix`, which ends with the separator. */
export interface Folder {
  readonly prefix: Bytes;
  readonly count: number;
  /** `prefix` without its trailing separator is also a key. */
  readonly isKey: boolean;
}

export interface KeysRequest {
  /** Default: all keys. */
  readonly prefix?: Bytes;
  readonly revision?: Int64;
  /** Start at this zero-based position among the keys with the prefix. Excludes `key`. */
  readonly rank?: number;
  /** Start at the first key greater than or equal to this one. Default: the first key. */
  readonly key?: Bytes;
  /** 1 to 1000, default 100. */
  readonly limit?: number;
  /** Bytes of each value to include: 0 to 4096, default 0. */
  readonly valueBytes?: number;
}

/** There is no `next`: the next page starts at `rank + keys.length`. */
export interface KeysResponse extends AtRevision {
  /** The number of keys with `prefix`. */
  readonly count: number;
  /** The position of the first of `keys`, or the position it would have. */
  readonly rank: number;
  readonly keys: readonly KeyRow[];
}

export interface SearchRequest {
  /** The substring to find in keys, or in values with `inValues`; 1 to 1024 bytes. */
  readonly text: Bytes;
  /** Searching values reads from disk and is much slower. Default false. */
  readonly inValues?: boolean;
  readonly prefix?: Bytes;
  /** These narrow the prefix to the keys in [start, end). */
  readonly start?: Bytes;
  readonly end?: Bytes;
  /** Applies to ASCII letters, and to all letters if `text` is UTF-8. Default false. */
  readonly ignoreCase?: boolean;
  readonly revision?: Int64;
  /** Matches per response: 1 to 1000, default 100. */
  readonly limit?: number;
  readonly from?: Next;
}

/**
 * Repeat the request with `next` until it is absent or there are enough matches. Searches from one
 * client address run one at a time, so cancel those that are no longer needed.
 */
export interface SearchResponse extends Page {
  readonly keys: readonly Bytes[];
  /** The number of keys scanned so far, across all pages. `count` is the total under the prefix. */
  readonly looked: number;
  readonly count: number;
}

// -- History --

export interface CollectionRequest {
  readonly key: Bytes;
}

export interface CollectionResponse {
  /** The key is in the folder of records of a collection that has indexes. */
  readonly isRecord: boolean;
}

export interface HistoryRequest {
  readonly key: Bytes;
  /** 1 to 1000, default 100. */
  readonly limit?: number;
  /**
   * Bytes of each value to include: 0 to 65536, default 0. For a whole value, use `call/kv/range`
   * at its revision.
   */
  readonly valueBytes?: number;
  readonly from?: Next;
}

export interface HistoryResponse extends Page {
  /** Newest first. Of the compacted history, only the version current at the compaction remains. */
  readonly changes: readonly KeyChange[];
  readonly compactRevision: Int64;
}

export type KeyChange = KeyPut | KeyDeletion;

export interface KeyPut extends KeyRow {
  readonly type: "put";
  readonly time?: Time;
}

export interface KeyDeletion {
  readonly type: "delete";
  readonly key: Bytes;
  readonly modRevision: Int64;
  readonly time?: Time;
}

export interface DeletedRequest {
  readonly prefix?: Bytes;
  /** Keys per response: 1 to 1000, default 100. */
  readonly limit?: number;
  readonly valueBytes?: number;
  /** False omits keys whose lease no longer exists. Default true. */
  readonly leased?: boolean;
  /** False omits the keys of collections' indexes. Default true. */
  readonly indexes?: boolean;
  readonly from?: Next;
}

/** Keys that are currently deleted and whose last value is still readable, in key order. */
export interface DeletedResponse extends Page {
  readonly keys: readonly DeletedKey[];
  readonly compactRevision: Int64;
}

export interface DeletedKey {
  /** The revision of the deletion. */
  readonly revision: Int64;
  readonly time?: Time;
  /** The key's last version. Read the whole value with `call/kv/range` at `revision - 1`. */
  readonly last: KeyRow;
  /** The key's lease no longer exists, which usually means that its end deleted the key. */
  readonly leaseGone: boolean;
  /** The key belongs to a collection's indexes, so a restore leaves it out. */
  readonly ofIndex?: true;
}

export interface ChangesRequest {
  readonly prefix?: Bytes;
  /** Selects changes in (`after`, `upTo`]. Default: all that have not been compacted. */
  readonly upTo?: Int64;
  readonly after?: Int64;
  /**
   * Changes per response: 1 to 1000, default 100. A revision is never split across pages, so a
   * response may exceed the limit.
   */
  readonly limit?: number;
  readonly valueBytes?: number;
  /** Default true. False makes the call cheaper. */
  readonly previousSizes?: boolean;
  readonly from?: Next;
}

export interface ChangesResponse extends Page {
  /** Newest first. Each group is one request or transaction. */
  readonly groups: readonly ChangeGroup[];
  readonly compactRevision: Int64;
}

export interface ChangeGroup {
  readonly revision: Int64;
  readonly time?: Time;
  /** At most 1000 are listed. */
  readonly changes: readonly (KeyChange & { readonly previousSize?: number })[];
  readonly count: number;
}

export interface CompareRequest {
  readonly prefix?: Bytes;
  /** The revisions to compare. Either may be the older one. */
  readonly base: Int64;
  readonly target: Int64;
  /** Differences per response: 1 to 1000, default 100. */
  readonly limit?: number;
  readonly from?: Next;
}

export type DifferenceKind = "added" | "changed" | "removed";

export interface CompareResponse extends Page {
  /** In key order. A key that has the same value at both revisions is not listed. */
  readonly differences: readonly { readonly key: Bytes; readonly kind: DifferenceKind }[];
}

export interface ActivityRequest {
  readonly prefix?: Bytes;
  /** Default: from the compaction revision to the current one. */
  readonly after?: Int64;
  readonly upTo?: Int64;
  /** 1 to 1000, default 100. */
  readonly bars?: number;
}

/** A histogram of changes by revision, drawn on the timeline slider. */
export interface ActivityResponse extends AtRevision {
  /** Bar `i` covers the revisions in (after + i * width, after + (i + 1) * width]. */
  readonly after: Int64;
  readonly width: number;
  readonly bars: readonly number[];
}

export interface TimesRequest {
  /** Up to 1000 revisions to map to times. */
  readonly revisions?: readonly Int64[];
  /** Up to 1000 times to map to the revision that was current at each. */
  readonly times?: readonly Time[];
}

export interface TimesResponse extends AtRevision {
  /** In request order, by this member's clock. Null if unknown. */
  readonly times: readonly (Time | null)[];
  readonly revisions: readonly (Int64 | null)[];
  /** The oldest and newest revisions with a known time. Absent if there are none. */
  readonly oldest?: { readonly revision: Int64; readonly time: Time };
  readonly newest?: { readonly revision: Int64; readonly time: Time };
}

export type WritesRequest = Record<string, never>;

/** Writes made through this member's console. Root sees all of them; other users see their own. */
export interface WritesResponse {
  /** Newest first, at most 200. */
  readonly writes: readonly ConsoleWrite[];
}

export interface ConsoleWrite {
  readonly time: Time;
  /** The gRPC method name, such as "Put", "DeleteRange", "Txn" or "LeaseRevoke". */
  readonly action: string;
  /** Also false for a transaction whose comparisons failed. */
  readonly succeeded: boolean;
  /** The store's revision after the write. */
  readonly revision?: Int64;
  readonly user?: string;
  readonly address: string;
  /** At most 20. A range is represented by its start key. */
  readonly keys: readonly Bytes[];
  readonly count: number;
}

// -- Permissions --

export interface AccessRequest {
  /** The user to check. Only root can check other users. Default: the caller. */
  readonly user?: string;
  /**
   * The key to check for read and write access. With `rangeEnd` (as in `/v3/`), the whole range.
   */
  readonly key?: Bytes;
  readonly rangeEnd?: Bytes;
}

export interface AccessResponse extends AtRevision {
  readonly enabled: boolean;
  /** Absent if authentication is disabled and the request named no user. */
  readonly user?: string;
  readonly isRoot: boolean;
  readonly roles: readonly string[];
  /**
   * The permissions of the roles, in `/v3/` form. A `rangeEnd` of "" means a single key, and a zero
   * byte ("AA==") means all keys from `key` onward.
   */
  readonly ranges: readonly {
    readonly role: string;
    readonly type: "READ" | "WRITE" | "READWRITE";
    readonly key: Bytes;
    readonly rangeEnd: Bytes;
  }[];
  /**
   * Present if the request had a key. `role` is a role that grants the access on its own. It is
   * absent for root, and if the access needs several roles combined.
   */
  readonly read?: { readonly allowed: boolean; readonly role?: string };
  readonly write?: { readonly allowed: boolean; readonly role?: string };
}
